//! Funnels: the number of actors that reach each step.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{AsArray as _, RecordBatch};
use arrow::datatypes::Int64Type;
use datafusion::logical_expr::{AggregateUDF, Expr};
use datafusion::prelude::{DataFrame, col};
use watershed_query::QueryError;
use watershed_query::analysis::field::{self, Actor, Field};
use watershed_query::analysis::range::{self, Range};
use watershed_query::analysis::run::Analysis;
use watershed_query::analysis::source::Source;
use watershed_query::analysis::{
    Mode, Needs, Rules, STEPS_MAX, Window, WindowFunnel, filter, is_identity_call, percentile,
};
use watershed_schema::{Column, proto};

use super::POINTS_MAX;
use super::statistics::{difference, share, wilson};
use super::step::{Step, any_name};

#[derive(Debug)]
pub(crate) struct Funnel {
    pub(super) steps: Vec<Step>,
    pub(super) rules: Rules,
    pub(super) actor: Expr,
    by: Option<Field>,
    baseline: String,
    needs: Needs,
    filters: Vec<String>,
    pub(crate) range: Range,
}

/// Groups so far; whoever has no value is last.
#[derive(Debug, Default)]
pub(crate) struct Groups {
    groups: BTreeMap<(bool, String), Group>,
    bytes: usize,
}

#[derive(Clone, Debug, Default)]
struct Group {
    /// The actors that reached each step and no further one.
    ended: Vec<u64>,
    /// Microseconds from the step before to each step.
    took_us: Vec<Vec<i64>>,
}

const ATTEMPT: &str = "_attempt";
pub(super) const ACTOR: &str = "_actor";

fn label<T: Default>(
    what: &str,
    label: &str,
    of: fn(&str) -> Option<T>,
    names: &str,
) -> Result<T, QueryError> {
    if label.is_empty() {
        return Ok(T::default());
    }
    of(label).ok_or_else(|| QueryError::invalid(what, format!("{label:?} is not one of {names}")))
}

impl Funnel {
    pub(crate) fn of(request: &proto::FunnelRequest, now_us: i64) -> Result<Self, QueryError> {
        if !(1..=STEPS_MAX).contains(&request.steps.len()) {
            return Err(QueryError::invalid(
                "steps",
                format!(
                    "{} of them; 1 to {STEPS_MAX} are possible",
                    request.steps.len()
                ),
            ));
        }
        let steps = request.steps.iter().enumerate();
        let steps = steps
            .map(|(index, step)| Step::of(&format!("steps[{index}]"), Some(step)))
            .collect::<Result<Vec<_>, _>>()?;
        let within_us = range::duration_us("within", &request.within)?;
        let window = label("window", &request.window, Window::from_name, Window::NAMES)?;
        let mode = label("mode", &request.mode, Mode::from_name, Mode::NAMES)?;
        let actor = Actor::of(&request.actor)?;
        let by = Field::optional("by", &request.by)?;
        if by.is_none() && !request.baseline.is_empty() {
            return Err(QueryError::invalid("baseline", "requires by"));
        }
        let filters = filter::check("filters", &request.filters)?;
        let conditions = steps.iter().flat_map(|step| &step.filters).chain(&filters);
        Ok(Self {
            needs: field::needs(&[&actor.field, &request.by], conditions),
            rules: Rules {
                steps: steps.len(),
                within_us,
                window,
                mode,
            },
            steps,
            actor: actor.id,
            by,
            baseline: request.baseline.clone(),
            filters,
            range: range_of!(request, now_us)?,
        })
    }

    fn conditions(&self, source: &Source) -> Result<Expr, QueryError> {
        let known = self.actor.clone().is_not_null();
        let mut named = any_name(&self.steps);
        // If no event may occur between two steps, the others count too.
        if self.rules.mode == Mode::StrictOrder {
            named = named.or(!is_identity_call());
        }
        let filters = filter::all_of("filters", &self.filters, source)?;
        Ok(std::iter::once(named)
            .chain(self.range.condition())
            .chain(filters)
            .fold(known, |all, one| one.and(all)))
    }

    pub(crate) fn answer(&self, groups: Groups) -> Result<Vec<proto::FunnelGroup>, QueryError> {
        let mut groups = groups.groups;
        if self.by.is_none() {
            groups
                .entry((true, String::new()))
                .or_insert_with(|| self.empty_group());
        }
        let mut groups: Vec<_> = groups
            .into_iter()
            .map(|((is_none, text), group)| self.reported((!is_none).then_some(text), group))
            .collect();
        if self.by.is_some() && !groups.is_empty() {
            self.compare(&mut groups)?;
        }
        Ok(groups)
    }

