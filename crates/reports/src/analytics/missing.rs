//! Tells a count of zero from a name that no event has.

use std::collections::BTreeSet;

use serde::Deserialize;
use watershed_query::{QueryError, closest};
use watershed_schema::proto::analytics_request::Question;
use watershed_schema::proto::analytics_response::Said as Reply;
use watershed_schema::proto::{Coverage, EventStep, MissingEvent};
use watershed_schema::sql::{Sql, literal};
use watershed_supervision::boxed;

use super::step::ANY;
use crate::Reader;

/// The most frequent names, among which the nearest is sought.
const NAMES_MAX: usize = 10_000;
/// Longer names are near to none that is compared.
const NAME_BYTES_MAX: usize = 128;

#[derive(Deserialize)]
struct Named {
    event_name: String,
}

impl Reader {
    /// Sets the reply's `missing_events`. If it is cancelled or fails, what was found so far stays.
    #[boxed]
    pub async fn add_missing_events(
        &self,
        request: &Question,
        reply: &mut Reply,
    ) -> Result<(), QueryError> {
        let (names, Some(coverage)) = unseen(request, reply) else {
            return Ok(());
        };
        let mut names =
            BTreeSet::from_iter(names.into_iter().filter(|name| !["", ANY].contains(name)));
        if names.is_empty() {
            return Ok(());
        }
        let bounds = [(">=", &coverage.from), ("<=", &coverage.to)].into_iter();
        let range = String::from_iter(
            (bounds.filter(|(_, time)| !time.is_empty()))
                .map(|(operator, time)| format!("timestamp {operator} {} AND ", literal(time))),
        );
        let select = |condition: String| {
            self.select::<Named>(format!(
                "SELECT event_name FROM events WHERE {range}{condition}
                 GROUP BY 1 ORDER BY count(*) DESC, 1 LIMIT {NAMES_MAX}"
            ))
        };
        let is_named = format!("event_name IN ({})", Sql::list(names.iter().copied()));
        for found in select(is_named).await? {
            names.remove(found.event_name.as_str());
        }
        coverage.missing_events = Vec::from_iter(names.iter().map(|name| MissingEvent {
            name: (*name).to_owned(),
            nearest: None,
        }));
        if names.is_empty() {
            return Ok(());
        }
        let is_short = format!("is_product_event AND octet_length(event_name) <= {NAME_BYTES_MAX}");
        let all = select(is_short).await?;
        for missing in &mut coverage.missing_events {
            let all = all.iter().map(|one| one.event_name.as_str());
            missing.nearest = closest(&missing.name, all).map(str::to_owned);
        }
        Ok(())
    }
}

/// The names of a request of which the reply shows no event, and its coverage.
fn unseen<'a, 'b>(
    request: &'a Question,
    reply: &'b mut Reply,
) -> (Vec<&'a str>, Option<&'b mut Coverage>) {
    let mut names = Vec::new();
    let mut check = |step: Option<&'a EventStep>, is_seen: bool| {
        names.extend(step.filter(|_| !is_seen).map(|step| step.event.as_str()));
    };
    let coverage = match (request, reply) {
        (Question::Track(request), Reply::Track(reply)) => {
            let coverage = reply.coverage.as_mut();
            let empty = coverage.filter(|seen| seen.hot_events + seen.lake_events == 0);
            return (vec![&request.event], empty);
        }
        (Question::Funnel(request), Reply::Funnel(reply)) => {
            for (at, step) in request.steps.iter().enumerate() {
                let mut groups = reply.groups.iter();
                check(Some(step), groups.any(|group| group.steps[at].actors > 0));
            }
            &mut reply.coverage
        }
        (Question::Dropoff(request), Reply::Dropoff(reply)) => {
            let steps = request.funnel.iter().flat_map(|funnel| &funnel.steps);
            for step in steps.take(request.step as usize) {
                check(Some(step), reply.continued > 0);
            }
            &mut reply.coverage
        }
        (Question::Cohort(request), Reply::Cohort(reply)) => {
            let mut entries = reply.cohorts.iter().flat_map(|cohort| &cohort.entries);
            check(request.anchor.as_ref(), !reply.cohorts.is_empty());
            check(request.activity.as_ref(), entries.any(|one| one.actors > 0));
            &mut reply.coverage
        }
        (Question::Ratio(request), Reply::Ratio(reply)) => {
            check(request.a.as_ref(), reply.a > 0);
            check(request.b.as_ref(), reply.b > 0);
            &mut reply.coverage
        }
        (Question::Paths(request), Reply::Paths(reply)) => {
            check(request.event.as_ref(), reply.sessions > 0);
            &mut reply.coverage
        }
        _ => return (Vec::new(), None),
    };
    (names, coverage.as_mut())
}
