//! Analyzer rules that correct DataFusion 54 where it differs from SQL, and that limit functions.
//!
//! They apply to statements, analytics, live queries and conditions alike, and never change the
//! name of a result column.

mod conditions;
mod expansion;
pub(crate) mod ids;
pub(crate) mod join_filters;
mod multisets;
mod numbers;
pub(crate) mod patterns;
pub(crate) mod projections;
mod subqueries;
mod times;
pub(crate) mod top_groups;
pub(crate) mod unions;
pub(crate) mod unique_keys;

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::common::{DFSchema, DFSchemaRef, Result, ScalarValue};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::optimizer::{Analyzer, AnalyzerRule};

use crate::functions::{bounded, contains, frames};
use crate::isolation::check_cancelled;
pub(crate) use expansion::expanded_nodes;

/// DataFusion's analyzer rules between ours.
pub(crate) fn rules() -> Vec<Arc<dyn AnalyzerRule + Send + Sync>> {
    let mut rules = Analyzer::new().rules;
    rules.insert(0, Arc::new(BeforeCoercion));
    rules.push(Arc::new(AfterCoercion));
    rules
}

/// Rewrites that may change types.
#[derive(Debug)]
struct BeforeCoercion;

impl AnalyzerRule for BeforeCoercion {
    fn name(&self) -> &'static str {
        "before_coercion"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        let mut types_changed = false;
        let plan = plan.transform_up_with_subqueries(|node| {
            let node = rewrite_expressions(node, &mut |expr, schema| {
                expansion::check_sizes(expr, schema)?;
                ids::ignore_case(expr);
                patterns::correct(expr);
                types_changed |= times::keep_microseconds(expr, schema);
                Ok(())
            })?;
            Ok(Transformed::yes(if types_changed {
                node.recompute_schema()?
            } else {
                node
            }))
        })?;
        Ok(plan.data)
    }
}

/// Rewrites that need the final types, and keep them.
#[derive(Debug)]
struct AfterCoercion;

impl AnalyzerRule for AfterCoercion {
    fn name(&self) -> &'static str {
        "after_coercion"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        let plan = plan.transform_up_with_subqueries(|node| {
            let node = rewrite_expressions(node, &mut |expr, schema| {
                times::avoid_nanoseconds(expr, schema);
                times::compare_lengths(expr, schema);
                numbers::correct(expr, schema)?;
                conditions::keep_lists_apart(expr);
                conditions::keep_elements_variable(expr);
                conditions::keep_branches_lazy(expr, schema);
                contains::apply(expr, schema);
                bounded::apply(expr, schema);
                frames::apply(expr);
                Ok(())
            })?;
            let mut node = multisets::correct(numbers::correct_keys(node)?)?;
            if let LogicalPlan::Filter(filter) = &mut node {
                subqueries::correct(&mut filter.predicate, filter.input.schema())?;
                conditions::keep_balanced(&mut filter.predicate);
            }
            Ok(Transformed::yes(node))
        })?;
        Ok(plan.data)
    }
}

type Rule<'a> = dyn FnMut(&mut Expr, &DFSchema) -> Result<()> + 'a;

/// Applies `rule` to all parts of the expressions of one node, from the leaves up.
fn rewrite_expressions(node: LogicalPlan, rule: &mut Rule<'_>) -> Result<LogicalPlan> {
    let schema: DFSchemaRef = match node.inputs().as_slice() {
        [input] => Arc::clone(input.schema()),
        _ if matches!(node, LogicalPlan::Union(_)) => return Ok(node),
        inputs => Arc::new(merge_schema(inputs)),
    };
    let names = NamePreserver::new(&node);
    let mut rewrite = |expr: Expr| {
        if matches!(expr, Expr::Column(_) | Expr::Literal(..)) {
            return Ok(Transformed::no(expr));
        }
        let name = names.save(&expr);
        let rewritten = expr.transform_up(|mut part| {
            check_cancelled()?;
            rule(&mut part, &schema)?;
            Ok(Transformed::yes(part))
        })?;
        Ok(rewritten.update_data(|expr| name.restore(expr)))
    };
    let node = node.map_expressions(|expr| match expr {
        Expr::GroupingSet(_) => expr.map_children(&mut rewrite),
        _ => rewrite(expr),
    })?;
    Ok(node.data)
}

/// Replaces an expression by one that is built from it.
pub(crate) fn replace(expr: &mut Expr, with: impl FnOnce(Expr) -> Expr) {
    *expr = with(std::mem::take(expr));
}

/// The value of a literal or parameter, before any cast.
fn literal(expr: &Expr) -> Option<&ScalarValue> {
    match expr {
        Expr::Literal(value, _) => Some(value),
        Expr::Cast(cast) => literal(&cast.expr),
        _ => None,
    }
}

/// The operands of a comparison; none for other expressions.
fn compared(expr: &mut Expr) -> Vec<&mut Expr> {
    use datafusion::logical_expr::Operator::{
        Eq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom, Lt, LtEq, NotEq,
    };
    match expr {
        Expr::BinaryExpr(binary)
            if matches!(
                binary.op,
                Eq | NotEq | Lt | LtEq | Gt | GtEq | IsDistinctFrom | IsNotDistinctFrom
            ) =>
        {
            vec![&mut binary.left, &mut binary.right]
        }
        Expr::Between(between) => vec![&mut between.expr, &mut between.low, &mut between.high],
        Expr::InList(list) => std::iter::once(&mut *list.expr)
            .chain(&mut list.list)
            .collect(),
        Expr::Case(case) if case.expr.is_some() => {
            let values = case.when_then_expr.iter_mut().map(|(when, _)| &mut **when);
            case.expr.as_deref_mut().into_iter().chain(values).collect()
        }
        _ => Vec::new(),
    }
}
