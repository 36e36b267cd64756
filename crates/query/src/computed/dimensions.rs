//! Conditions and values that follow from the texts of packs, and need no event.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::AsArray as _;
use arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::common::{DFSchema, DataFusionError, Result};
use datafusion::logical_expr::expr_rewriter::unnormalize_col;
use datafusion::logical_expr::{EmptyRelation, Expr, LogicalPlan, Projection};
use datafusion::optimizer::OptimizerRule as _;
use datafusion::optimizer::simplify_expressions::SimplifyExpressions;
use datafusion::prelude::{col, lit};
use futures::TryStreamExt as _;
use watershed_schema::Column;

use super::column;
use super::packings::{DIMENSIONS, IS_CRAWLER_NAME, Packings};
use super::reading::Compiled;
use super::row::{PRODUCT_TYPES, is_product_event};
use crate::functions::IS_CRAWLER;
use crate::runtime::Scope;
use crate::scan::predicates::Predicates;
use crate::session::Executable;

/// Whether an expression is a function of these columns.
pub(crate) fn names_only(expr: &Expr, columns: &[&str]) -> bool {
    let has_subquery = |part: &Expr| {
        Ok(matches!(
            part,
            Expr::ScalarSubquery(_) | Expr::InSubquery(_) | Expr::Exists(_)
        ))
    };
    !(expr.is_volatile() || expr.exists(has_subquery).unwrap_or(true))
        && (expr.column_refs().iter()).all(|one| columns.contains(&one.name()))
}

/// An expression in terms of the prepared packs, unless they lack one of its columns.
pub(crate) fn of_dimensions(expr: &Expr) -> Option<Expr> {
    let is_crawler = |part: &Expr| {
        matches!(part, Expr::ScalarFunction(call)
            if call.name() == IS_CRAWLER.name() && call.args == [column(Column::HttpUserAgent)])
    };
    let own = unnormalize_col(expr.clone()).transform_up(|part| {
        let name = part.try_as_col().map(|column| column.name());
        Ok(if name == Some("is_product_event") {
            Transformed::yes(is_product_event())
        } else if name == Some(IS_CRAWLER_NAME) || is_crawler(&part) {
            Transformed::yes(col(IS_CRAWLER_NAME).eq(lit("true")))
        } else {
            Transformed::no(part)
        })
    });
    Some(own.ok()?.data).filter(|own| names_only(own, &DIMENSIONS))
}

impl Packings {
    /// Compiles expressions over columns of text, with the semantics that they have in a scan.
    pub(crate) fn compiled(&self, columns: &[&str], values: Vec<Expr>) -> Result<Compiled> {
        let fields = columns
            .iter()
            .map(|name| Field::new(*name, DataType::Utf8, true));
        let schema = Arc::new(Schema::new(Vec::from_iter(fields)));
        let named = Arc::new(DFSchema::try_from(Arc::clone(&schema))?);
        let rows = LogicalPlan::EmptyRelation(EmptyRelation {
            produce_one_row: false,
            schema: Arc::clone(&named),
        });
        let values = (values.into_iter().zip(0..)).map(|(one, at)| one.alias(format!("_{at}")));
        let plan = LogicalPlan::Projection(Projection::try_new(values.collect(), Arc::new(rows))?);
        let state = self.session.state();
        let plan = (state.analyzer()).execute_and_check(plan, state.config_options(), |_, _| {})?;
        let plan =
            Scope::current().while_folding(|| SimplifyExpressions::new().rewrite(plan, &state))?;
        let values = plan.data.expressions().into_iter();
        let values = values.map(|one| state.create_physical_expr(one, &named));
        Ok(Compiled {
            schema,
            values: values.collect::<Result<_>>()?,
        })
    }

    /// Those of these names that only product events have. None if a scan costs as little.
    pub(crate) async fn absent_from_others<'a>(
        &self,
        mut names: BTreeSet<&'a str>,
        range: Option<Expr>,
    ) -> Result<BTreeSet<&'a str>> {
        let mut predicates = Predicates::of(range.as_slice());
        predicates.other_types = PRODUCT_TYPES.map(|kind| kind.as_str().to_owned()).into();
        let selected = self.events.select(&predicates).await;
        let files = selected
            .map_err(|error| DataFusionError::External(Box::new(error)))?
            .take_files();
        if !files.iter().any(|(_, file)| file.is_settled()) {
            return Ok(BTreeSet::new());
        }
        let plan = Executable::of(self.other_names(range)?).await?;
        let mut rows = self.engine.execute(&self.events.tenant, plan).await?;
        while let Some(batch) = rows.try_next().await? {
            for name in batch.column(0).as_string::<i32>().iter().flatten() {
                names.remove(name);
            }
        }
        Ok(names)
    }
}
