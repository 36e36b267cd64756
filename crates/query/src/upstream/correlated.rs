//! Corrects or refuses the correlated subqueries that DataFusion turns into a wrong join.
//!
//! It moves a condition on the outer row to the top of the subquery, whatever is above it. That
//! changes the result of a window, a limit, an outer join, and an aggregate that has a row for no
//! input (apache/datafusion#24960, #25283, #25519, #25838). Only a scalar subquery of a bare
//! aggregate gets that row back, so the others are made of such subqueries.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::common::{DFSchema, ExprSchema as _, JoinType, Result, ScalarValue, plan_err};
use datafusion::functions_aggregate::expr_fn::count;
use datafusion::logical_expr::expr::SetQuantifier;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{
    Distinct, Expr, GroupingSet, Limit, LogicalPlan, LogicalPlanBuilder, Operator, Subquery,
    binary_expr, lit, scalar_subquery, when,
};

use super::correlated_keys;
use crate::functions::Internal;
use crate::limits::expansion;
use crate::plans::without_alias;

/// Each scalar subquery is a copy of the aggregate's input.
const COPIES_MAX: usize = 8;

/// The dependence of an operator's rows on the outer row.
enum Rows {
    Unrelated,
    /// A selection of rows. It has the keys, if those with equal keys are selected together.
    Selected(Option<Vec<Expr>>),
    /// Such a selection after `LIMIT` or `OFFSET`.
    Limited,
    /// Groups of a selection, and one row for their total.
    WithTotal,
    /// At most the one row of an aggregate without `GROUP BY`.
    Total(Total),
}

/// Its expressions refer to the columns of `aggregate`.
struct Total {
    aggregate: Arc<LogicalPlan>,
    values: Vec<Expr>,
    conditions: Vec<Expr>,
}

/// Corrects a subquery in an expression. Returns whether the expression was replaced.
pub(crate) fn correct(expr: &mut Expr, schema: &DFSchema) -> Result<bool> {
    let subquery = match expr {
        Expr::Exists(test) => &mut test.subquery,
        Expr::InSubquery(test) => &mut test.subquery,
        Expr::SetComparison(test) => &mut test.subquery,
        Expr::ScalarSubquery(subquery) => subquery,
        _ => return Ok(false),
    };
    if subquery.outer_ref_columns.is_empty() {
        return Ok(false);
    }
    let rows = prepare(subquery)?;
    let total = match (rows, &*expr) {
        (Rows::Total(total), _) => total,
        (Rows::WithTotal, Expr::Exists(test)) => {
            *expr = lit(!test.negated);
            return Ok(true);
        }
        (Rows::WithTotal, _) => return refuse("ROLLUP, CUBE or GROUPING SETS"),
        (Rows::Limited, Expr::Exists(test)) => {
            match count_beyond_offset(&test.subquery.subquery)? {
                Some(total) => total,
                None => return Ok(false),
            }
        }
        _ => return Ok(false),
    };
    *expr = total.in_place_of(std::mem::take(expr), schema)?;
    Ok(true)
}

/// Corrects the subquery of a `LATERAL` join.
pub(crate) fn correct_lateral(node: &mut LogicalPlan) -> Result<()> {
    let LogicalPlan::Join(join) = node else {
        return Ok(());
    };
    let right = match &*join.right {
        LogicalPlan::SubqueryAlias(alias) => &alias.input,
        _ => &join.right,
    };
    if !matches!(**right, LogicalPlan::Subquery(_)) {
        return Ok(());
    }
    let right = match Arc::make_mut(&mut join.right) {
        LogicalPlan::SubqueryAlias(alias) => Arc::make_mut(&mut alias.input),
        other => other,
    };
    let LogicalPlan::Subquery(subquery) = right else {
        return Ok(());
    };
    match prepare(subquery)? {
        Rows::WithTotal => refuse("ROLLUP, CUBE or GROUPING SETS"),
        Rows::Total(total) if !total.conditions.is_empty() => {
            refuse("LATERAL and a condition on an aggregate without GROUP BY")
        }
        _ if correlated_keys::repeats_distinct_rows(&subquery.subquery)? => {
            refuse("LATERAL and DISTINCT or GROUP BY, unless its WHERE compares the keys with =")
        }
        _ => Ok(()),
    }
}

