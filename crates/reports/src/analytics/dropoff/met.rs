//! The errors, slow requests and releases that an actor met after the previous step.
//!
//! Telemetry belongs to an actor through its own ids, through a session that has an event of the
//! actor, or through a trace that has an event which belongs to the actor in one of those two ways.
//! A job that starts a trace of its own belongs to the actors of the traces that it links to.

use std::collections::BTreeSet;

use datafusion::common::HashMap;
use datafusion::logical_expr::Expr;
use datafusion::prelude::{col, lit};
use watershed_query::QueryError;
use watershed_query::analysis::field::Field;
use watershed_query::analysis::range::Range;
use watershed_schema::{Column, key_hash};
use watershed_traces::tree::Link;

use super::features::{Features, Kind};
use super::subjects::{Event, Scans, Subject, Subjects};
use crate::analytics::funnel::Funnel;

/// The clocks of a browser and a server differ, so a request may seem to precede its cause.
const SKEW_US: i64 = 2_000_000;
const LINK_BYTES: usize = 32;

/// An exception that was handled can be a reason too.
pub(super) const HAS_FAILED: &str = "is_error OR error_type IS NOT NULL";
/// A request, or a call that a service or a page has made.
pub(super) const IS_SLOW: &str = "duration_ms > 1000 AND (is_request OR span_kind = 'client' \
    OR snippet_initiator IN ('fetch', 'xmlhttprequest'))";
/// The part of [`IS_SLOW`] that is tested for every event.
const IS_LONG: &str = "duration_ms > 1000";

const STARTS_TRACE: &str = "is_request AND parent_id IS NULL";

/// The actors that have each session or trace, by the hash of its id.
#[derive(Default)]
struct Links {
    /// The first actor, and whether there are others.
    first: HashMap<u64, (u32, bool)>,
    others: BTreeSet<(u64, u32)>,
}

impl Links {
    /// Returns the bytes that this adds.
    fn add(&mut self, id: &str, actor: u32) -> usize {
        let (hash, before) = (key_hash(id), self.first.len() + self.others.len());
        let (first, has_others) = self.first.entry(hash).or_insert((actor, false));
        if *first != actor {
            *has_others = true;
            self.others.insert((hash, actor));
        }
        (self.first.len() + self.others.len() - before) * LINK_BYTES
    }

    #[inline]
    fn each(&self, id: Option<&str>, mut take: impl FnMut(u32)) {
        if let Some(hash) = id.filter(|_| !self.first.is_empty()).map(key_hash)
            && let Some(&(first, has_others)) = self.first.get(&hash)
        {
            take(first);
            if has_others {
                let others = self.others.range((hash, 0)..=(hash, u32::MAX));
                others.for_each(|link| take(link.1));
            }
        }
    }
}

struct Owners<'a> {
    subjects: &'a Subjects,
    sessions: Links,
    traces: Links,
    jobs: Links,
}

impl Owners<'_> {
    /// Sets `found` to the actors that met an event whose first texts are its actor, session and trace.
    fn find(&self, event: &Event<'_>, follows_traces: bool, found: &mut Vec<Subject>) {
        found.clear();
        let mut meet = |one: Subject| {
            if (one.reached_us - SKEW_US..=one.until_us).contains(&event.at_us) {
                found.push(one);
            }
        };
        let subjects = self.subjects;
        // On a shared device, an event with an actor is that actor's alone.
        match event.text(0).map(|actor| subjects.find(actor)) {
            Some(Some(own)) => return meet(own),
            Some(None) => {}
            None => (self.sessions).each(event.text(1), |number| meet(subjects.get(number))),
        }
        if follows_traces {
            let trace = event.text(2);
            self.traces.each(trace, |number| meet(subjects.get(number)));
            self.jobs.each(trace, |number| meet(subjects.get(number)));
        }
    }

    /// Finds the traces whose root links to a trace of an actor.
    async fn find_jobs(&mut self, range: Range, scans: &mut Scans<'_>) -> Result<(), QueryError> {
        let links = Field::Path(Column::Data.name(), "links".to_owned()).text();
        // Few spans have links, so the other columns are rarely read.
        let has_links = column(Column::Data).like(lit("%links%"));
        let is_job = has_links.and(scans.source.condition(STARTS_TRACE)?);
        let take = |event: &Event<'_>| {
            let [Some(trace), links] = event.texts() else {
                return 0;
            };
            let mut bytes = 0;
            for link in Link::all(links) {
                let add = |actor| bytes += self.jobs.add(trace, actor);
                self.traces.each(Some(&link.trace_id), add);
            }
            bytes
        };
        let texts = vec![column(Column::TraceId), links];
        scans.events(range, is_job, texts, take).await
    }
}

fn column(column: Column) -> Expr {
    col(column.name())
}

