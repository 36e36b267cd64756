//! `window_funnel('1h', timestamp, _shard, _seq, step1, step2, …)`: how many steps the rows of a group reach in order.
//!
//! The duration may be followed by a mode (`strict_order`, `strict_increase`) and by `step`, for a window from step to step.

pub mod attempt;
mod groups;

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{Result, exec_err, plan_err};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::format_state_name;
use datafusion::logical_expr::{
    Accumulator, AggregateUDFImpl, GroupsAccumulator, Signature, Volatility,
};

use super::single::Single;
use super::time_bucket::time_type;
use super::{constants, duration};
use attempt::{Mode, Rules, STEPS_MAX, Window};
use groups::FunnelGroups;

const NAME: &str = "window_funnel";
/// The arguments before the steps.
const FIRST_STEP: usize = 4;

#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct WindowFunnel(Signature);

impl WindowFunnel {
    pub(super) fn new() -> Self {
        Self(Signature::user_defined(Volatility::Immutable))
    }
}

fn groups(args: &AccumulatorArgs<'_>) -> Result<FunnelGroups> {
    let steps = args.exprs.len() - FIRST_STEP;
    Ok(FunnelGroups::new(rules(
        &constants::first(NAME, args)?,
        steps,
    )?))
}

fn rules(constants: &str, steps: usize) -> Result<Rules> {
    let constants: Vec<_> = constants.split_whitespace().collect();
    // The duration may have several words: `1 hour 30 min strict_order`.
    let with_duration = |count: usize| {
        Some((
            duration::parse(&constants[..count].join(" "))?,
            &constants[count..],
        ))
    };
    let Some((within_us, constants)) = (1..=constants.len().min(16)).rev().find_map(with_duration)
    else {
        return exec_err!(
            "window_funnel: the first argument is a duration, {}",
            duration::FORM
        );
    };
    let mut rules = Rules {
        steps,
        within_us,
        window: Window::First,
        mode: Mode::Ordered,
    };
    for label in constants {
        match (Mode::from_name(label), Window::from_name(label)) {
            (Some(mode), _) => rules.mode = mode,
            (None, Some(window)) => rules.window = window,
            (None, None) => {
                return exec_err!(
                    "window_funnel: {label:?} is neither a mode ({}) nor a window ({})",
                    Mode::NAMES,
                    Window::NAMES
                );
            }
        }
    }
    Ok(rules)
}

impl AggregateUDFImpl for WindowFunnel {
    fn name(&self) -> &'static str {
        NAME
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn coerce_types(&self, given: &[DataType]) -> Result<Vec<DataType>> {
        let mut types = vec![
            DataType::Utf8,
            time_type(),
            DataType::Int32,
            DataType::Int64,
        ];
        let steps = given.len().saturating_sub(types.len());
        if steps == 0 || steps > STEPS_MAX {
            return plan_err!(
                "{}: takes '1h', timestamp, _shard, _seq and 1 to {STEPS_MAX} steps, not {} arguments",
                self.name(),
                given.len()
            );
        }
        types.extend(vec![DataType::Boolean; steps]);
        Ok(types)
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Int64)
    }

    fn accumulator(&self, args: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(Single(groups(&args)?)))
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        let list = |name, kind| {
            Arc::new(Field::new_list(
                format_state_name(args.name, name),
                Field::new_list_field(kind, true),
                true,
            ))
        };
        Ok(vec![
            list("times", DataType::Int64),
            list("shards", DataType::Int32),
            list("seqs", DataType::Int64),
            list("steps", DataType::UInt32),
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
