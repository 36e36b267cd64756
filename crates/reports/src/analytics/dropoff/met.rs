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

use super::features::{Counted, Kind};
use super::releases::Releases;
use super::scans::{Event, Scans};
use super::signals::{Call, Signals};
use super::subjects::{Subject, Subjects};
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
    fn each(&self, id: &str, mut take: impl FnMut(u32)) {
        if let Some(hash) = (!self.first.is_empty()).then(|| key_hash(id))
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

/// The actors of the last id that was looked up. Adjacent rows mostly have the same ids.
#[derive(Default)]
struct Last {
    id: Option<String>,
    actors: Vec<Subject>,
}

impl Last {
    #[inline]
    fn of(&mut self, id: &str, find: impl FnOnce(&mut Vec<Subject>)) -> &[Subject] {
        if self.id.as_deref() != Some(id) {
            id.clone_into(self.id.get_or_insert_default());
            self.actors.clear();
            find(&mut self.actors);
        }
        &self.actors
    }
}

/// Links must be complete before they are followed for the first time.
struct Owners<'a> {
    subjects: &'a Subjects,
    sessions: Links,
    traces: Links,
    jobs: Links,
    /// For an actor, a session and a trace.
    last: [Last; 3],
}

impl Owners<'_> {
    /// Sets `found` to the actors that met an event whose first texts are its actor, session and trace.
    #[inline]
    fn find(&mut self, event: &Event<'_>, follows_traces: bool, found: &mut Vec<Subject>) {
        found.clear();
        let followed_us = self.subjects.followed_us;
        let mut meet = |all: &[Subject]| {
            for one in all {
                if (-SKEW_US..=followed_us).contains(&event.at_us.saturating_sub(one.reached_us)) {
                    found.push(*one);
                }
            }
        };
        let (subjects, [actor, session, trace]) = (self.subjects, &mut self.last);
        let add = |links: &Links, id, all: &mut Vec<_>| {
            links.each(id, |number| all.push(subjects.get(number)));
        };
        // On a shared device, an event with an actor is that actor's alone.
        if let Some(id) = event.text(0) {
            if let own @ [_] = actor.of(id, |all| all.extend(subjects.find(Some(id)))) {
                return meet(own);
            }
        } else if let Some(id) = event.text(1) {
            meet(session.of(id, |all| add(&self.sessions, id, all)));
        }
        if follows_traces && let Some(id) = event.text(2) {
            meet(trace.of(id, |all| {
                add(&self.traces, id, all);
                add(&self.jobs, id, all);
            }));
        }
        found.sort_unstable_by_key(|one| one.place.number);
        found.dedup_by_key(|one| one.place.number);
    }

    /// Finds the traces whose root links to a trace of an actor.
    async fn find_jobs(&mut self, times: Expr, scans: &mut Scans<'_>) -> Result<(), QueryError> {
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
                self.traces.each(&link.trace_id, add);
            }
            bytes
        };
        let texts = vec![column(Column::TraceId), links];
        scans.events(is_job.and(times), texts, take).await
    }
}

fn column(column: Column) -> Expr {
    col(column.name())
}

/// The actor, the session and the trace of an event.
fn ids(funnel: &Funnel) -> Vec<Expr> {
    vec![
        funnel.actor.id.clone(),
        column(Column::SessionId),
        column(Column::TraceId),
    ]
}

async fn owners<'a>(
    funnel: &Funnel,
    subjects: &'a Subjects,
    scans: &mut Scans<'_>,
) -> Result<Owners<'a>, QueryError> {
    let ids = ids(funnel);
    let [has_actor, has_session, has_trace] = [0, 1, 2].map(|id| ids[id].clone().is_not_null());
    let times = subjects.times(SKEW_US, subjects.followed_us);
    let mut owners = Owners {
        subjects,
        sessions: Links::default(),
        traces: Links::default(),
        jobs: Links::default(),
        last: Default::default(),
    };

    let take = |event: &Event<'_>| {
        let [actor, session] = event.texts();
        let link = session.zip(subjects.find(actor));
        link.map_or(0, |(session, subject)| {
            owners.sessions.add(session, subject.place.number)
        })
    };
    let start = Range {
        to_us: None,
        ..funnel.range
    };
    let earlier = subjects.until(subjects.followed_us);
    let is_link = start.condition().into_iter().fold(earlier, Expr::and);
    scans
        .events(
            is_link.and(has_actor).and(has_session),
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
                .add(event.text(2).unwrap_or_default(), one.place.number)
        };
        found.iter().map(add).sum()
    };
    // Skipping every other row would cost a scan more than returning it.
    scans
        .events(has_trace.and(times.clone()), ids, take)
        .await?;

    owners.find_jobs(times, scans).await?;
    Ok(owners)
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
    let (mut owners, mut found) = (owners(funnel, subjects, scans).await?, Vec::new());
    let source = scans.source;
    let (is_error, is_slow) = (source.condition(HAS_FAILED)?, source.condition(IS_SLOW)?);
    let is_signal = is_error.clone().or(source.condition(IS_LONG)?);
    let as_text = |value| datafusion::logical_expr::cast(value, arrow::datatypes::DataType::Utf8);
    let details = SIGNAL.map(column).into_iter().chain([is_error, is_slow]);
    let texts = Vec::from_iter(ids(funnel).into_iter().chain(details.map(as_text)));
    let has_id = (ids(funnel).into_iter().map(Expr::is_not_null)).fold(lit(false), Expr::or);
    let is_owned = has_id.and(subjects.times(SKEW_US, subjects.followed_us));

    let times = std::iter::once(subjects.followed_us).chain(subjects.step_us);
    let mut within = Vec::from_iter(times.map(|time_us| Signals::new(subjects.count(), time_us)));
    let mut held = 0;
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
    let is_signal = is_signal.and(is_owned.clone());
    scans.events(is_signal, texts.clone(), take).await?;

    let (mut releases, mut is_traced) = (Releases::default(), vec![false; subjects.count()]);
    let take = |event: &Event<'_>| {
        let before = releases.bytes();
        owners.find(event, true, &mut found);
        for subject in &found {
            let call = call(event);
            (within.iter_mut()).for_each(|one| one.add_call(subject, &call));
            if let Some(version) = event.text(5) {
                releases.add(subject, &call, service(event), version);
            }
            is_traced[subject.place.number as usize] |= event.text(3) == Some("trace");
        }
        releases.bytes() - before
    };
    (scans.events(is_owned, texts[..CALL_TEXTS].to_vec(), take)).await?;
    let signals = within.into_iter().flat_map(Signals::finish);
    Ok(Met {
        features: signals.chain(releases.finish(subjects)).collect(),
        traced: is_traced.into_iter().map(u64::from).sum(),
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
        operation: key_hash(service(event)).rotate_left(1) ^ key_hash(name),
        trace_id: event.text(2),
    }
}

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
