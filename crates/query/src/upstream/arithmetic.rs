//! Keeps the optimizer from three false rules of arithmetic.
//!
//! It takes `-x` for the complement of the bits (apache/datafusion#24668), a decimal modulo 1 for 0
//! (#25961), and the logarithm to a base below 1 for ascending (#25746).

use datafusion::common::DFSchema;
use datafusion::logical_expr::Operator::{BitwiseAnd, BitwiseOr, BitwiseXor, Modulo};
use datafusion::logical_expr::{Expr, ExprSchemable as _};

use crate::functions::Internal;
use crate::plans::replace;

/// Returns whether the expression has become nullable.
pub(crate) fn correct(expr: &mut Expr, schema: &DFSchema) -> bool {
    match expr {
        Expr::BinaryExpr(binary) if matches!(binary.op, BitwiseAnd | BitwiseOr | BitwiseXor) => {
            replace(&mut binary.left, |left| Internal::Opaque.of(left));
            replace(expr, |bits| Internal::Opaque.of(bits));
        }
        Expr::BinaryExpr(binary)
            if binary.op == Modulo
                && (binary.left.get_type(schema)).is_ok_and(|kind| kind.is_decimal()) =>
        {
            replace(&mut binary.left, |left| Internal::Unknown.of(left));
            return true;
        }
        Expr::ScalarFunction(call) if call.name() == "log" && call.args.len() == 2 => {
            replace(&mut call.args[1], |value| Internal::Opaque.of(value));
        }
        _ => {}
    }
    false
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn negation_inverts_bits() {
        expect_wrong_rows("SELECT -(n & 6) FROM t WHERE id = 1", "-6").await;
    }

    #[tokio::test]
    async fn decimal_has_no_fraction() {
        let sql = "SELECT coalesce(n / 2.0, 0)::DECIMAL(9, 1) % 1 FROM t WHERE id = 1";
        expect_wrong_rows(sql, "0.5").await;
    }

    #[tokio::test]
    async fn logarithm_ascends() {
        let sql = "SELECT x FROM (SELECT id::DOUBLE AS x FROM t ORDER BY 1 LIMIT 9) \
                   ORDER BY log(0.5, x) LIMIT 1";
        expect_wrong_rows(sql, "4.0").await;
    }
}
