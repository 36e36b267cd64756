//! Keeps the optimizer from merging two lists of `IN (…)`.
//!
//! It intersects and subtracts the lists of `x IN (…) AND x NOT IN (…)` and the like as if neither
//! `x` nor an element could be NULL.

use datafusion::logical_expr::{Expr, Operator};

use crate::functions::Internal;
use crate::plans::replace;

pub(crate) fn correct(expr: &mut Expr) {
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

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn merged_lists_match_null() {
        let sql = "SELECT id FROM t WHERE n NOT IN (1, 2) OR n NOT IN (3, 4)";
        expect_wrong_rows(sql, "1 2").await;
    }
}
