//! Corrections of defects in DataFusion and its parser, one in each file.
//!
//! The tests of a file show the defect in plain DataFusion. When they fail after an upgrade, delete
//! the file: the cases in `tests/sql` keep checking the results.

pub(crate) mod aggregate_filters;
pub(crate) mod aggregate_orders;
pub(crate) mod aggregate_schema;
pub(crate) mod aggregate_statistics;
pub(crate) mod arithmetic;
pub(crate) mod case_branches;
pub(crate) mod coarse_bins;
pub(crate) mod coarser_times;
pub(crate) mod computed_orders;
pub(crate) mod constant_keys;
pub(crate) mod correlated;
pub(crate) mod correlated_keys;
pub(crate) mod distant_frames;
pub(crate) mod distant_years;
pub(crate) mod distinct_from;
pub(crate) mod distinct_limits;
pub(crate) mod empty_subqueries;
pub(crate) mod equal_projections;
pub(crate) mod filtered_arguments;
pub(crate) mod fractions;
pub(crate) mod hidden_values;
pub(crate) mod ignored_arguments;
pub(crate) mod in_elements;
pub(crate) mod in_lists;
pub(crate) mod in_subqueries;
pub(crate) mod join_filters;
pub(crate) mod lossy_casts;
pub(crate) mod map_keys;
pub(crate) mod mirrored_equalities;
pub(crate) mod multisets;
pub(crate) mod named_windows;
pub(crate) mod nested_orders;
pub(crate) mod null_choices;
pub(crate) mod offsets;
pub(crate) mod order_by_position;
mod outer_names;
pub(crate) mod padded_constants;
pub(crate) mod recursive_fields;
pub(crate) mod regexes;
pub(crate) mod set_comparisons;
pub(crate) mod similar_to;
pub(crate) mod struct_fields;
pub(crate) mod top_groups;
pub(crate) mod unique_keys;
pub(crate) mod using_columns;
pub(crate) mod volatile;
mod wildcards;
pub(crate) mod window_limits;

use datafusion::common::Result;
use datafusion::execution::SessionState;
use datafusion::logical_expr::LogicalPlan;
use datafusion::sql::parser::Statement;

pub(crate) use watershed_execution::upstream::{aggregate_shortcuts, window_frames};

/// The plan of a statement, with the corrections that need both its text and its plan.
pub(crate) async fn plan(state: &SessionState, mut statement: Statement) -> Result<LogicalPlan> {
    let names = outer_names::BareNames::of(&mut statement);
    let mut plan = wildcards::plan(state, statement.clone()).await?;
    if let Some(state) = unique_keys::without_keys(state, &plan)? {
        plan = wildcards::plan(&state, statement).await?;
    }
    names.check(&plan)?;
    Ok(plan)
}

#[cfg(test)]
mod tests;
