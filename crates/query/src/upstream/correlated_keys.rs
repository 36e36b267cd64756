//! Makes columns of the values that a correlated subquery equates with the outer row.
//!
//! DataFusion groups by the columns in such a value instead, so `i.time::DATE = o.day` has a group
//! for each time (apache/datafusion#25838). It also loses a key below an alias (#26551).

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema, Result};
use datafusion::logical_expr::type_coercion::binary::comparison_coercion;
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{
    Distinct, Expr, ExprSchemable as _, Filter, LogicalPlan, Operator, Projection, binary_expr,
    cast,
};

use crate::functions::Internal;
use crate::plans::without_alias;

const PREFIX: &str = "__correlated_key_";

/// The inner side, the operator and the outer side of an equality with the outer row.
pub(super) fn equality(term: &Expr) -> Option<(&Expr, Operator, &Expr)> {
    let Expr::BinaryExpr(binary) = term else {
        return None;
    };
    let (inner, outer) = match binary.left.contains_outer() {
        true => (&*binary.right, &*binary.left),
        false => (&*binary.left, &*binary.right),
    };
    let is_equality = matches!(binary.op, Operator::Eq | Operator::IsNotDistinctFrom);
    let is_inner = inner.any_column_refs() && !inner.contains_outer();
    let is_outer = outer.contains_outer() && !outer.any_column_refs();
    (is_equality && is_inner && is_outer).then_some((inner, binary.op, outer))
}

/// Whether it is one of these columns. A double in it has only one zero and one NaN.
pub(crate) fn is_key(expr: &Expr) -> bool {
    matches!(expr, Expr::Column(column) if column.name.starts_with(PREFIX))
}

pub(super) fn correct(subquery: &LogicalPlan) -> Result<LogicalPlan> {
    let has_above_reference = |is_wanted: fn(&LogicalPlan) -> bool| {
        subquery.exists(|node| Ok(is_wanted(node) && !node.all_out_ref_exprs().is_empty()))
    };
    let has_alias = has_above_reference(|node| matches!(node, LogicalPlan::SubqueryAlias(_)))?;
    let has_groups = has_above_reference(|node| {
        matches!(node, LogicalPlan::Aggregate(_) | LogicalPlan::Distinct(_))
    })?;
    if !(has_alias || has_groups)
        || has_above_reference(|node| matches!(node, LogicalPlan::Union(_)))?
    {
        return Ok(subquery.clone());
    }
    let mut count = 0;
    // The references of a `LATERAL` subquery are to its own join.
    let skip_lateral = |node: LogicalPlan| {
        Ok(match node {
            LogicalPlan::Subquery(_) => Transformed::new(node, false, TreeNodeRecursion::Jump),
            _ => Transformed::no(node),
        })
    };
    let plan = subquery
        .clone()
        .transform_down_up(skip_lateral, |mut node| {
            match &mut node {
                LogicalPlan::Filter(filter) => add_keys(filter, has_alias, &mut count)?,
                LogicalPlan::Projection(rows) => pass_keys(&rows.input, &mut rows.expr),
                // DataFusion adds them to an aggregate that has a row for no input.
                LogicalPlan::Aggregate(groups)
                    if !matches!(groups.group_expr[..], [] | [Expr::GroupingSet(_)]) =>
                {
                    pass_keys(&groups.input, &mut groups.group_expr);
                }
                _ => {}
            }
            match count {
                0 => Ok(Transformed::no(node)),
                _ => node.recompute_schema().map(Transformed::yes),
            }
        })?;
    let plan = plan.data;
    if plan.schema().fields().len() == subquery.schema().fields().len() {
        return Ok(plan);
    }
    let columns = subquery.schema().iter().map(Expr::from).collect();
    Projection::try_new(columns, Arc::new(plan)).map(LogicalPlan::Projection)
}

