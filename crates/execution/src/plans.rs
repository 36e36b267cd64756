//! Small helpers that inspect and rebuild DataFusion's plans and expressions.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, LogicalPlan, Operator};
use datafusion::physical_expr::{DynamicFilterTracking, EquivalenceProperties, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{
    Boundedness, ChildrenPropertiesMode, EmissionType, ReplaceChildrenOptions,
};
use datafusion::physical_plan::recursive_query::RecursiveQueryExec;
use datafusion::physical_plan::scalar_subquery::ScalarSubqueryExec;
use datafusion::physical_plan::union::{InterleaveExec, UnionExec};
use datafusion::physical_plan::{ExecutionPlan, Partitioning, PlanProperties};

pub type Plan = Arc<dyn ExecutionPlan>;

/// Implements `ExecutionPlan::apply_expressions`, by which DataFusion finds the readers of a dynamic filter.
#[macro_export]
macro_rules! accepts_no_dynamic_filter {
    () => {
        fn apply_expressions(
            &self,
            _: &mut dyn FnMut(
                &std::sync::Arc<dyn datafusion::physical_plan::PhysicalExpr>,
            ) -> datafusion::common::Result<
                datafusion::common::tree_node::TreeNodeRecursion,
            >,
        ) -> datafusion::common::Result<datafusion::common::tree_node::TreeNodeRecursion> {
            Ok(datafusion::common::tree_node::TreeNodeRecursion::Continue)
        }
    };
}

/// A copy of the operator that reads other inputs.
pub fn with_inputs(node: Plan, inputs: Vec<Plan>) -> Result<Plan> {
    let options = ReplaceChildrenOptions::new(ChildrenPropertiesMode::Recompute);
    node.replace_children(inputs, options)
}

/// The properties of rows that arrive in any order and in any partition.
pub fn unordered(schema: SchemaRef, partitions: usize) -> Arc<PlanProperties> {
    Arc::new(PlanProperties::new(
        EquivalenceProperties::new(schema),
        Partitioning::UnknownPartitioning(partitions),
        EmissionType::Incremental,
        Boundedness::Bounded,
    ))
}

/// Whether an operator changes the expression while it runs.
pub(crate) fn is_dynamic(expr: &Arc<dyn PhysicalExpr>) -> bool {
    DynamicFilterTracking::classify(expr).contains_dynamic_filter()
}

fn is_union(node: &dyn ExecutionPlan) -> bool {
    node.is::<UnionExec>() || node.is::<InterleaveExec>()
}

/// An unknown operator with several inputs counts as a join, which is the safe side for all callers.
pub fn is_join(node: &dyn ExecutionPlan) -> bool {
    node.children().len() > 1
        && !(is_union(node) || node.is::<ScalarSubqueryExec>() || node.is::<RecursiveQueryExec>())
}

/// Follows a column down through filters and projections. Returns its producer and its index there.
pub fn origin<'a>(expr: &Expr, mut input: &'a LogicalPlan) -> Option<(&'a LogicalPlan, usize)> {
    let index = input
        .schema()
        .maybe_index_of_column(without_alias(expr).try_as_col()?)?;
    loop {
        match input {
            LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_) => input = input.inputs()[0],
            LogicalPlan::Projection(projection) => {
                return origin(&projection.expr[index], &projection.input);
            }
            _ => return Some((input, index)),
        }
    }
}

pub fn without_alias(mut expr: &Expr) -> &Expr {
    while let Expr::Alias(alias) = expr {
        expr = &alias.expr;
    }
    expr
}

/// Replaces an expression by one that is built from it.
pub fn replace(expr: &mut Expr, with: impl FnOnce(Expr) -> Expr) {
    *expr = with(std::mem::take(expr));
}

/// The value of a literal or parameter, before any cast.
pub fn literal(expr: &Expr) -> Option<&ScalarValue> {
    match expr {
        Expr::Literal(value, _) => Some(value),
        Expr::Cast(cast) => literal(&cast.expr),
        _ => None,
    }
}

/// The operands of a comparison; none for other expressions.
pub fn compared(expr: &mut Expr) -> Vec<&mut Expr> {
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

/// The pattern, if the expression applies a regular expression.
pub(crate) fn regex_of(expr: &Expr) -> Option<&Expr> {
    match expr {
        Expr::BinaryExpr(binary) if is_regex(binary.op) => Some(&binary.right),
        Expr::ScalarFunction(call) if call.name().starts_with("regexp_") => call.args.get(1),
        _ => None,
    }
}

pub fn is_regex(operator: Operator) -> bool {
    use Operator::{RegexIMatch, RegexMatch, RegexNotIMatch, RegexNotMatch};
    matches!(
        operator,
        RegexMatch | RegexIMatch | RegexNotMatch | RegexNotIMatch
    )
}

/// Joins one or more terms, in order, into a tree of logarithmic depth.
pub fn balanced<T>(mut terms: Vec<T>, join: &impl Fn(T, T) -> T) -> T {
    if terms.len() <= 1 {
        return terms.remove(0);
    }
    let right = terms.split_off(terms.len() / 2);
    join(balanced(terms, join), balanced(right, join))
}
