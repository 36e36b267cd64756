//! Keeps the optimizer from simplifying two kinds of regular expressions.
//!
//! It turns a match of `.*` into `IS NOT NULL`, which is false instead of NULL for NULL, and a
//! literal backslash into the escape character of `LIKE`. It also fails for empty flags
//! (apache/datafusion#24987).

use datafusion::logical_expr::{Expr, lit};

use crate::plans::{is_regex, literal};

pub(crate) fn correct(expr: &mut Expr) {
    match expr {
        Expr::BinaryExpr(binary) if is_regex(binary.op) => protect(&mut binary.right),
        Expr::ScalarFunction(call) if call.name() == "regexp_like" => {
            call.args.get_mut(1).into_iter().for_each(protect);
        }
        Expr::ScalarFunction(call)
            if call.name() == "regexp_replace" && call.args.get(3) == Some(&lit("")) =>
        {
            call.args.pop();
        }
        _ => {}
    }
}

fn protect(pattern: &mut Expr) {
    if let Some(Some(text)) = literal(pattern).and_then(|value| value.try_as_str())
        && (text == ".*" || text.contains(r"\\"))
    {
        *pattern = lit(format!("(){text}"));
    }
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn any_text_is_false_for_null() {
        expect_wrong_rows("SELECT id FROM t WHERE (name ~ '.*') IS NULL", "4").await;
    }

    #[tokio::test]
    async fn backslash_becomes_an_escape() {
        let sql = r"SELECT n FROM (VALUES (1, 'a\b'), (2, 'ab')) v(n, s) WHERE s ~ 'a\\b'";
        expect_wrong_rows(sql, "1").await;
    }
}
