//! Keeps the optimizer from false rules of arithmetic.
//!
//! It takes `-x` for the complement of the bits (apache/datafusion#24668), a decimal modulo 1 for 0
//! (#25961), and the logarithm to a base below 1 for ascending (#25746). It also takes the
//! logarithm of 1 for 0 to any base (#25138), and computes in 32 bits beside a double (#23676).
//! `trunc` loses the sign of zero (#25732), and a distance can be negative (#25744).

use arrow::datatypes::DataType::{Float32, Float64};
use datafusion::common::DFSchema;
use datafusion::functions::math::expr_fn::abs;
use datafusion::logical_expr::Operator::{BitwiseAnd, BitwiseOr, BitwiseXor, Modulo};
use datafusion::logical_expr::{Expr, ExprSchemable as _, cast, lit};

use crate::functions::Internal;
use crate::plans::replace;

/// Returns whether the expression has become nullable or has another type.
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
        Expr::ScalarFunction(call) => match (call.func.name(), &mut call.args[..]) {
            ("log", [base, value]) => {
                if let (Ok(Float64), Ok(Float32)) = (base.get_type(schema), value.get_type(schema))
                {
                    replace(value, |value| cast(value, Float64));
                }
                replace(base, |base| Internal::Unknown.of(base));
                replace(value, |value| Internal::Opaque.of(value));
                return true;
            }
            ("trunc", [value, digits @ ..])
                if digits.iter().all(|digits| *digits == lit(0_i64))
                    && value.get_type(schema).is_ok_and(|kind| kind.is_floating()) =>
            {
                if let Some(column) = value.column_refs().into_iter().min().cloned() {
                    let digits = Internal::PerRow.call(vec![lit(0_i64), Expr::Column(column)]);
                    call.args.truncate(1);
                    call.args.push(digits);
                }
            }
            ("cosine_distance", _) => replace(expr, abs),
            _ => {}
        },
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
    async fn logarithm_has_32_bits() {
        expect_wrong_rows("SELECT round(log(1.35, 2::FLOAT), 9)", "2.30968535").await;
    }

    #[tokio::test]
    async fn zero_loses_its_sign() {
        expect_wrong_rows("SELECT trunc(parent * -1.0) FROM t WHERE id = 1", "-0.0").await;
    }

    #[tokio::test]
    async fn distance_is_negative() {
        expect_wrong_rows("SELECT cosine_distance([1, 1, 1], [1, 1, 1]) >= 0", "true").await;
    }

    #[tokio::test]
    async fn logarithm_ascends() {
        let sql = "SELECT x FROM (SELECT id::DOUBLE AS x FROM t ORDER BY 1 LIMIT 9) \
                   ORDER BY log(0.5, x) LIMIT 1";
        expect_wrong_rows(sql, "4.0").await;
    }
}
