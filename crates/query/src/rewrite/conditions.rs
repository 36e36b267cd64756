//! Hides conditions from the optimizer where it would make them wrong or slow.

use arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::TreeNode as _;
use datafusion::logical_expr::utils::{split_conjunction, split_conjunction_owned};
use datafusion::logical_expr::{Expr, ExprSchemable as _, Operator, lit};

use super::{literal, replace};
use crate::functions::Internal;
use crate::syntax::balanced;

/// The most conditions on one column that the optimizer sees in a chain of `AND`.
const CONJUNCTS_MAX: usize = 32;

/// The optimizer intersects and subtracts the lists of `x IN (…) AND x NOT IN (…)` and the like
/// as if neither `x` nor an element could be NULL.
pub(super) fn keep_lists_apart(expr: &mut Expr) {
    if let Expr::BinaryExpr(binary) = expr
        && matches!(binary.op, Operator::And | Operator::Or)
        && let (Some(left), Some(right)) = (list(&binary.left), list(&binary.right))
        && left.subject == right.subject
    {
        let is_union =
            left.is_negated == right.is_negated && left.is_negated == (binary.op == Operator::And);
        if !is_union {
            replace(&mut binary.right, |right| Internal::Opaque.of(right));
        }
    }
}

/// The planner evaluates the elements of `IN (…)` for no rows, and takes them for constants if all
/// results are scalars. A `CASE` over columns can give such a result.
pub(super) fn keep_elements_variable(expr: &mut Expr) {
    let Expr::InList(list) = expr else {
        return;
    };
    for element in &mut list.list {
        let is_variable =
            element.any_column_refs() || element.contains_outer() || element.is_volatile();
        if is_variable && !matches!(element, Expr::Column(_) | Expr::OuterReferenceColumn(..)) {
            replace(element, |element| Internal::PerRow.of(element));
        }
    }
}

/// The optimizer turns a boolean `CASE` into `AND` and `OR`, which evaluate every branch for every
/// row. It leaves the form `CASE true WHEN …` alone.
pub(super) fn keep_branches_lazy(expr: &mut Expr, schema: &DFSchema) {
    let Expr::Case(case) = expr else {
        return;
    };
    let may_fail = |branch: &Expr| {
        let fails = branch.exists(|part| {
            Ok(match part {
                Expr::Cast(_) => literal(part).is_none(),
                Expr::BinaryExpr(binary) => binary.op.is_numerical_operators(),
                _ => matches!(part, Expr::ScalarFunction(_)),
            })
        });
        fails.unwrap_or(true)
    };
    let is_boolean = |result: &&Expr| matches!(result.get_type(schema), Ok(DataType::Boolean));
    // A `CASE` of other constants becomes boolean when it is compared with one.
    let conditions = case.when_then_expr.iter().skip(1).map(|(when, _)| &**when);
    let results = case.when_then_expr.iter().map(|(_, then)| &**then);
    let results = results.chain(case.else_expr.as_deref()).filter(is_boolean);
    if case.expr.is_none() && conditions.chain(results).any(may_fail) {
        case.expr = Some(Box::new(lit(true)));
    }
}

/// A condition that the optimizer may turn into `subject [NOT] IN (…)`.
struct List<'a> {
    subject: &'a Expr,
    is_negated: bool,
}

fn list(expr: &Expr) -> Option<List<'_>> {
    match expr {
        Expr::InList(list) => Some(List {
            subject: &list.expr,
            is_negated: list.negated,
        }),
        Expr::Not(inner) => list(inner).map(|list| List {
            is_negated: !list.is_negated,
            ..list
        }),
        Expr::BinaryExpr(binary) => match binary.op {
            Operator::Eq | Operator::NotEq
                if !binary.right.any_column_refs() && !binary.right.contains_outer() =>
            {
                Some(List {
                    subject: &binary.left,
                    is_negated: binary.op == Operator::NotEq,
                })
            }
            Operator::And | Operator::Or => {
                let right = list(&binary.right)?;
                list(&binary.left).filter(|left| left.subject == right.subject)
            }
            _ => None,
        },
        _ => None,
    }
}

/// The optimizer rebuilds a conjunction as a chain, and then needs quadratic time for it.
pub(super) fn keep_balanced(predicate: &mut Expr) {
    if split_conjunction(predicate).len() <= CONJUNCTS_MAX {
        return;
    }
    let mut seen = std::collections::HashMap::new();
    let terms = split_conjunction_owned(std::mem::take(predicate)).into_iter();
    let (mut visible, hidden): (Vec<_>, Vec<_>) = terms.partition(|term| {
        let count = seen
            .entry(term.column_refs().into_iter().min().cloned())
            .or_insert(0);
        *count += 1;
        let is_subquery = |part: &Expr| Ok(matches!(part, Expr::Exists(_) | Expr::InSubquery(_)));
        *count <= CONJUNCTS_MAX || term.contains_outer() || term.exists(is_subquery).unwrap_or(true)
    });
    if !hidden.is_empty() {
        visible.push(Internal::Opaque.of(balanced(hidden, &Expr::and)));
    }
    *predicate = balanced(visible, &Expr::and);
}
