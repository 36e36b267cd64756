//! The events of each actor in order, cut into sessions. Session counts, visits and paths are made of them.

use chrono::DateTime;
use datafusion::logical_expr::{Expr, when};
use watershed_query::analysis::field::Actor;
use watershed_query::analysis::range::{self, Range};
use watershed_query::analysis::source::Source;
use watershed_query::analysis::timelines::{self, Selection};
use watershed_query::analysis::{Entry, Needs, Texts, Timeline, filter, is_product_event};
use watershed_query::{Engine, QueryError};
use watershed_schema::{TenantId, proto};

use super::step::{ANY, Step};

/// The events to collect.
#[derive(Debug)]
pub(super) struct Journeys {
    pub(super) actor: Actor,
    /// A text to keep of each event.
    pub(super) label: Option<Expr>,
    /// Events to mark. They are collected whatever their type is.
    pub(super) marked: Option<Step>,
    /// A text to mark those with, which is never null. Without them, it marks the events that have it.
    pub(super) mark: Option<Expr>,
    pub(super) filters: Vec<String>,
    pub(super) needs: Needs,
    pub(super) range: Range,
    pub(super) gap_us: i64,
    /// Sessions that began before the range are left out, instead of counting from its start.
    pub(super) needs_beginnings: bool,
}

/// A report that counts sessions.
pub(super) trait Report: Sync {
    type Counts: Default + Send;

    fn journeys(&self) -> &Journeys;

    /// Returns the bytes that the counts hold.
    fn add(
        &self,
        counts: &mut Self::Counts,
        actor: &Timeline,
        session: &[Entry],
    ) -> Result<usize, QueryError>;
}

pub(super) fn is_marked(event: &Entry) -> bool {
    event.steps & 2 != 0 || event.mark != 0
}

#[derive(Default)]
struct Counted<C> {
    counts: C,
    bytes: usize,
}

/// The longest pause within a session.
pub(super) fn gap_us(text: &str) -> Result<i64, QueryError> {
    range::duration_us("gap", if text.is_empty() { "30m" } else { text })
}

/// The counts of a report, and the texts of their labels.
pub(super) async fn count<R: Report>(
    report: &R,
    engine: &Engine,
    tenant: &TenantId,
    now_us: i64,
) -> Result<(R::Counts, Texts, proto::Coverage), QueryError> {
    let (counting, range) = (Counting(report), &report.journeys().range);
    let (all, labels, coverage) = engine.follow(tenant, now_us, &counting, range).await?;
    Ok((all.counts, labels, coverage))
}

impl Journeys {
    /// A session that reaches into the range has an event within one gap before it.
    fn read_range(&self) -> Range {
        let before_us = if self.needs_beginnings {
            self.gap_us
        } else {
            0
        };
        let from_us = (self.range.from_us).map(|from_us| from_us.saturating_sub(before_us));
        Range {
            from_us: from_us.filter(|from_us| DateTime::from_timestamp_micros(*from_us).is_some()),
            ..self.range
        }
    }
}

struct Counting<'a, R>(&'a R);

impl<R: Report> timelines::Report for Counting<'_, R> {
    type Fold = Counted<R::Counts>;

    fn needs(&self) -> &Needs {
        &self.0.journeys().needs
    }

    fn selection(&self, source: &Source) -> Result<Selection, QueryError> {
        let journeys = self.0.journeys();
        let mut steps = vec![timelines::Step::of(is_product_event())];
        let mut mark = journeys.mark.clone();
        if let Some(step) = &journeys.marked {
            let marked = step.followed(source)?;
            // A text shows the mark by itself, and the condition may be costly.
            if let Some(text) = mark.take() {
                let condition = marked.condition.clone().filter(|_| step.event == ANY);
                let text = when(condition.unwrap_or_else(|| marked.whole()), text).end();
                mark = Some(text.map_err(QueryError::internal)?);
            }
            match step.event == ANY {
                true => steps.extend(mark.is_none().then_some(marked)),
                false => steps.push(timelines::Step::of(marked.whole())),
            }
        }
        let filter = filter::all_of("filters", &journeys.filters, source)?;
        Ok(Selection {
            label: journeys.label.clone(),
            mark,
            pause_us: Some(journeys.gap_us),
            ..Selection::of(&journeys.actor, journeys.read_range(), filter, steps)
        })
    }

    fn take(&self, all: &mut Self::Fold, actor: &Timeline) -> Result<usize, QueryError> {
        let Journeys { gap_us, range, .. } = self.0.journeys();
        let sessions =
            (actor.events).chunk_by(|one, next| next.at_us.saturating_sub(one.at_us) <= *gap_us);
        for session in
            sessions.filter(|session| session[0].at_us >= range.from_us.unwrap_or(i64::MIN))
        {
            all.bytes = self.0.add(&mut all.counts, actor, session)?;
        }
        Ok(all.bytes)
    }
}