    /// Adds each group's differences from the baseline.
    fn compare(&self, groups: &mut [proto::FunnelGroup]) -> Result<(), QueryError> {
        let is_named = |group: &&mut proto::FunnelGroup| {
            self.baseline.is_empty() || group.group() == self.baseline
        };
        let baseline = groups.iter_mut().find(is_named).ok_or_else(|| {
            QueryError::invalid(
                "baseline",
                format!("no actor is in the group {:?}", self.baseline),
            )
        })?;
        baseline.is_baseline = true;
        let conversions = Vec::from_iter(baseline.steps.iter().map(|step| step.conversion));
        for group in groups.iter_mut().filter(|group| !group.is_baseline) {
            for (step, baseline) in group.steps.iter_mut().zip(&conversions) {
                step.difference = difference(step.conversion, *baseline);
            }
        }
        Ok(())
    }

    fn empty_group(&self) -> Group {
        Group {
            ended: vec![0; self.steps.len()],
            took_us: vec![Vec::new(); self.steps.len()],
        }
    }

    fn reported(&self, group: Option<String>, mut counts: Group) -> proto::FunnelGroup {
        let reached = |step: usize| counts.ended[step..].iter().sum::<u64>();
        let first = reached(0);
        let actors: Vec<u64> = (0..self.steps.len()).map(reached).collect();
        let reported = |(step, name): (usize, &Step)| {
            let mut took: Vec<f64> = std::mem::take(&mut counts.took_us[step])
                .into_iter()
                .map(|us| us as f64 / 1_000.0)
                .collect();
            took.sort_unstable_by(f64::total_cmp);
            proto::FunnelStep {
                event: name.event.clone(),
                actors: actors[step],
                from_first: share(actors[step], first),
                from_previous: share(
                    actors[step],
                    if step == 0 { first } else { actors[step - 1] },
                ),
                median_ms: percentile(&took, 0.5),
                p90_ms: percentile(&took, 0.9),
                conversion: wilson(actors[step], first).filter(|_| step > 0),
                difference: None,
            }
        };
        proto::FunnelGroup {
            group,
            steps: self.steps.iter().enumerate().map(reported).collect(),
            is_baseline: false,
        }
    }
}

/// The times of an attempt's steps, and its group.
type Attempt<'a> = (&'a [i64], Option<&'a str>);

/// The attempt in each row of a funnel's plan.
pub(super) fn attempts(
    rows: &RecordBatch,
) -> Result<impl Iterator<Item = Attempt<'_>>, QueryError> {
    let attempts = rows.column_by_name(ATTEMPT);
    let attempts = attempts.ok_or_else(|| QueryError::internal("the attempts are missing"))?;
    let attempts = attempts.as_struct();
    let times = attempts.column(0).as_list::<i32>();
    let all = times.values().as_primitive::<Int64Type>().values();
    let place = |end: i32| usize::try_from(end).expect("invariant: offsets are not negative");
    let times =
        (times.value_offsets().windows(2)).map(move |ends| &all[place(ends[0])..place(ends[1])]);
    Ok(times.zip(attempts.column(1).as_string::<i32>()))
}

impl Analysis for Funnel {
    type Fold = Groups;

    fn needs(&self) -> &Needs {
        &self.needs
    }

    fn plan(&self, source: &Source) -> Result<DataFrame, QueryError> {
        let of = |error| QueryError::of(error, 0);
        let steps = self
            .steps
            .iter()
            .map(|step| step.condition(source))
            .collect::<Result<Vec<_>, _>>()?;
        let place =
            [Column::Timestamp, Column::Shard, Column::Sequence].map(|column| col(column.name()));
        let arguments = place
            .into_iter()
            .chain(self.by.as_ref().map(Field::text))
            .chain(steps)
            .collect();
        let attempt = Arc::new(AggregateUDF::from(WindowFunnel::attempt(
            self.rules,
            self.by.is_some(),
        )));
        let aggregates = std::iter::once(attempt.call(arguments).alias(ATTEMPT))
            .chain(source.tallies())
            .collect();
        let events = source
            .events
            .clone()
            .filter(self.conditions(source)?)
            .map_err(of)?;
        events
            .aggregate(vec![self.actor.clone().alias(ACTOR)], aggregates)
            .map_err(of)
    }

    fn take(&self, groups: &mut Groups, rows: &RecordBatch) -> Result<(), QueryError> {
        for (times, split) in attempts(rows)? {
            let Some(last) = times.len().checked_sub(1) else {
                continue;
            };
            let key = (split.is_none(), split.unwrap_or_default().to_owned());
            groups.bytes += 8 * last;
            let group = groups.groups.entry(key).or_insert_with(|| {
                groups.bytes += 512 + self.steps.len() * 64;
                self.empty_group()
            });
            group.ended[last] += 1;
            times
                .windows(2)
                .enumerate()
                .for_each(|(step, pair)| group.took_us[step + 1].push(pair[1] - pair[0]));
        }
        if groups.groups.len() * self.steps.len() <= POINTS_MAX {
            return Ok(());
        }
        Err(QueryError::invalid(
            "by",
            format!("more than {} groups", POINTS_MAX / self.steps.len()),
        ))
    }

    /// Vectors grow to twice of what is in them, and are copied once to be put in order.
    fn bytes(&self, groups: &Groups) -> usize {
        groups.bytes * 3
    }
}
