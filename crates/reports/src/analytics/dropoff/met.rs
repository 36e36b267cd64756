//! The errors, slow requests and releases that an actor met after the previous step.
//!
//! It starts from the errors and slow requests. Other events are read only if they are calls of the same
//! operations, or have a release that can be compared with another.

use std::collections::BTreeSet;

use datafusion::logical_expr::Expr;
use datafusion::prelude::lit;
use watershed_query::QueryError;
use watershed_schema::{Column, EventType, key_hash};

use super::features::{Counted, Kind};
use super::owners::{Owners, SKEW_US, column, ids, is_span};
use super::releases::{Releases, service};
use super::scans::{Event, Scans};
use super::signals::{Call, Signals};
use super::subjects::Subjects;
use crate::analytics::funnel::Funnel;

/// With more names or versions, the calls are among all events.
const VALUES_MAX: usize = 256;
const VALUE_BYTES_MAX: usize = 1_024;

/// An exception that was handled can be a reason too.
pub(super) const HAS_FAILED: &str = "is_error OR error_type IS NOT NULL";
/// A request, or a call that a service or a page has made.
pub(super) const IS_SLOW: &str = "duration_ms > 1000 AND (is_request OR span_kind = 'client' \
    OR snippet_initiator IN ('fetch', 'xmlhttprequest'))";
/// The part of [`IS_SLOW`] that is tested for every event.
const IS_LONG: &str = "duration_ms > 1000";

/// The values of a column, unless they are too many.
struct Values(Option<BTreeSet<String>>);

impl Values {
    fn new() -> Self {
        Self(Some(BTreeSet::new()))
    }

    fn add(&mut self, value: &str) {
        match self.0.as_mut().filter(|all| !all.contains(value)) {
            Some(all) if all.len() == VALUES_MAX || value.len() > VALUE_BYTES_MAX => self.0 = None,
            Some(all) => all.extend([value.to_owned()]),
            None => {}
        }
    }

    /// A condition for at least the events that have one of them.
    fn condition(self, name: Column) -> Expr {
        match self.0 {
            Some(all) if all.is_empty() => lit(false),
            Some(all) => column(name).in_list(all.into_iter().map(lit).collect(), false),
            None => column(name).is_not_null(),
        }
    }
}

pub(super) struct Met {
    pub(super) features: Vec<Counted>,
    /// The actors to whom a span belongs.
    pub(super) traced: u64,
}

pub(super) async fn count(
    funnel: &Funnel,
    subjects: &Subjects,
    scans: &mut Scans<'_>,
) -> Result<Met, QueryError> {
    let source = scans.source;
    let (is_error, is_slow) = (source.condition(HAS_FAILED)?, source.condition(IS_SLOW)?);
    let is_signal = is_error.clone().or(source.condition(IS_LONG)?);
    let as_text = |value| datafusion::logical_expr::cast(value, arrow::datatypes::DataType::Utf8);
    let details = SIGNAL.map(column).into_iter().chain([is_error, is_slow]);
    let texts = Vec::from_iter(ids(funnel).into_iter().chain(details.map(as_text)));
    // The trace comes first, because most have one and it needs no lookup.
    let has_id = (ids(funnel).into_iter().map(Expr::is_not_null)).rfold(lit(false), Expr::or);
    let is_followed = subjects.times(SKEW_US, subjects.followed_us);

    let (mut names, mut versions) = (Values::new(), Values::new());
    let take = |event: &Event<'_>| {
        if [10, 11]
            .iter()
            .any(|flag| event.text(*flag) == Some("true"))
        {
            names.add(event.text(6).unwrap_or_default());
        }
        0
    };
    let is_signal = is_signal.and(has_id).and(is_followed.clone());
    let kept = scans.kept(is_signal, texts.clone(), take).await?;
    let mut releases = Releases::of(subjects, scans).await?;
    releases.versions().for_each(|one| versions.add(one));
    let spans = column(Column::EventType).eq(lit(EventType::Trace.as_str()));
    let mut is_call = (names.condition(Column::EventName))
        .or(versions.condition(Column::ServiceVersion))
        .or(spans.clone().and(column(Column::TraceId).is_null()));
    let mut owners = Box::pin(Owners::of(funnel, subjects, is_call.clone(), scans)).await?;
    if owners.may_lack_spans() {
        is_call = is_call.or(spans);
    }

    let times = std::iter::once(subjects.followed_us).chain(subjects.step_us);
    let mut within = Vec::from_iter(times.map(|time_us| Signals::new(subjects.count(), time_us)));
    let (mut found, mut held) = (Vec::new(), 0);
    let take = |event: &Event<'_>| {
        owners.find(event, true, &mut found);
        for subject in &found {
            for (kind, label) in signals(event) {
                (within.iter_mut()).for_each(|one| one.add(subject, &call(event), kind, &label));
            }
        }
        let bytes: usize = within.iter().map(Signals::bytes).sum();
        bytes - std::mem::replace(&mut held, bytes)
    };
    scans.again(kept, take).await?;

    let take = |event: &Event<'_>| {
        let before = releases.bytes();
        owners.find(event, true, &mut found);
        for subject in &found {
            let call = call(event);
            (within.iter_mut()).for_each(|one| one.add_call(subject, &call));
            if let Some(version) = event.text(5) {
                releases.add(subject, &call, service_of(event), version);
            }
            owners.has_span[subject.place.number as usize] |= is_span(event);
        }
        releases.bytes() - before
    };
    (scans.events(is_call.and(is_followed), texts[..CALL_TEXTS].to_vec(), take)).await?;
    let signals = within.into_iter().flat_map(Signals::finish);
    Ok(Met {
        features: signals.chain(releases.finish(subjects)).collect(),
        traced: owners.has_span.into_iter().map(u64::from).sum(),
    })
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
/// The scan of all calls reads no text after their name.
const CALL_TEXTS: usize = 7;

fn call<'a>(event: &Event<'a>) -> Call<'a> {
    let name = event.text(6).unwrap_or_default();
    Call {
        at_us: event.at_us,
        operation: key_hash(service_of(event)).rotate_left(1) ^ key_hash(name),
        trace_id: event.text(2),
    }
}

fn service_of<'a>(event: &Event<'a>) -> &'a str {
    service(event.text(3), event.text(4))
}

fn signals(event: &Event<'_>) -> impl Iterator<Item = (Kind, String)> {
    let [.., name, error_type, status, path, is_error, is_slow] = event.texts::<12>();
    let service = service_of(event);
    // The name of a server span has its route, in which ids are placeholders.
    let named = name.filter(|name| is_span(event) && name.contains('/'));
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
