//! The differences between the groups of a funnel, after equal times.

use std::collections::BTreeMap;

use watershed_query::QueryError;
use watershed_query::analysis::Texts;
use watershed_schema::proto;

use super::funnel::{Attempt, Funnel};
use super::statistics::{SIGNIFICANCE, difference, ln_p_of_excess};
use super::watch::Curve;

/// The times at which actors first reached each step, by the group of their first attempt. The
/// group of the best attempt would depend on the outcome.
#[derive(Debug, Default)]
pub(super) struct Arrivals {
    groups: BTreeMap<u32, Actors>,
    pub(super) bytes: usize,
}

#[derive(Debug, Default)]
struct Actors {
    times_us: Vec<i64>,
    /// The end of each actor's times.
    ends: Vec<usize>,
}

impl Arrivals {
    pub(super) fn add(&mut self, attempt: &Attempt<'_>) {
        let actors = self.groups.entry(attempt.arrival_group).or_insert_with(|| {
            self.bytes += 128;
            Actors::default()
        });
        actors.times_us.extend_from_slice(attempt.arrivals);
        actors.ends.push(actors.times_us.len());
        // Its times, their end, and its part of a curve.
        self.bytes += size_of_val(attempt.arrivals) + 24;
    }

    fn curve(&self, funnel: &Funnel, label: Option<u32>, step: usize) -> Option<Curve> {
        let actors = self.groups.get(&label?)?;
        let starts = std::iter::once(&0).chain(&actors.ends);
        let watch =
            |(start, end): (&usize, &usize)| funnel.watch(&actors.times_us[*start..*end], 0, step);
        Some(Curve::of(starts.zip(&actors.ends).map(watch)))
    }

    /// Marks the baseline, and adds the differences of the other groups from it.
    pub(super) fn compare(
        &self,
        funnel: &Funnel,
        groups: &mut [proto::FunnelGroup],
        texts: &Texts,
    ) -> Result<(), QueryError> {
        let label =
            |one: &proto::FunnelGroup| one.group.as_ref().map_or(Some(0), |text| texts.find(text));
        let name = funnel.baseline.as_str();
        let baseline = (groups.iter())
            .position(|group| name.is_empty() || group.group() == name)
            .ok_or_else(|| {
                QueryError::invalid("baseline", format!("no actor is in the group {name:?}"))
            })?;
        groups[baseline].is_baseline = true;
        // A group may be better or worse at each step.
        let tests = 2 * (groups.len() - 1) * (funnel.steps.len() - 1);
        let ln_p_max = (SIGNIFICANCE / tests as f64).ln();
        for step in 1..funnel.steps.len() {
            let Some(base) = self.curve(funnel, label(&groups[baseline]), step) else {
                break;
            };
            for group in groups.iter_mut().filter(|group| !group.is_baseline) {
                let Some(own) = self.curve(funnel, label(group), step) else {
                    continue;
                };
                let enough_us =
                    (own.longest_us().max(base.longest_us())).max(funnel.window_us(step));
                let time_us = enough_us.min(own.usual_us).min(base.usual_us);
                let (own, base) = (own.after(time_us), base.after(time_us));
                let step = &mut group.steps[step];
                step.difference = difference(own.wilson(), base.wilson());
                step.compared_ms = Some(time_us as f64 / 1_000.0);
                step.significant =
                    ln_p_of_excess(own, base).min(ln_p_of_excess(base, own)) < ln_p_max;
            }
        }
        Ok(())
    }
}
