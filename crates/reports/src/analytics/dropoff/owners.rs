//! The actors to whom telemetry belongs.
//!
//! It belongs to an actor through its own ids, through a session that has an event of the
//! actor, or through a trace that has an event which belongs to the actor in one of those two ways.
//! A job that starts a trace of its own belongs to the actors of the traces that it links to.

use std::collections::BTreeSet;

use datafusion::common::HashMap;
use datafusion::logical_expr::Expr;
use datafusion::prelude::{col, lit};
use watershed_query::QueryError;
use watershed_query::analysis::field::Field;
use watershed_query::analysis::range::Range;
use watershed_schema::{Column, EventType, key_hash};
use watershed_traces::tree::Link;

use super::scans::{Event, Scans};
use super::subjects::{Subject, Subjects};
use crate::analytics::funnel::Funnel;

/// The clocks of a browser and a server differ, so a request may seem to precede its cause.
pub(super) const SKEW_US: i64 = 2_000_000;
const LINK_BYTES: usize = 32;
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
pub(super) struct Owners<'a> {
    subjects: &'a Subjects,
    sessions: Links,
    traces: Links,
    jobs: Links,
    /// For an actor, a session and a trace.
    last: [Last; 3],
    /// For each actor, whether it has a trace, and whether it has a span.
    has_trace: Vec<bool>,
    pub(super) has_span: Vec<bool>,
}

impl<'a> Owners<'a> {
    /// It will be asked about events with a trace, and about those that meet the condition `others`.
    pub(super) async fn of(
        funnel: &Funnel,
        subjects: &'a Subjects,
        others: Expr,
        scans: &mut Scans<'_>,
    ) -> Result<Self, QueryError> {
        let mut ids = ids(funnel);
        let [has_actor, has_session, has_trace] = [0, 1, 2].map(|id| ids[id].clone().is_not_null());
        let times = subjects.times(SKEW_US, subjects.followed_us);
        let mut owners = Owners {
            subjects,
            sessions: Links::default(),
            traces: Links::default(),
            jobs: Links::default(),
            last: Default::default(),
            has_trace: vec![false; subjects.count()],
            has_span: vec![false; subjects.count()],
        };
        let needs_session = has_session.clone().and(ids[0].clone().is_null());
        let is_asked = times.clone().and(has_trace.clone().or(others));
        if scans.has(is_asked.and(needs_session)).await? {
            let take = |event: &Event<'_>| {
                let [actor, session] = event.texts();
                let link = session.zip(subjects.find(actor));
                link.map_or(0, |(session, one)| {
                    owners.sessions.add(session, one.place.number)
                })
            };
            let start = Range {
                to_us: None,
                ..funnel.range
            };
            let earlier = subjects.until(subjects.followed_us);
            let is_link = start.condition().into_iter().fold(earlier, Expr::and);
            let is_link = is_link.and(has_actor).and(has_session);
            scans.events(is_link, ids[..2].to_vec(), take).await?;
        }

        let mut found = Vec::new();
        let take = |event: &Event<'_>| {
            owners.find(event, false, &mut found);
            let add = |one: &Subject| {
                let number = one.place.number;
                owners.has_trace[number as usize] = true;
                owners.has_span[number as usize] |= is_span(event);
                owners.traces.add(event.text(2).unwrap_or_default(), number)
            };
            found.iter().map(add).sum()
        };
        ids.push(column(Column::EventType));
        // Skipping every other row would cost a scan more than returning it.
        (scans.events(has_trace.and(times.clone()), ids, take)).await?;
        if !owners.traces.first.is_empty() {
            owners.find_jobs(times, scans).await?;
        }
        Ok(owners)
    }

    /// Whether an actor has a trace, but no span so far.
    pub(super) fn may_lack_spans(&self) -> bool {
        (self.has_trace.iter().zip(&self.has_span)).any(|(trace, span)| *trace && !span)
    }

    /// Sets `found` to the actors that met an event whose first texts are its actor, session and trace.
    #[inline]
    pub(super) fn find(
        &mut self,
        event: &Event<'_>,
        follows_traces: bool,
        found: &mut Vec<Subject>,
    ) {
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

pub(super) fn column(column: Column) -> Expr {
    col(column.name())
}

/// The actor, the session and the trace of an event.
pub(super) fn ids(funnel: &Funnel) -> Vec<Expr> {
    vec![
        funnel.actor.id.clone(),
        column(Column::SessionId),
        column(Column::TraceId),
    ]
}

/// The type of an event follows its ids.
pub(super) fn is_span(event: &Event<'_>) -> bool {
    event.text(3) == Some(EventType::Trace.as_str())
}
