//! Retention: cohorts by the period of the first anchor event, and their activity afterwards.

use std::collections::BTreeMap;

use watershed_query::QueryError;
use watershed_query::analysis::field::{self, Actor, Field};
use watershed_query::analysis::range::{self, Range};
use watershed_query::analysis::source::Source;
use watershed_query::analysis::timelines::{Report, Selection};
use watershed_query::analysis::{
    ByTime, Calendar, CohortRule, Grain, Needs, Texts, Timeline, filter,
};
use watershed_schema::{DAY_US, proto};

use super::POINTS_MAX;
use super::step::Step;

#[derive(Debug)]
pub(crate) struct CohortSpec {
    anchor: Step,
    activity: Step,
    rule: CohortRule,
    actor: Actor,
    by: Option<Field>,
    /// Whether anchors before the range count.
    is_first_ever: bool,
    needs: Needs,
    filters: Vec<String>,
    pub(crate) range: Range,
    /// The times of the activity.
    watched: Range,
}

#[derive(Debug, Default)]
pub(crate) struct Cohorts {
    counts: BTreeMap<Key, Counts>,
    periods: ByTime,
    /// The periods in which the last actor was active.
    active: Vec<bool>,
}

/// The numbers of the group and of the period.
type Key = (u32, i64);

#[derive(Clone, Debug)]
struct Counts {
    actors: u64,
    /// The last actor's first anchor.
    newest_us: i64,
    active: Vec<u64>,
}

const ANCHOR: u32 = 1;
const ACTIVITY: u32 = 2;

impl CohortSpec {
    pub(crate) fn of(request: &proto::CohortRequest, now_us: i64) -> Result<Self, QueryError> {
        let grain = match request.granularity.as_str() {
            "" => Grain::Week,
            label => CohortRule::grain(label).ok_or_else(|| {
                QueryError::invalid(
                    "granularity",
                    format!("{label:?} is not one of {}", CohortRule::GRAINS),
                )
            })?,
        };
        let most = CohortRule::PERIODS_MAX;
        let periods = usize::try_from(request.periods)
            .ok()
            .filter(|periods| (1..=most).contains(periods));
        let periods = periods.ok_or_else(|| {
            QueryError::invalid(
                "periods",
                format!("{} is not between 1 and {most}", request.periods),
            )
        })?;
        if !["", "ever", "in_range"].contains(&request.first.as_str()) {
            let message = format!("{:?} is not one of ever, in_range", request.first);
            return Err(QueryError::invalid("first", message));
        }
        let anchor = Step::of("anchor", request.anchor.as_ref())?;
        let activity = Step::of("activity", request.activity.as_ref())?;
        let actor = Actor::of(&request.actor)?;
        let by = Field::optional("by", &request.by)?;
        let filters = filter::check("filters", &request.filters)?;
        let range = range_of!(request, now_us)?;
        // Some months and some local days are longer than rolling ones.
        let periods_us = (grain.rolling_us() + DAY_US) * i64::from(request.periods);
        let conditions = [&filters, &anchor.filters, &activity.filters];
        Ok(Self {
            needs: field::needs(
                &[actor.followed(), &request.by],
                conditions.into_iter().flatten(),
            ),
            anchor,
            activity,
            rule: CohortRule {
                calendar: Calendar {
                    grain,
                    zone: range.zone,
                },
                periods,
                is_rolling: request.rolling,
            },
            actor,
            by,
            is_first_ever: request.first != "in_range",
            filters,
            range,
            watched: range.extended(if request.follow { periods_us } else { 0 }),
        })
    }