fn refuse<T>(form: &str) -> Result<T> {
    plan_err!(
        "a subquery that refers to the outer query cannot have {form}; \
         compute it for all keys, with GROUP BY or PARTITION BY, and JOIN the result"
    )
}

/// Partitions the windows by the keys, and refuses what cannot be corrected.
fn prepare(subquery: &mut Subquery) -> Result<Rows> {
    let mut stack = Vec::new();
    let plan = correlated_keys::correct(&subquery.subquery)?.transform_up(|mut node| {
        let inputs = stack.split_off(stack.len() - node.inputs().len());
        stack.push(rows_of(&mut node, inputs)?);
        Ok(Transformed::yes(node))
    })?;
    subquery.subquery = Arc::new(plan.data);
    Ok(stack.pop().unwrap_or(Rows::Unrelated))
}

fn rows_of(node: &mut LogicalPlan, mut inputs: Vec<Rows>) -> Result<Rows> {
    use LogicalPlan::{Aggregate, Filter, Projection, Sort, SubqueryAlias, Window};
    if inputs.len() != 1 {
        return combined(node, &inputs);
    }
    Ok(match (inputs.remove(0), node) {
        // The references of a `LATERAL` subquery are to its own join.
        (_, LogicalPlan::Subquery(_)) => Rows::Unrelated,
        (Rows::Unrelated, Filter(filter)) if filter.predicate.contains_outer() => {
            Rows::Selected(with_keys(Vec::new(), &filter.predicate))
        }
        (Rows::Unrelated, _) => Rows::Unrelated,
        (Rows::Selected(keys), Filter(filter)) => {
            Rows::Selected(keys.and_then(|keys| with_keys(keys, &filter.predicate)))
        }
        (Rows::Selected(Some(keys)), Window(window)) => {
            for expr in &mut window.window_expr {
                partition(expr, &keys);
            }
            Rows::Selected(Some(keys))
        }
        (Rows::Selected(None), Window(_)) => {
            return refuse("a window function, unless its own WHERE compares the keys with =");
        }
        (Rows::Selected(_), Aggregate(groups)) => match &groups.group_expr[..] {
            [] => Rows::Total(Total::of(Aggregate(groups.clone()))),
            [Expr::GroupingSet(GroupingSet::Rollup(_) | GroupingSet::Cube(_))] => Rows::WithTotal,
            [Expr::GroupingSet(GroupingSet::GroupingSets(sets))]
                if sets.iter().any(Vec::is_empty) =>
            {
                Rows::WithTotal
            }
            [Expr::GroupingSet(_)] => return refuse("ROLLUP, CUBE or GROUPING SETS"),
            _ => Rows::Selected(None),
        },
        (Rows::Selected(_), LogicalPlan::Limit(_)) => Rows::Limited,
        (Rows::Selected(_), _) => Rows::Selected(None),
        (Rows::Total(total), node) => Rows::Total(total.after(node)?),
        (rows, Projection(_) | SubqueryAlias(_) | Sort(_)) => rows,
        (Rows::Limited, _) => return refuse("LIMIT or OFFSET in an inner query"),
        (Rows::WithTotal, _) => return refuse("ROLLUP, CUBE or GROUPING SETS"),
    })
}

/// The rows of a table, a join or a union.
fn combined(node: &LogicalPlan, inputs: &[Rows]) -> Result<Rows> {
    let is_related = |rows: &Rows| !matches!(rows, Rows::Unrelated);
    if !inputs.iter().any(is_related) {
        return Ok(Rows::Unrelated);
    }
    if (inputs.iter()).any(|rows| !matches!(rows, Rows::Unrelated | Rows::Selected(_))) {
        return refuse("a join or a union of a total or of a query with LIMIT");
    }
    if let (LogicalPlan::Join(join), [left, right]) = (node, inputs) {
        let is_preserved = match join.join_type {
            JoinType::Inner => true,
            JoinType::Left | JoinType::LeftSemi | JoinType::LeftAnti => !is_related(right),
            JoinType::Right | JoinType::RightSemi | JoinType::RightAnti => !is_related(left),
            _ => false,
        };
        if !is_preserved {
            return refuse("that reference on the optional side of a join");
        }
        // DataFusion drops each limit that it visits after the condition.
        let is_limit = |node: &LogicalPlan| Ok(matches!(node, LogicalPlan::Limit(_)));
        if is_related(left) && join.right.exists(is_limit)? {
            return refuse("a join of a total or of a query with LIMIT");
        }
    }
    Ok(Rows::Selected(None))
}

