//! Finds the computed columns that a statement cannot do without.
//!
//! **Invariant:** a name becomes a column only if the planner finds nothing else for it. A statement
//! that works therefore keeps its meaning when a release adds a column.

use std::sync::Arc;

use arrow::datatypes::{Field, Schema};
use datafusion::catalog::TableProvider;
use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::common::{Column, DataFusionError, Result, SchemaError};
use datafusion::datasource::empty::EmptyTable;
use datafusion::logical_expr::{Expr, LogicalPlan};
use watershed_schema::COMPUTED;
use watershed_schema::arrow::data_type;

use super::NAMES;

/// The columns that one attempt to plan a statement lacked.
#[derive(Debug, PartialEq)]
pub(crate) enum Missed {
    Nothing,
    /// The computed columns among the names that the planner did not find.
    Names(Vec<&'static str>),
    /// It failed without naming a column.
    Unknown,
}

impl Missed {
    /// `present` are the computed columns that the attempt had.
    pub(crate) fn by(planned: &Result<LogicalPlan>, present: &[&str]) -> Self {
        let mut names = Vec::new();
        // In a path such as `e.person.plan`, any part may be the column.
        let mut add = |column: &Column| {
            let parts = column.relation.iter().flat_map(|table| table.to_vec());
            let mut parts = parts.chain([column.name.clone()]);
            let is_absent = |name: &&str| !present.contains(name);
            let known = |part: String| NAMES.iter().copied().find(|name| *name == part);
            let name = parts.find_map(|part| known(part).filter(is_absent));
            let new = name.filter(|name| !names.contains(name));
            names.extend(new);
        };
        match planned {
            Ok(plan) => unresolved(plan, &mut add),
            Err(errors) if errors.iter().all(|error| not_found(error).is_none()) => {
                return Self::Unknown;
            }
            Err(errors) => errors.iter().filter_map(not_found).for_each(add),
        }
        match planned.is_ok() && names.is_empty() {
            true => Self::Nothing,
            false => Self::Names(names),
        }
    }
}

fn not_found(error: &DataFusionError) -> Option<&Column> {
    match error.find_root() {
        DataFusionError::SchemaError(cause, _)
            if let SchemaError::FieldNotFound { field, .. } = &**cause =>
        {
            Some(field)
        }
        _ => None,
    }
}

/// The names that the planner has left unresolved, and those that a subquery selects from the
/// enclosing query.
fn unresolved(plan: &LogicalPlan, add: &mut dyn FnMut(&Column)) {
    let visited = plan.apply_with_subqueries(|node| {
        let has =
            |column: &Column| (node.inputs().iter()).any(|input| input.schema().has_column(column));
        let is_condition = matches!(node, LogicalPlan::Filter(_) | LogicalPlan::Join(_));
        let mut visit = |expr: &Expr| {
            match expr {
                Expr::OuterReferenceColumn(_, column) if !is_condition => {
                    add(&Column::new_unqualified(column.name()));
                }
                Expr::Column(column) if is_computed(column) && !has(column) => add(column),
                _ => {}
            }
            Ok(TreeNodeRecursion::Continue)
        };
        node.apply_expressions(|expr| expr.apply(&mut visit))
    });
    drop(visited);
}

fn is_computed(column: &Column) -> bool {
    let table = column.relation.as_ref();
    NAMES.contains(&column.name()) || table.is_some_and(|table| NAMES.contains(&table.table()))
}

/// A table without rows that has the stored columns and these, for an attempt to plan.
pub(crate) fn outline(stored: &Schema, names: &[&str]) -> Arc<dyn TableProvider> {
    let computed = COMPUTED
        .iter()
        .filter(|column| names.contains(&column.name));
    let computed = computed.map(|column| Field::new(column.name, data_type(column.kind), true));
    let all = stored
        .fields()
        .iter()
        .cloned()
        .chain(computed.map(Arc::new));
    Arc::new(EmptyTable::new(Arc::new(Schema::new(Vec::from_iter(all)))))
}
