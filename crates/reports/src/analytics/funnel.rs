//! Funnels: the number of actors that reach each step.

use std::collections::BTreeMap;

use datafusion::prelude::lit;
use watershed_query::QueryError;
use watershed_query::analysis::field::{self, Actor, Field};
use watershed_query::analysis::range::{self, Range};
use watershed_query::analysis::source::Source;
use watershed_query::analysis::timelines::{self, Report, Selection};
use watershed_query::analysis::{
    Entry, Mode, Moment, Needs, Rules, STEPS_MAX, Search, Texts, Timeline, Window, filter,
    is_identity_call, percentile,
};
use watershed_schema::proto;

use super::POINTS_MAX;
use super::differences::Arrivals;
use super::statistics::{share, wilson};
use super::step::Step;
use super::watch::Watch;

#[derive(Debug)]
pub(crate) struct Funnel {
    pub(super) steps: Vec<Step>,
    pub(super) rules: Rules,
    pub(super) actor: Actor,
    by: Option<Field>,
    pub(super) baseline: String,
    needs: Needs,
    filters: Vec<String>,
    pub(crate) range: Range,
    /// Whether later steps may come after the range.
    follows: bool,
    now_us: i64,
}

/// The groups so far, by the numbers of their values.
#[derive(Debug, Default)]
pub(crate) struct Groups {
    groups: BTreeMap<u32, Group>,
    search: Option<Box<Search>>,
    arrivals: Arrivals,
    bytes: usize,
}

#[derive(Clone, Debug, Default)]
struct Group {
    /// The actors that reached each step and no further one.
    ended: Vec<u64>,
    /// Those that reached the step before each step, and still have time for it.
    undecided: Vec<u64>,
    /// Microseconds from the step before to each step.
    took_us: Vec<Vec<i64>>,
}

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
            needs: field::needs(&[actor.followed(), &request.by], conditions),
            rules: Rules {
                steps: steps.len(),
                within_us,
                window,
                mode,
            },
            steps,
            actor,
            by,
            baseline: request.baseline.clone(),
            filters,
            range: range_of!(request, now_us)?,
            follows: request.follow,
            now_us,
        })
    }

    /// The longest time that an attempt may take for this many further steps.
    pub(super) fn window_us(&self, steps: usize) -> i64 {
        match self.rules.window {
            Window::First => self.rules.within_us,
            Window::Step => self.rules.within_us.saturating_mul(steps as i64),
        }
    }

    /// The end of the range, if it is over and hides the steps after it.
    pub(super) fn cut_at_us(&self) -> Option<i64> {
        (self.range.to_us).filter(|to_us| !self.follows && *to_us < self.now_us)
    }

    pub(super) fn is_undecided(&self, attempt: &Attempt<'_>) -> bool {
        attempt.times.len() < self.steps.len()
            && attempt.open_until_us > self.cut_at_us().unwrap_or(self.now_us)
    }

    /// The time in which an actor was seen to go from the step `from` to the step `to`, or not.
    pub(super) fn watch(&self, arrivals: &[i64], from: usize, to: usize) -> Watch {
        let mut end_us = self.range.to_us.unwrap_or(i64::MAX);
        // No attempt begins after the range, so only the first is complete beyond it.
        if self.follows {
            let start = if self.rules.window == Window::First {
                0
            } else {
                from
            };
            end_us = end_us.max(arrivals[start].saturating_add(self.window_us(to - from)));
        }
        let took_us = arrivals.get(to).filter(|at_us| **at_us <= end_us);
        let took_us = took_us.map(|at_us| at_us - arrivals[from]);
        Watch {
            // A sender's clock may be ahead.
            watched_us: (end_us.min(self.now_us) - arrivals[from]).max(took_us.unwrap_or(0)),
            took_us,
        }
    }

    /// The progress of an actor; `None` without a first step.
    pub(super) fn attempt<'a>(
        &self,
        search: &'a mut Search,
        events: &[Entry],
    ) -> Option<Attempt<'a>> {
        // No attempt begins after the range.
        let last_us = self.range.to_us.unwrap_or(i64::MAX);
        let steps = |event: &Entry| event.steps & !u32::from(event.at_us > last_us);
        let first = events.iter().find(|event| steps(event) & 1 != 0)?;
        search.run(events.iter().map(|event| Moment {
            at_us: event.at_us,
            steps: steps(event),
        }));
        let (times, start) = search.best();
        Some(Attempt {
            times,
            group: events[start].label,
            arrivals: search.arrivals(),
            arrival_group: first.label,
            open_until_us: search.open_until_us(),
        })
    }

    pub(crate) fn answer(
        &self,
        groups: Groups,
        texts: &Texts,
    ) -> Result<Vec<proto::FunnelGroup>, QueryError> {
        let (arrivals, mut groups) = (groups.arrivals, groups.groups);
        if self.by.is_none() {
            groups.entry(0).or_insert_with(|| self.empty_group());
        }
        let mut groups: Vec<_> = groups
            .into_iter()
            .map(|(label, group)| self.reported(texts.text(label).map(str::to_owned), group))
            .collect();
        groups.sort_by_cached_key(|one| (one.group.is_none(), one.group.clone()));
        if self.by.is_some() && !groups.is_empty() {
            arrivals.compare(self, &mut groups, texts)?;
        }
        Ok(groups)
    }

    fn empty_group(&self) -> Group {
        Group {
            ended: vec![0; self.steps.len()],
            undecided: vec![0; self.steps.len()],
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
                undecided: counts.undecided[step],
                ..proto::FunnelStep::default()
            }
        };
        proto::FunnelGroup {
            group,
            steps: self.steps.iter().enumerate().map(reported).collect(),
            is_baseline: false,
        }
    }
}