/// Computes the keys below the filter. `is_for_all` includes those that are a column already.
fn add_keys(filter: &mut Filter, is_for_all: bool, count: &mut usize) -> Result<()> {
    let (schema, mut keys, mut terms) = (filter.input.schema(), Vec::new(), Vec::new());
    for term in split_conjunction(&filter.predicate) {
        if let Some((inner, operator, outer)) = equality(term)
            && !is_key(inner)
            && let key = as_compared(inner, outer, schema)?
            && (is_for_all || !matches!(key, Expr::Column(_)))
        {
            *count += 1;
            let name = format!("{PREFIX}{count}");
            let column = Expr::Column(Column::new_unqualified(&name));
            terms.push(binary_expr(column, operator, outer.clone()));
            keys.push(key.alias(name));
        } else {
            terms.push(term.clone());
        }
    }
    if !keys.is_empty() {
        let columns = schema.iter().map(Expr::from).chain(keys).collect();
        let rows = Projection::try_new(columns, Arc::clone(&filter.input))?;
        filter.input = Arc::new(LogicalPlan::Projection(rows));
        filter.predicate = conjunction(terms).unwrap_or_default();
    }
    Ok(())
}

/// The inner value in a form that has one value for all that are equal to an outer one.
fn as_compared(inner: &Expr, outer: &Expr, schema: &DFSchema) -> Result<Expr> {
    let kind = inner.get_type(schema)?;
    Ok(match comparison_coercion(&kind, &outer.get_type(schema)?) {
        Some(DataType::Float64) => Internal::Canonical.of(cast(inner.clone(), DataType::Float64)),
        Some(common) if kind.is_string() && !common.is_string() => cast(inner.clone(), common),
        _ => inner.clone(),
    })
}

fn pass_keys(input: &LogicalPlan, outputs: &mut Vec<Expr>) {
    for key in input.schema().iter().map(Expr::from).filter(is_key) {
        if !outputs.contains(&key) {
            outputs.push(key);
        }
    }
}

/// Whether a `DISTINCT` lacks a column that is compared with the outer row in another way.
/// DataFusion adds that column, which repeats the rows.
pub(super) fn repeats_distinct_rows(subquery: &LogicalPlan) -> Result<bool> {
    subquery.exists(|node| {
        let (values, input) = match node {
            LogicalPlan::Distinct(Distinct::All(rows)) => (rows.expressions(), rows),
            LogicalPlan::Aggregate(groups) => (groups.group_expr.clone(), &groups.input),
            _ => return Ok(false),
        };
        let is_kept = |column: &Column| {
            (values.iter()).any(|value| without_alias(value).try_as_col() == Some(column))
        };
        let is_wrong = |term: &Expr| {
            term.contains_outer()
                && equality(term).is_none()
                && !term.column_refs().into_iter().all(is_kept)
        };
        input.exists(|node| {
            Ok(matches!(node, LogicalPlan::Filter(filter)
                if split_conjunction(&filter.predicate).into_iter().any(is_wrong)))
        })
    })
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::{expect_error, expect_refusal, expect_wrong_rows};

    #[tokio::test]
    async fn cast_splits_the_total() {
        let sql = "SELECT (SELECT count(*) FROM t i WHERE i.id::BOOLEAN = (o.id > 0)) \
                   FROM t o WHERE id = 1";
        expect_wrong_rows(sql, "4").await;
    }

    #[tokio::test]
    async fn alias_hides_the_key() {
        let sql = "SELECT id FROM t o WHERE n IN (SELECT c.id + 1 FROM \
                   (SELECT id FROM t i WHERE i.name = o.name) c)";
        expect_error(sql, "c.name", "2").await;
    }

    #[tokio::test]
    async fn distinct_rows_are_repeated() {
        let sql = "SELECT l.name FROM t o, LATERAL (SELECT DISTINCT name FROM t i WHERE i.id > o.id) l \
                   WHERE o.id = 1";
        expect_refusal(sql, "NULL b").await;
    }
}
