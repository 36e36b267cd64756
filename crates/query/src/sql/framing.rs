//! Limits a planned statement to a [`Frame`], and binds its named parameters.

use std::collections::HashMap;
use std::sync::Arc;

use chrono::DateTime;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::logical_expr::{Filter, LogicalPlan};
use datafusion::prelude::{DataFrame, col, lit};
use watershed_schema::Column;
use watershed_schema::arrow::UTC;

use super::request::PERSONS;
use crate::Frame;
use crate::scan::events::Events;

/// Each use of a variable is a copy of its value.
const USES_MAX: usize = 1_000;

pub(super) fn apply(planned: DataFrame, frame: &Frame) -> Result<DataFrame> {
    let (mut state, plan) = planned.into_parts();
    state.execution_props_mut().query_execution_start_time =
        DateTime::from_timestamp_micros(frame.to_us);
    let time = |us| ScalarValue::TimestampMicrosecond(Some(us), Some(UTC.into()));
    let text = |value: &String| ScalarValue::Utf8(Some(value.clone()).filter(|v| !v.is_empty()));
    let step = ScalarValue::new_interval_mdn(0, 0, frame.step_ms.saturating_mul(1_000_000));
    let mut values = HashMap::from([
        ("from".to_owned(), time(frame.from_us)),
        ("to".to_owned(), time(frame.to_us)),
        ("step".to_owned(), step),
    ]);
    values.extend((frame.variables.iter()).map(|(name, value)| (name.clone(), text(value))));
    let names = plan.get_parameter_names()?;
    let is_unknown = |name: &&String| !values.contains_key(name.trim_start_matches('$'));
    if let Some(name) = names.iter().filter(is_unknown).min() {
        return plan_err!("{name} is not $from, $to, $step or a variable");
    }
    let mut uses = 0;
    super::params::for_each_use(&plan, |_| uses += 1)?;
    if uses > USES_MAX {
        return plan_err!("parameters are used {uses} times, limit {USES_MAX}");
    }
    let timestamp = || col(Column::Timestamp.name());
    let mut condition =
        (timestamp().gt(lit(time(frame.from_us)))).and(timestamp().lt_eq(lit(time(frame.to_us))));
    if let Some(name) = frame.hidden_name {
        condition = condition.and(col(Column::EventName.name()).not_eq(lit(name)));
    }
    let limited = plan.transform_down_with_subqueries(|node| {
        let node = match &node {
            // The traits of a person may be older than the range.
            LogicalPlan::SubqueryAlias(alias) if alias.alias.table() == PERSONS => node,
            LogicalPlan::TableScan(scan) if Events::of(scan).is_some() => {
                LogicalPlan::Filter(Filter::try_new(condition.clone(), Arc::new(node))?)
            }
            _ => return Ok(Transformed::no(node)),
        };
        Ok(Transformed::new(node, true, TreeNodeRecursion::Jump))
    })?;
    DataFrame::new(state, limited.data).with_param_values(values)
}