/// Adds what a condition equates with the outer row. `None` if it compares in another way.
fn with_keys(mut keys: Vec<Expr>, condition: &Expr) -> Option<Vec<Expr>> {
    for term in split_conjunction(condition) {
        if term.contains_outer() && term.any_column_refs() {
            keys.push(correlated_keys::equality(term)?.0.clone());
        }
    }
    Some(keys)
}

fn partition(expr: &mut Expr, keys: &[Expr]) {
    let name = NamePreserver::new_for_projection().save(expr);
    let mut bare = without_alias(expr).clone();
    if let Expr::WindowFunction(call) = &mut bare {
        for key in keys {
            if !call.params.partition_by.contains(key) {
                call.params.partition_by.push(key.clone());
            }
        }
    }
    *expr = name.restore(bare);
}

/// Whether a row is left after `OFFSET`, as a condition on a count. `None` without an offset.
fn count_beyond_offset(mut plan: &LogicalPlan) -> Result<Option<Total>> {
    let limit = loop {
        match plan {
            LogicalPlan::Limit(limit) => break limit,
            _ => plan = plan.inputs()[0],
        }
    };
    let Some(skip) = limit.skip.as_deref().filter(|skip| **skip != lit(0_i64)) else {
        return Ok(None);
    };
    let mut rows = &*limit.input;
    while let LogicalPlan::Projection(_) | LogicalPlan::Sort(_) = rows {
        rows = rows.inputs()[0];
    }
    let counted = LogicalPlanBuilder::from(rows.clone())
        .aggregate(Vec::<Expr>::new(), [count(lit(1_i64))])?;
    let mut total = Total::of(counted.build()?);
    let count = total.values[0].clone();
    let is_beyond = count.clone().lt_eq(skip.clone()).is_not_true();
    total.conditions = vec![count.gt(lit(0_i64)), is_beyond];
    total.conditions.extend(fetches_a_row(limit));
    Ok(Some(total))
}

fn fetches_a_row(limit: &Limit) -> Option<Expr> {
    let fetch = limit.fetch.as_deref()?.clone();
    Some(fetch.eq(lit(0_i64)).is_not_true())
}

impl Total {
    fn of(aggregate: LogicalPlan) -> Self {
        let columns = aggregate.schema().columns();
        Self {
            aggregate: Arc::new(aggregate),
            values: columns.into_iter().map(Expr::Column).collect(),
            conditions: Vec::new(),
        }
    }

    /// The same row after an operator.
    fn after(mut self, node: &LogicalPlan) -> Result<Self> {
        let input = node.inputs()[0].schema();
        let sizes = self.values.iter().map(expansion::nodes_of);
        let (sizes, mut nodes) = (sizes.collect::<Result<Vec<_>>>()?, 0);
        let mut resolved = |expr: &Expr| {
            let expr = without_alias(expr).clone().transform_up(|part| {
                let Expr::Column(column) = &part else {
                    return Ok(Transformed::no(part));
                };
                let index = input.index_of_column(column)?;
                nodes = expansion::limited(nodes + sizes[index])?;
                Ok(Transformed::yes(self.values[index].clone()))
            });
            expr.map(|expr| expr.data)
        };
        match node {
            LogicalPlan::Projection(projection) => {
                let values = projection.expr.iter().map(resolved);
                self.values = values.collect::<Result<_>>()?;
            }
            LogicalPlan::Filter(filter) => {
                let condition = resolved(&filter.predicate)?;
                self.conditions.push(condition);
            }
            LogicalPlan::Limit(limit) => {
                let skip = limit.skip.as_deref().cloned();
                let skips_none = skip.map(|skip| skip.gt(lit(0_i64)).is_not_true());
                self.conditions.extend(skips_none);
                self.conditions.extend(fetches_a_row(limit));
            }
            LogicalPlan::SubqueryAlias(_)
            | LogicalPlan::Sort(_)
            | LogicalPlan::Distinct(Distinct::All(_)) => {}
            _ => return refuse("an aggregate or a window function of a total"),
        }
        Ok(self)
    }

