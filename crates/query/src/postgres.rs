//! SQL as PostgreSQL's clients write it: its catalogs, types, parameters, time zones and names.
//!
//! A statement is parsed and limited like any other. Its syntax tree is then translated and marked,
//! each expression is typed while DataFusion plans it, and the plan is adjusted. Statements of other
//! protocols never come here.

mod catalog;
mod expressions;
mod keys;
mod marks;
mod names;
mod parameters;
mod relations;
mod shortcuts;
mod snapshot;
mod typing;
mod unions;
mod variables;

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::execution::{FunctionRegistry as _, SessionState};
use datafusion::logical_expr::LogicalPlan;
use datafusion::sql::parser::Statement as Parsed;
use watershed_schema::arrow::UTC;

use crate::QueryError;
use crate::limits::expansion;
use crate::session::rewrite_expressions;

pub use parameters::Parameter;
pub use snapshot::Snapshot;
pub use variables::{Assignment, Variables};

/// The session of one statement.
#[derive(Clone, Debug)]
pub struct Session {
    /// The state of the connection.
    pub variables: Variables,
    /// Values for `$1`, `$2`, …; `None` to find out their types.
    pub parameters: Option<Vec<Parameter>>,
    /// Set in a transaction that keeps its snapshot.
    pub snapshot: Option<Snapshot>,
}

impl Session {
    /// The texts of the parameters, which take memory like a part of the statement.
    pub(crate) fn texts(&self) -> impl Iterator<Item = &str> {
        let parameters = self.parameters.iter().flatten();
        parameters.filter_map(|parameter| parameter.text.as_deref())
    }

    /// Rewrites a statement so that DataFusion reads it as PostgreSQL does.
    pub(crate) fn translate(
        &self,
        mut parsed: &mut Parsed,
        state: &SessionState,
    ) -> Result<(), QueryError> {
        let is_result = matches!(parsed, Parsed::Statement(_));
        while let Parsed::Explain(explain) = parsed {
            parsed = &mut explain.statement;
        }
        let Parsed::Statement(statement) = parsed else {
            return Ok(());
        };
        names::assign(statement, is_result);
        if let Some(values) = &self.parameters {
            parameters::insert(statement, values)?;
        }
        relations::translate(statement, &self.variables, state)?;
        marks::insert(statement)
    }

    /// Adds PostgreSQL's functions, and those of the `tables` that belong to its catalogs.
    pub(crate) async fn equip(&self, state: &mut SessionState, tables: &[&str]) -> Result<()> {
        // Without a zone, `now()` and `::timestamptz` would have the type `timestamp`.
        state.config_mut().options_mut().execution.time_zone = Some(UTC.to_owned());
        let zoned = ["now", "to_timestamp"].into_iter().filter_map(|name| {
            let function = state.scalar_functions().get(name)?;
            function.inner().with_updated_config(state.config_options())
        });
        let mut functions: Vec<_> = zoned.collect();
        functions.push(typing::Arguments::default().into());
        functions.extend(catalog::functions::all());
        for function in functions {
            state.register_udf(Arc::new(function))?;
        }
        catalog::register(state, tables, &self.variables).await?;
        state
            .config_mut()
            .options_mut()
            .sql_parser
            .parse_float_as_decimal = true;
        let planner = Arc::new(typing::Planner::new(self.variables.zone));
        state.register_expr_planner(Arc::clone(&planner) as _)?;
        state.register_relation_planner(Arc::new(unions::InRelations {
            planner,
            is_delegating: false.into(),
        }))
    }

    /// Makes the changes that need the whole plan.
    pub(crate) fn adjust(&self, plan: LogicalPlan) -> Result<LogicalPlan> {
        expansion::expanded_nodes(&plan)?;
        let zone = self.variables.zone;
        let planner = typing::Planner::new(zone);
        let plan = unions::unify(&planner, plan)?.transform_up_with_subqueries(|node| {
            let is_limit = matches!(node, LogicalPlan::Limit(_));
            let mut node = rewrite_expressions(node, &mut |expr, schema| {
                if is_limit {
                    parameters::infer_count(expr);
                }
                shortcuts::apply(planner.at(schema), expr, zone)
            })?;
            if let LogicalPlan::Filter(filter) = &mut node {
                shortcuts::add_paths(&mut filter.predicate);
            }
            if let Some(snapshot) = &self.snapshot {
                node = snapshot.apply(node)?;
            }
            keys::apply(&planner, node).map(Transformed::yes)
        })?;
        Ok(plan.data)
    }
}
