//! Limits a planned statement to a [`Frame`], and binds its named parameters.

use std::collections::HashMap;
use std::sync::Arc;

use chrono::DateTime;
use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Expr, Filter, LogicalPlan};
use datafusion::prelude::{DataFrame, col, lit};
use watershed_schema::Column;
use watershed_schema::arrow::UTC;

use crate::Frame;
use crate::functions::seen;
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
    let mut condition = match frame.window() {
        Some(window) => {
            let columns = seen::COLUMNS.iter().map(|column| col(column.name()));
            seen::IS_SEEN.call(columns.chain(window.constants().map(lit)).collect())
        }
        None => (timestamp().gt(lit(time(frame.from_us))))
            .and(timestamp().lt_eq(lit(time(frame.to_us)))),
    };
    for name in frame.hidden_names {
        condition = condition.and(col(Column::EventName.name()).not_eq(lit(*name)));
    }
    let limited = plan.transform_down_with_subqueries(|node| {
        let node = match &node {
            LogicalPlan::TableScan(scan)
                if Events::of(scan).is_some_and(|it| !it.is_of_all_time) =>
            {
                LogicalPlan::Filter(Filter::try_new(condition.clone(), Arc::new(node))?)
            }
            _ => return Ok(Transformed::no(node)),
        };
        Ok(Transformed::new(node, true, TreeNodeRecursion::Jump))
    })?;
    let mut plan = limited.data;
    if frame.step_ms >= (frame.to_us - frame.from_us) / 1000 {
        plan = with_origin(plan, &lit(time(frame.from_us + 1)))?;
    }
    DataFrame::new(state, plan).with_param_values(values)
}

/// Lets the buckets of `date_bin($step, …)` begin here, so that a range of one step is one bucket.
fn with_origin(plan: LogicalPlan, origin: &Expr) -> Result<LogicalPlan> {
    let add = |expr| match expr {
        Expr::ScalarFunction(mut call)
            if call.name() == "date_bin"
                && matches!(&call.args[..], [Expr::Placeholder(step), _] if step.id == "$step") =>
        {
            call.args.push(origin.clone());
            Ok(Transformed::yes(Expr::ScalarFunction(call)))
        }
        other => Ok(Transformed::no(other)),
    };
    let changed = plan.transform_up_with_subqueries(|node| {
        let names = NamePreserver::new(&node);
        node.map_expressions(|expr| {
            let name = names.save(&expr);
            Ok(expr
                .transform_up(add)?
                .update_data(|expr| name.restore(expr)))
        })
    })?;
    Ok(changed.data)
}
