//! `cohort_retention('week 8', timestamp, is_anchor, is_activity)`: the cohort that the rows of a group belong to, and in
//! which periods after it there was activity.
//!
//! Words: day, week or month; how many periods; `rolling` to measure from the group's own first anchor.

mod groups;

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef, Fields};
use datafusion::common::{Result, exec_err, plan_err};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::format_state_name;
use datafusion::logical_expr::{
    Accumulator, AggregateUDFImpl, GroupsAccumulator, Signature, Volatility,
};

use super::calendar::{Calendar, Grain};
use super::constants;
use super::single::Single;
use super::time_bucket::time_type;
use super::zone::Zone;
use groups::CohortGroups;

/// The definition of cohorts and their periods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CohortRule {
    /// Days, weeks or months.
    pub calendar: Calendar,
    /// Periods that are looked at, the cohort's own included.
    pub periods: usize,
    /// From each actor's own anchor, not by the calendar.
    pub is_rolling: bool,
}

impl CohortRule {
    /// Most periods.
    pub const PERIODS_MAX: usize = 366;
    /// Words for the granularity.
    pub const GRAINS: &'static str = "day, week, month";

    /// The granularities that cohorts have.
    pub fn grain(label: &str) -> Option<Grain> {
        Grain::from_name(label)
            .filter(|grain| matches!(grain, Grain::Day | Grain::Week | Grain::Month))
    }

    /// The period of an actor that contains an activity: its time if they are rolling, and else the
    /// number of its calendar period. `anchor` is the same of the first anchor.
    #[must_use]
    pub fn period(&self, anchor: i64, activity: i64) -> Option<usize> {
        let period = match self.is_rolling {
            true => (activity - anchor).div_euclid(self.calendar.grain.rolling_us()),
            false => activity - anchor,
        };
        usize::try_from(period)
            .ok()
            .filter(|period| *period < self.periods)
    }

    /// A time as [`Self::period`] takes it.
    #[must_use]
    pub fn moment(&self, at_us: i64) -> i64 {
        match self.is_rolling {
            true => at_us,
            false => self.calendar.index(at_us),
        }
    }
}

const NAME: &str = "cohort_retention";

#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct CohortRetention(Signature);

impl CohortRetention {
    pub(super) fn new() -> Self {
        Self(Signature::user_defined(Volatility::Immutable))
    }
}

fn groups(args: &AccumulatorArgs<'_>) -> Result<CohortGroups> {
    Ok(CohortGroups::new(rule(&constants::first(NAME, args)?)?))
}

fn rule(constants: &str) -> Result<CohortRule> {
    let constants: Vec<&str> = constants.split_whitespace().collect();
    let ([grain, periods] | [grain, periods, "rolling"]) = constants[..] else {
        return exec_err!(
            "cohort_retention: the first argument is like 'week 8' or 'week 8 rolling'"
        );
    };
    let periods = periods
        .parse::<usize>()
        .ok()
        .filter(|periods| (1..=CohortRule::PERIODS_MAX).contains(periods));
    match (CohortRule::grain(grain), periods) {
        (Some(grain), Some(periods)) => Ok(CohortRule {
            calendar: Calendar {
                grain,
                zone: Zone::UTC,
            },
            periods,
            is_rolling: constants.len() == 3,
        }),
        _ => exec_err!(
            "cohort_retention: the first argument is {} and 1 to {} periods, like 'week 8'",
            CohortRule::GRAINS,
            CohortRule::PERIODS_MAX
        ),
    }
}

/// Beginning of the cohort's period, the first anchor, and whether there was activity in each period.
pub(super) fn fields() -> Fields {
    let active = Field::new_list(
        "active",
        Field::new_list_field(DataType::Boolean, true),
        true,
    );
    Fields::from(vec![
        Field::new("cohort", time_type(), true),
        Field::new("first", time_type(), true),
        active,
    ])
}

impl AggregateUDFImpl for CohortRetention {
    fn name(&self) -> &'static str {
        NAME
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn coerce_types(&self, given: &[DataType]) -> Result<Vec<DataType>> {
        let types = vec![
            DataType::Utf8,
            time_type(),
            DataType::Boolean,
            DataType::Boolean,
        ];
        if given.len() == types.len() {
            return Ok(types);
        }
        plan_err!(
            "{}: takes 'week 8', timestamp, anchor and activity, not {} arguments",
            self.name(),
            given.len()
        )
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Struct(fields()))
    }

    fn accumulator(&self, args: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(Single(groups(&args)?)))
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        let named = |name| format_state_name(args.name, name);
        let activity = Field::new_list(
            named("activity"),
            Field::new_list_field(DataType::Int64, true),
            true,
        );
        Ok(vec![
            Arc::new(Field::new(named("first"), DataType::Int64, true)),
            Arc::new(activity),
        ])
    }

    fn groups_accumulator_supported(&self, _: AccumulatorArgs<'_>) -> bool {
        true
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs<'_>,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        Ok(Box::new(groups(&args)?))
    }
}