pub(super) async fn add(
    funnel: &Funnel,
    subjects: &Subjects,
    scans: &mut Scans<'_>,
    features: &mut Features,
) -> Result<(), QueryError> {
    let ids = vec![
        funnel.actor.clone(),
        column(Column::SessionId),
        column(Column::TraceId),
    ];
    let [has_actor, has_session, has_trace] = [0, 1, 2].map(|id| ids[id].clone().is_not_null());
    let mut range = subjects.range();
    range.from_us = range.from_us.map(|from_us| from_us - SKEW_US);
    let mut owners = Owners {
        subjects,
        sessions: Links::default(),
        traces: Links::default(),
        jobs: Links::default(),
    };

    let take = |event: &Event<'_>| {
        let [actor, session] = event.texts();
        let link = session.zip(actor.and_then(|actor| subjects.find(actor)));
        link.map_or(0, |(session, subject)| {
            owners.sessions.add(session, subject.number)
        })
    };
    let whole = Range {
        from_us: funnel.range.from_us,
        ..range
    };
    scans
        .events(
            whole,
            has_actor.clone().and(has_session.clone()),
            ids[..2].to_vec(),
            take,
        )
        .await?;

    let mut found = Vec::new();
    let take = |event: &Event<'_>| {
        owners.find(event, false, &mut found);
        let add = |one: &Subject| {
            owners
                .traces
                .add(event.text(2).unwrap_or_default(), one.number)
        };
        found.iter().map(add).sum()
    };
    // Skipping every other row would cost a scan more than returning it.
    scans
        .events(range, has_trace.clone(), ids.clone(), take)
        .await?;

    owners.find_jobs(range, scans).await?;

    let source = scans.source;
    let (is_error, is_slow) = (source.condition(HAS_FAILED)?, source.condition(IS_SLOW)?);
    let is_signal = is_error.clone().or(source.condition(IS_LONG)?);
    let as_text = |value| datafusion::logical_expr::cast(value, arrow::datatypes::DataType::Utf8);
    let details = SIGNAL.map(column).into_iter().chain([is_error, is_slow]);
    let texts = Vec::from_iter(ids.into_iter().chain(details.map(as_text)));
    let has_id = has_trace.or(has_session).or(has_actor);
    let take = |event: &Event<'_>| {
        let mut bytes = 0;
        owners.find(event, true, &mut found);
        for subject in found.iter().filter(|subject| subject.is_sampled) {
            let version = event.text(RELEASE_TEXTS - 1).unwrap_or_default();
            let label = [service(event), "@", version];
            bytes += features.add(*subject, Kind::Release, &label, event.text(2));
        }
        bytes
    };
    let has_release = column(Column::ServiceVersion)
        .is_not_null()
        .and(has_id.clone());
    scans
        .events(range, has_release, texts[..RELEASE_TEXTS].to_vec(), take)
        .await?;

    let take = |event: &Event<'_>| {
        let mut bytes = 0;
        owners.find(event, true, &mut found);
        for subject in &found {
            for (kind, label) in signals(event) {
                bytes += features.add(*subject, kind, &[&label], event.text(2));
            }
        }
        bytes
    };
    scans
        .events(range, is_signal.and(has_id), texts, take)
        .await
}

/// The columns that [`signals`] reads between the three ids and the two conditions.
const SIGNAL: [Column; 7] = [
    Column::EventType,
    Column::ServiceName,
    Column::ServiceVersion,
    Column::EventName,
    Column::ErrorType,
    Column::HttpStatus,
    Column::HttpPath,
];
/// Nearly every span has a release, so that scan reads no text after it.
const RELEASE_TEXTS: usize = 6;

fn service<'a>(event: &Event<'a>) -> &'a str {
    event.text(4).unwrap_or_else(|| {
        if event.text(3) == Some("trace") {
            "unknown service"
        } else {
            "browser"
        }
    })
}

fn signals(event: &Event<'_>) -> impl Iterator<Item = (Kind, String)> {
    let [
        _,
        _,
        _,
        kind,
        _,
        _,
        name,
        error_type,
        status,
        path,
        is_error,
        is_slow,
    ] = event.texts();
    let (is_span, service) = (kind == Some("trace"), service(event));
    // The name of a server span has its route, in which ids are placeholders.
    let named = name.filter(|name| is_span && name.contains('/'));
    let route = named.or(path).or(name).unwrap_or_default();
    let error = (is_error == Some("true")).then(|| match (error_type, status) {
        (Some(error), _) if Some(error) != status => {
            (Kind::Exception, format!("{service}: {error}"))
        }
        (_, Some(status)) => (Kind::Failure, format!("{service}: {status} from {route}")),
        _ => (
            Kind::Failure,
            format!("{service}: {}", name.unwrap_or_default()),
        ),
    });
    let slow = (is_slow == Some("true")).then(|| (Kind::Slow, format!("{service}: {route}")));
    [error, slow].into_iter().flatten()
}
