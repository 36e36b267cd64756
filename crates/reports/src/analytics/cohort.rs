//! Retention: cohorts by the period of the first anchor event, and their activity afterwards.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{Array as _, AsArray as _, RecordBatch};
use arrow::datatypes::TimestampMicrosecondType;
use datafusion::functions_aggregate::expr_fn::first_value;
use datafusion::logical_expr::{AggregateUDF, Expr, ExprFunctionExt as _};
use datafusion::prelude::{DataFrame, col};
use watershed_query::QueryError;
use watershed_query::analysis::field::{self, Actor, Field};
use watershed_query::analysis::range::{self, Range};
use watershed_query::analysis::run::Analysis;
use watershed_query::analysis::source::Source;
use watershed_query::analysis::{Calendar, CohortRetention, CohortRule, Grain, Needs, filter};
use watershed_schema::{Column, DAY_US, proto};

use super::POINTS_MAX;
use super::step::{Step, any_name};

#[derive(Debug)]
pub(crate) struct CohortSpec {
    anchor: Step,
    activity: Step,
    rule: CohortRule,
    actor: Expr,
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
    text_bytes: usize,
}

/// Whether the group is missing, the group, and the beginning of the period in microseconds.
type Key = (bool, String, i64);

#[derive(Clone, Debug)]
struct Counts {
    actors: u64,
    /// The last actor's first anchor.
    newest_us: i64,
    active: Vec<u64>,
}

const COHORT: &str = "_cohort";
const GROUP: &str = "_group";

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
                &[&actor.field, &request.by],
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
            actor: actor.id,
            by,
            is_first_ever: request.first != "in_range",
            filters,
            range,
            watched: range.extended(if request.follow { periods_us } else { 0 }),
        })
    }

    /// The events of the range and, to recognise actors that are not new, earlier anchors.
    fn times(&self, anchor: Expr) -> Option<Expr> {
        let Some(from_us) = self.range.from_us.filter(|_| self.is_first_ever) else {
            return self.watched.condition();
        };
        let has_begun = col(Column::Timestamp.name()).gt_eq(range::literal(from_us));
        let until = Range {
            from_us: None,
            ..self.watched
        }
        .condition();
        Some(until.into_iter().fold(has_begun.or(anchor), Expr::and))
    }

    pub(crate) fn answer(&self, cohorts: Cohorts, now_us: i64) -> Vec<proto::Cohort> {
        let reported = |((is_none, group, start_us), counts): (Key, Counts)| {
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
                group: (!is_none).then_some(group),
            }
        };
        cohorts.counts.into_iter().map(reported).collect()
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

impl Analysis for CohortSpec {
    type Fold = Cohorts;

    fn needs(&self) -> &Needs {
        &self.needs
    }

    fn plan(&self, source: &Source) -> Result<DataFrame, QueryError> {
        let of = |error| QueryError::of(error, 0);
        let mut anchor = self.anchor.condition(source)?;
        if let Some(to_us) = self.range.to_us.filter(|_| self.watched != self.range) {
            anchor = anchor.and(col(Column::Timestamp.name()).lt_eq(range::literal(to_us)));
        }
        let of_first_anchor = |by: &Field| {
            let order = [Column::Timestamp, Column::Shard, Column::Sequence]
                .map(|column| col(column.name()).sort(true, true));
            let first = first_value(by.text(), Vec::new()).order_by(order.into());
            first.filter(anchor.clone()).build()
        };
        let group = self
            .by
            .as_ref()
            .map(of_first_anchor)
            .transpose()
            .map_err(of)?;
        let arguments = vec![
            col(Column::Timestamp.name()),
            anchor.clone(),
            self.activity.condition(source)?,
        ];
        let cohort = Arc::new(AggregateUDF::from(CohortRetention::with(self.rule)))
            .call(arguments)
            .alias(COHORT);
        let filters = filter::all_of("filters", &self.filters, source)?;
        let known = self.actor.clone().is_not_null();
        let names = any_name([&self.anchor, &self.activity]);
        let conditions = self
            .times(anchor)
            .into_iter()
            .chain(filters)
            .fold(names, Expr::and)
            .and(known);
        let aggregates = std::iter::once(cohort)
            .chain(group.map(|group| group.alias(GROUP)))
            .chain(source.tallies())
            .collect();
        let events = source.events.clone().filter(conditions).map_err(of)?;
        events
            .aggregate(vec![self.actor.clone().alias("_actor")], aggregates)
            .map_err(of)
    }

    fn take(&self, cohorts: &mut Cohorts, rows: &RecordBatch) -> Result<(), QueryError> {
        let missing = || QueryError::Internal("the cohorts are missing".to_owned());
        let found = rows.column_by_name(COHORT).ok_or_else(missing)?.as_struct();
        let (starts, firsts) = (found.column(0), found.column(1));
        let starts = starts.as_primitive::<TimestampMicrosecondType>();
        let firsts = firsts.as_primitive::<TimestampMicrosecondType>();
        let active = found.column(2).as_list::<i32>();
        let groups = rows.column_by_name(GROUP);
        let groups = groups.map(|groups| groups.as_string::<i32>());
        let from_us = self.range.from_us.unwrap_or(i64::MIN);
        let is_new = |row: &usize| found.is_valid(*row) && firsts.value(*row) >= from_us;
        for row in (0..rows.num_rows()).filter(is_new) {
            let group = groups.filter(|groups| groups.is_valid(row));
            let text = group.map_or("", |groups| groups.value(row));
            let key = (group.is_none(), text.to_owned(), starts.value(row));
            let empty = || Counts {
                actors: 0,
                newest_us: i64::MIN,
                active: vec![0; self.rule.periods],
            };
            let counts = cohorts.counts.entry(key).or_insert_with(empty);
            if counts.actors == 0 {
                cohorts.text_bytes += text.len();
            }
            counts.actors += 1;
            counts.newest_us = counts.newest_us.max(firsts.value(row));
            let periods = active.value(row);
            periods
                .as_boolean()
                .values()
                .set_indices()
                .for_each(|period| counts.active[period] += 1);
        }
        if cohorts.counts.len() * self.rule.periods <= POINTS_MAX {
            return Ok(());
        }
        Err(QueryError::invalid(
            if self.by.is_some() { "by" } else { "periods" },
            format!("more than {POINTS_MAX} values in the result: choose a shorter time"),
        ))
    }

    fn bytes(&self, cohorts: &Cohorts) -> usize {
        cohorts.counts.len() * (size_of::<Counts>() + 128 + self.rule.periods * size_of::<u64>())
            + cohorts.text_bytes
    }
}
