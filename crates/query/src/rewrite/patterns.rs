//! Corrects regular expressions and `SIMILAR TO`.

use datafusion::logical_expr::Operator::{RegexMatch, RegexNotMatch};
use datafusion::logical_expr::{Expr, binary_expr, lit};

use super::literal;
use crate::functions::Internal;
use crate::functions::pattern::is_regex;

/// The pattern, if the expression applies a regular expression.
pub(crate) fn regex_of(expr: &Expr) -> Option<&Expr> {
    match expr {
        Expr::BinaryExpr(binary) if is_regex(binary.op) => Some(&binary.right),
        Expr::ScalarFunction(call) if call.name().starts_with("regexp_") => call.args.get(1),
        _ => None,
    }
}

pub(super) fn correct(expr: &mut Expr) {
    match expr {
        // DataFusion searches for the pattern as if it were a regular expression.
        Expr::SimilarTo(like) => {
            let escape = like.escape_char.unwrap_or('\\');
            let pattern = Internal::SimilarPattern(escape).of(std::mem::take(&mut like.pattern));
            let operator = if like.negated {
                RegexNotMatch
            } else {
                RegexMatch
            };
            *expr = binary_expr(std::mem::take(&mut like.expr), operator, pattern);
        }
        Expr::BinaryExpr(binary) if is_regex(binary.op) => protect(&mut binary.right),
        Expr::ScalarFunction(call) if call.name() == "regexp_like" => {
            call.args.get_mut(1).into_iter().for_each(protect);
        }
        _ => {}
    }
}

/// Keeps the optimizer from turning `.*` into `IS NOT NULL`, which is false instead of NULL for
/// NULL (apache/datafusion#24379), and a literal backslash into the escape character of `LIKE`.
fn protect(pattern: &mut Expr) {
    if let Some(Some(text)) = literal(pattern).and_then(|value| value.try_as_str())
        && (text == ".*" || text.contains(r"\\"))
    {
        *pattern = lit(format!("(){text}"));
    }
}