    pub(crate) fn answer(
        &self,
        cohorts: Cohorts,
        texts: &Texts,
        now_us: i64,
    ) -> Vec<proto::Cohort> {
        let mut all = Vec::from_iter(cohorts.counts);
        all.sort_by_key(|((label, period), _)| (*label == 0, texts.text(*label), *period));
        let reported = |((label, period), counts): (Key, Counts)| {
            let start_us = self.rule.calendar.start(period);
            let entry = |(period, active): (usize, &u64)| proto::CohortEntry {
                actors: *active,
                share: *active as f64 / counts.actors as f64,
                incomplete: self.end_us(start_us, counts.newest_us, period)
                    > self.seen_below_us(now_us),
            };
            let entries = counts.active.iter().enumerate().map(entry).collect();
            proto::Cohort {
                start: range::text(start_us),
                actors: counts.actors,
                entries,
                group: texts.text(label).map(str::to_owned),
            }
        };
        all.into_iter().map(reported).collect()
    }

    /// Behind the last moment whose events are all there.
    fn seen_below_us(&self, now_us: i64) -> i64 {
        self.watched
            .to_us
            .map_or(now_us, |to_us| now_us.min(to_us.saturating_add(1)))
    }

    /// The time at which a period has ended for all actors of the cohort.
    fn end_us(&self, start_us: i64, newest_us: i64, period: usize) -> i64 {
        let (calendar, after) = (
            self.rule.calendar,
            i64::try_from(period).unwrap_or(i64::MAX) + 1,
        );
        if self.rule.is_rolling {
            newest_us.saturating_add(after * calendar.grain.rolling_us())
        } else {
            calendar.start(calendar.index(start_us) + after)
        }
    }
}

impl Report for CohortSpec {
    type Fold = Cohorts;

    fn needs(&self) -> &Needs {
        &self.needs
    }

    fn selection(&self, source: &Source) -> Result<Selection, QueryError> {
        let steps = vec![
            self.anchor.followed(source)?,
            self.activity.followed(source)?,
        ];
        let filter = filter::all_of("filters", &self.filters, source)?;
        Ok(Selection {
            label: self.by.as_ref().map(Field::text),
            labels_first_step: true,
            // They tell the actors that are not new.
            has_earlier: self.is_first_ever,
            is_ordered: false,
            ..Selection::of(&self.actor, self.watched, filter, steps)
        })
    }

    fn take(&self, cohorts: &mut Cohorts, actor: &Timeline) -> Result<usize, QueryError> {
        let (Range { from_us, to_us, .. }, rule) = (self.range, &self.rule);
        let anchors = actor
            .events
            .iter()
            .filter(|event| event.steps & ANCHOR != 0);
        let is_new =
            |at_us| (from_us.unwrap_or(i64::MIN)..=to_us.unwrap_or(i64::MAX)).contains(&at_us);
        if let Some(first) =
            (anchors.min_by_key(|event| event.place())).filter(|first| is_new(first.at_us))
        {
            let mut period_of = |at_us| {
                cohorts
                    .periods
                    .get(at_us, |at_us| rule.calendar.index(at_us))
            };
            let counts = cohorts.counts.entry((first.label, period_of(first.at_us)));
            let counts = counts.or_insert_with(|| Counts {
                actors: 0,
                newest_us: i64::MIN,
                active: vec![0; rule.periods],
            });
            counts.actors += 1;
            counts.newest_us = counts.newest_us.max(first.at_us);
            let mut moment = |at_us| {
                if rule.is_rolling {
                    at_us
                } else {
                    period_of(at_us)
                }
            };
            let anchor = moment(first.at_us);
            cohorts.active.clear();
            cohorts.active.resize(rule.periods, false);
            for event in actor
                .events
                .iter()
                .filter(|event| event.steps & ACTIVITY != 0)
            {
                if let Some(period) = rule.period(anchor, moment(event.at_us)) {
                    counts.active[period] += u64::from(!cohorts.active[period]);
                    cohorts.active[period] = true;
                }
            }
        }
        if cohorts.counts.len() * rule.periods > POINTS_MAX {
            return Err(QueryError::invalid(
                if self.by.is_some() { "by" } else { "periods" },
                format!("more than {POINTS_MAX} values in the result: choose a shorter time"),
            ));
        }
        Ok(cohorts.counts.len() * (size_of::<Counts>() + 128 + rule.periods * size_of::<u64>()))
    }
}
