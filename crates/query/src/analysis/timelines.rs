//! Reports that look at the events of each actor together: funnels, cohorts, unique counts, sessions and paths.
//! `docs/internals/decisions/timelines.md` gives the reasons.

mod inputs;
mod of_person;
mod periods;

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::logical_expr::{Expr, bitwise_or, when};
use datafusion::prelude::lit;
use futures::future::BoxFuture;
use watershed_schema::{TenantId, proto};
use watershed_supervision::boxed;

use super::field::Actor;
use super::range::Range;
use super::source::Source;
use super::{Attempts, Needs, STEPS_MAX, Texts, Timeline};
use crate::computed::reading::{ALL_TIME, Actors, Input, Meaning, Reading};
use crate::{Engine, QueryError, plans};
use of_person::OfPerson;
use periods::Open;

/// Some events, and the condition under which they have the bit of this step.
#[derive(Clone, Debug)]
pub struct Step {
    pub events: Expr,
    pub condition: Option<Expr>,
}

impl Step {
    /// All of these events have its bit.
    #[must_use]
    pub fn of(events: Expr) -> Self {
        Self {
            events,
            condition: None,
        }
    }

    /// The condition for the events that have its bit.
    #[must_use]
    pub fn whole(&self) -> Expr {
        (self.condition.iter().cloned()).fold(self.events.clone(), Expr::and)
    }
}

/// The events that a report follows: those of any step.
#[derive(Clone, Debug)]
pub struct Selection {
    pub actor: Actor,
    pub range: Range,
    /// A condition for all of them.
    pub filter: Option<Expr>,
    /// Those beyond [`STEPS_MAX`] have no bit.
    pub steps: Vec<Step>,
    /// A text of each event, and another.
    pub label: Option<Expr>,
    pub mark: Option<Expr>,
    /// Whether only the events with the first bit need those texts.
    pub labels_first_step: bool,
    /// Whether the events that have the first bit count before the range too.
    pub has_earlier: bool,
    /// Whether events without an actor are shown too, in timelines of their own.
    pub has_unknown: bool,
    /// Whether the events of a timeline are in the order of time.
    pub is_ordered: bool,
    /// If it is set, an actor may have several timelines, with longer pauses between them.
    pub pause_us: Option<i64>,
}

impl Selection {
    /// The events of these steps, in order and without texts.
    #[must_use]
    pub fn of(actor: &Actor, range: Range, filter: Option<Expr>, steps: Vec<Step>) -> Self {
        Self {
            actor: actor.clone(),
            range,
            filter,
            steps,
            label: None,
            mark: None,
            labels_first_step: false,
            has_earlier: false,
            has_unknown: false,
            is_ordered: true,
            pause_us: None,
        }
    }
}

/// A selection, and the way its timelines are folded into a result.
pub trait Report: Sync {
    /// The accumulated result.
    type Fold: Default + Send;

    /// The computed columns that the selection reads.
    fn needs(&self) -> &Needs;

    fn selection(&self, source: &Source) -> Result<Selection, QueryError>;

    /// Takes a timeline that has events. Returns the bytes that the fold holds.
    fn take(&self, fold: &mut Self::Fold, actor: &Timeline) -> Result<usize, QueryError>;
}

/// The fold of a report, the texts of its labels and marks, and what it has read.
pub type Followed<F> = (F, Texts, proto::Coverage);

impl Engine {
    /// Runs a report, and starts it again when rows were trimmed under it.
    pub fn follow<'a, R: Report>(
        &'a self,
        tenant: &'a TenantId,
        now_us: i64,
        report: &'a R,
        range: &'a Range,
    ) -> BoxFuture<'a, Result<Followed<R::Fold>, QueryError>> {
        let once = move || async move {
            let source = Source::pin(self, tenant, report.needs()).await?;
            let (selection, mut fold) = (report.selection(&source)?, R::Fold::default());
            let mut take = |actor: &Timeline| report.take(&mut fold, actor);
            let (texts, [events, hot]) = source.follow(selection, &mut take).await?;
            Ok((fold, texts, source.coverage(range, now_us, events, hot)))
        };
        Box::pin(async move {
            let mut attempts = Attempts::begin();
            loop {
                match once().await {
                    Err(error) if attempts.should_retry(&error) => {}
                    result => return result,
                }
            }
        })
    }
}

impl Source {
    /// Shows each timeline to `take`, which returns the bytes that it holds. Returns the texts, and the
    /// numbers of all events and of hot ones.
    #[boxed]
    pub async fn follow(
        &self,
        mut selection: Selection,
        take: &mut (dyn FnMut(&Timeline) -> Result<usize, QueryError> + Send),
    ) -> Result<(Texts, [u64; 2]), QueryError> {
        let of = |error| QueryError::of(error, self.memory_bytes);
        let first = selection.steps[0].whole();
        let mut of_person = OfPerson::take_from(&mut selection, self).map_err(of)?;
        let actors = Actors {
            are_persons: selection.actor.is_person(),
            has_unknown: selection.has_unknown,
            traits: self.needs.person_keys.clone(),
        };
        let pool = Arc::clone(&self.session.runtime_env().memory_pool);
        let mut reading = Box::pin(Reading::new(&self.packings, actors, &pool)).await?;
        let (mut counts, mut open) = ([0, 0], Open::new(&selection, &pool));
        for period in Box::pin(periods::of(&selection, self, &reading)).await? {
            selection.range = period;
            let mut inputs = Vec::new();
            for part in selection.earlier(&first).iter().chain([&selection]) {
                inputs.extend(Box::pin(inputs::of(part, self)).await.map_err(of)?);
            }
            if of_person.is_some() {
                inputs.push(Input {
                    packing: self.packings.traits().map_err(of)?,
                    meaning: Meaning::Traits,
                    wanted: ALL_TIME,
                });
            }
            Box::pin(reading.read(&self.packings, inputs)).await?;
            open.begin(period);
            while reading.next(&mut |actor, texts| {
                if let Some(of_person) = of_person.as_mut().filter(|_| !actor.events.is_empty()) {
                    of_person.apply(actor, texts)?;
                }
                if !actor.events.is_empty() {
                    if selection.is_ordered {
                        actor.sort();
                    }
                    counts = [counts[0] + actor.events.len() as u64, counts[1] + actor.hot];
                    open.show(actor, take)?;
                }
                Ok(open.taken_bytes)
            })? {
                tokio::task::yield_now().await;
            }
            open.end(take)?;
        }
        Ok((reading.texts.labels, counts))
    }
}

/// A number with the bit of each of these conditions that holds.
fn bits(conditions: impl Iterator<Item = Expr>) -> Result<Expr> {
    let bit =
        |(condition, at): (Expr, usize)| when(condition, lit(1_i64 << at)).otherwise(lit(0_i64));
    let bits = conditions.zip(0..STEPS_MAX).map(bit);
    Ok(plans::balanced(bits.collect::<Result<_>>()?, &bitwise_or))
}
