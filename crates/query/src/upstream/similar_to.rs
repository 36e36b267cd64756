//! Translates the pattern of `SIMILAR TO`, which DataFusion searches for as a regular expression.

use datafusion::logical_expr::Operator::{RegexMatch, RegexNotMatch};
use datafusion::logical_expr::{Expr, binary_expr};

use crate::functions::Internal;

pub(crate) fn correct(expr: &mut Expr) {
    let Expr::SimilarTo(like) = expr else {
        return;
    };
    let escape = like.escape_char.unwrap_or('\\');
    let pattern = Internal::SimilarPattern(escape).of(std::mem::take(&mut like.pattern));
    let operator = if like.negated {
        RegexNotMatch
    } else {
        RegexMatch
    };
    *expr = binary_expr(std::mem::take(&mut like.expr), operator, pattern);
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn wildcard_does_not_match() {
        let sql = "SELECT id FROM t WHERE name SIMILAR TO 'a%'";
        expect_wrong_rows(sql, "1").await;
    }
}