    /// The value of `expr`, whose subquery has this row.
    fn in_place_of(mut self, expr: Expr, schema: &DFSchema) -> Result<Expr> {
        let condition = conjunction(std::mem::take(&mut self.conditions));
        let value = self.values.first().cloned().unwrap_or_default();
        let mut copies = 0;
        let mut outside = |expr| self.outside(expr, schema, &mut copies);
        let (left, operator, without_row) = match expr {
            Expr::Exists(test) => {
                let exists = outside(condition.map_or(lit(true), Expr::is_true))?.is_true();
                return Ok(if test.negated { !exists } else { exists });
            }
            Expr::InSubquery(test) if test.negated => (test.expr, Operator::NotEq, true),
            Expr::InSubquery(test) => (test.expr, Operator::Eq, false),
            Expr::SetComparison(test) => {
                (test.expr, test.op, test.quantifier == SetQuantifier::All)
            }
            _ => {
                return outside(match condition {
                    Some(condition) => when(condition, value).otherwise(lit(ScalarValue::Null))?,
                    None => value,
                });
            }
        };
        let comparison = binary_expr(*left, operator, outside(value)?);
        match condition {
            Some(condition) => when(outside(condition)?, comparison).otherwise(lit(without_row)),
            None => Ok(comparison),
        }
    }

    /// The same expression for the outer query: its parts of the aggregate become subqueries.
    fn outside(&self, expr: Expr, schema: &DFSchema, copies: &mut usize) -> Result<Expr> {
        let is_outer = |part: &Expr| {
            Ok(matches!(
                part,
                Expr::OuterReferenceColumn(..)
                    | Expr::ScalarSubquery(_)
                    | Expr::Exists(_)
                    | Expr::InSubquery(_)
                    | Expr::SetComparison(_)
            ))
        };
        let expr = expr.transform_down(|part| match part {
            Expr::OuterReferenceColumn(_, column) if schema.field_from_column(&column).is_ok() => {
                Ok(Transformed::yes(Expr::Column(column)))
            }
            _ if !part.any_column_refs() || part.exists(is_outer)? => Ok(Transformed::no(part)),
            _ => {
                *copies += 1;
                if *copies > COPIES_MAX {
                    return refuse("so many comparisons of aggregates with the outer row");
                }
                let plan = LogicalPlanBuilder::from(Arc::clone(&self.aggregate));
                let plan = plan.project([part.alias("value")])?.build()?;
                let subquery = Internal::Unknown.of(scalar_subquery(Arc::new(plan)));
                Ok(Transformed::new(subquery, true, TreeNodeRecursion::Jump))
            }
        });
        Ok(expr?.data)
    }
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn total_of_no_rows_is_missing() {
        let sql = "SELECT id FROM t o WHERE EXISTS \
                   (SELECT 1 FROM t i WHERE i.parent = o.id HAVING count(*) < 1)";
        expect_wrong_rows(sql, "4").await;
    }

    #[tokio::test]
    async fn offset_is_dropped() {
        let sql =
            "SELECT id FROM t o WHERE EXISTS (SELECT 1 FROM t i WHERE i.name = o.name OFFSET 1)";
        expect_wrong_rows(sql, "2 3").await;
    }

    #[tokio::test]
    async fn window_reads_the_rows_of_other_keys() {
        let sql = "SELECT id, r FROM t o, LATERAL \
                   (SELECT row_number() OVER (ORDER BY i.id) AS r FROM t i WHERE i.id = o.id) l";
        expect_wrong_rows(sql, "1,1 2,1 3,1 4,1").await;
    }
}
