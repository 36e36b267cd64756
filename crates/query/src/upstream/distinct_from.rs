//! Parses `IS [NOT] DISTINCT FROM` as an ordinary binary operator.
//!
//! Otherwise its right side takes in a following `AND` or `OR` (apache/datafusion-sqlparser-rs#2436).

use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr, Value};
use datafusion::sql::sqlparser::keywords::Keyword::{self, DISTINCT, FROM, IS, NOT};
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

const DISTINCT_FROM: &str = "IS DISTINCT FROM";
const NOT_DISTINCT_FROM: &str = "IS NOT DISTINCT FROM";

/// Makes one token of the keywords, if the tokens end with them.
pub(crate) fn join(tokens: &mut Vec<TokenWithSpan>) {
    let keyword = |token: &TokenWithSpan| match &token.token {
        Token::Word(word) => word.keyword,
        _ => Keyword::NoKeyword,
    };
    for (keywords, operator) in [
        (&[IS, DISTINCT, FROM][..], DISTINCT_FROM),
        (&[IS, NOT, DISTINCT, FROM][..], NOT_DISTINCT_FROM),
    ] {
        let start = tokens.len().saturating_sub(keywords.len());
        if tokens[start..]
            .iter()
            .map(keyword)
            .eq(keywords.iter().copied())
        {
            tokens.truncate(start + 1);
            tokens[start].token = Token::CustomBinaryOperator(operator.to_owned());
        }
    }
}

/// Turns the parsed operator back into the expression that DataFusion knows.
pub(crate) fn restore(expr: &mut Expr) {
    let Expr::BinaryOp {
        left,
        op: BinaryOperator::Custom(name),
        right,
    } = expr
    else {
        return;
    };
    let operator = match name.as_str() {
        DISTINCT_FROM => Expr::IsDistinctFrom,
        NOT_DISTINCT_FROM => Expr::IsNotDistinctFrom,
        _ => return,
    };
    let take = |side: &mut Expr| Box::new(std::mem::replace(side, Expr::value(Value::Null)));
    *expr = operator(take(left), take(right));
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn right_side_takes_in_a_conjunction() {
        let sql = "SELECT true IS DISTINCT FROM false AND false";
        expect_wrong_rows(sql, "false").await;
    }
}