/// The progress of an actor.
pub(super) struct Attempt<'a> {
    /// The times of the best attempt's steps, and its group.
    times: &'a [i64],
    group: u32,
    /// The times at which any attempt first reached these steps, and the group of the first attempt.
    pub(super) arrivals: &'a [i64],
    pub(super) arrival_group: u32,
    /// The last time at which some attempt can go on.
    open_until_us: i64,
}

impl Report for Funnel {
    type Fold = Groups;

    fn needs(&self) -> &Needs {
        &self.needs
    }

    fn selection(&self, source: &Source) -> Result<Selection, QueryError> {
        let steps = self.steps.iter().map(|step| step.followed(source));
        let mut steps = steps.collect::<Result<Vec<_>, _>>()?;
        // If no event may occur between two steps, the others count too.
        if self.rules.mode == Mode::StrictOrder {
            steps.push(timelines::Step {
                events: !is_identity_call(),
                condition: Some(lit(false)),
            });
        }
        let mut range = self.range;
        if self.follows {
            range = range.extended(self.window_us(self.steps.len() - 1));
        }
        let filter = filter::all_of("filters", &self.filters, source)?;
        Ok(Selection {
            label: self.by.as_ref().map(Field::text),
            labels_first_step: true,
            ..Selection::of(&self.actor, range, filter, steps)
        })
    }

    fn take(&self, groups: &mut Groups, actor: &Timeline) -> Result<usize, QueryError> {
        let search = (groups.search).get_or_insert_with(|| Box::new(Search::new(self.rules)));
        if let Some(attempt) = self.attempt(search, &actor.events) {
            let last = attempt.times.len() - 1;
            groups.bytes += 8 * last;
            let group = groups.groups.entry(attempt.group).or_insert_with(|| {
                groups.bytes += 512 + self.steps.len() * 64;
                self.empty_group()
            });
            group.ended[last] += 1;
            if self.is_undecided(&attempt) {
                group.undecided[last + 1] += 1;
            }
            if self.by.is_some() {
                groups.arrivals.add(&attempt);
            }
            for (step, pair) in attempt.times.windows(2).enumerate() {
                group.took_us[step + 1].push(pair[1] - pair[0]);
            }
        }
        if groups.groups.len() * self.steps.len() > POINTS_MAX {
            let message = format!("more than {} groups", POINTS_MAX / self.steps.len());
            return Err(QueryError::invalid("by", message));
        }
        // Vectors grow to twice of what is in them, and are copied once to be put in order.
        Ok((groups.bytes + groups.arrivals.bytes) * 3)
    }
}
