//! SQL as PostgreSQL's clients write it: its catalogs, types, parameters, time zones and names.
//!
//! A statement is parsed and limited like any other. Its syntax tree is then translated, and its
//! plan adjusted to the session. Statements of other protocols never come here.

mod array_literal;
mod catalog;
mod epoch;
mod expressions;
mod local_times;
mod names;
mod parameters;
mod relations;
mod time_zone;
mod to_char;
mod tree;
mod types;
mod variables;

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::execution::{FunctionRegistry as _, SessionState};
use datafusion::logical_expr::LogicalPlan;
use datafusion::sql::parser::Statement as Parsed;
use datafusion_pg_catalog::pg_catalog::{format_type, quote_ident_udf};
use watershed_schema::arrow::UTC;

use crate::QueryError;
use crate::session::rewrite_expressions;

pub use parameters::Parameter;
pub use time_zone::TimeZone;
pub use types::{element_oid, type_oid};
pub use variables::Variables;

/// The session of one statement.
#[derive(Clone, Debug)]
pub struct Session {
    /// The state of the connection.
    pub variables: Variables,
    /// Values for `$1`, `$2`, …; `None` to find out their types.
    pub parameters: Option<Vec<Parameter>>,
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
        if let Parsed::Statement(statement) = parsed {
            names::assign(statement);
        }
        while let Parsed::Explain(explain) = parsed {
            parsed = &mut explain.statement;
        }
        let Parsed::Statement(statement) = parsed else {
            return Ok(());
        };
        if let Some(values) = &self.parameters {
            parameters::insert(statement, values)?;
        }
        relations::translate(statement, &self.variables, state)
    }

    /// Adds PostgreSQL's functions, and those of the `tables` that belong to its catalogs.
    pub(crate) async fn equip(&self, state: &mut SessionState, tables: &[&str]) -> Result<()> {
        // Without a zone, `now()` and `::timestamptz` would have the type `timestamp`.
        state.config_mut().options_mut().execution.time_zone = Some(UTC.to_owned());
        let zoned = ["now", "to_timestamp"].into_iter().filter_map(|name| {
            let function = state.scalar_functions().get(name)?;
            function.inner().with_updated_config(state.config_options())
        });
        let zone = self.variables.zone;
        let mut functions: Vec<_> = zoned.collect();
        functions.extend([
            local_times::at_time_zone(zone),
            to_char::function(zone),
            format_type::create_format_type_udf(),
            quote_ident_udf::create_quote_ident_udf(),
            quote_ident_udf::create_parse_ident_udf(),
        ]);
        for function in functions {
            state.register_udf(Arc::new(function))?;
        }
        catalog::register(state, tables, &self.variables).await
    }

    /// Makes the changes that depend on types.
    pub(crate) fn adjust(&self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let zone = self.variables.zone;
        let plan = plan.transform_up_with_subqueries(|node| {
            let is_limit = matches!(node, LogicalPlan::Limit(_));
            let node = rewrite_expressions(node, &mut |expr, schema| {
                parameters::infer(expr, schema, is_limit);
                local_times::complete_seconds(expr, schema);
                local_times::apply(expr, schema, zone);
                epoch::add_bounds(expr, schema);
                Ok(())
            })?;
            Ok(Transformed::yes(node))
        })?;
        Ok(plan.data)
    }
}
