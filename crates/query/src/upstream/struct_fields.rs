//! Turns off the rules that read the field of a struct as early as possible.
//!
//! They confuse a computed column with an input of the same name (apache/datafusion#25414). No stored
//! column is a struct, so they save nothing.

use datafusion::common::config::ConfigOptions;

pub(crate) fn correct(options: &mut ConfigOptions) {
    options.optimizer.enable_leaf_expression_pushdown = false;
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_error;

    #[tokio::test]
    async fn computed_column_is_ambiguous() {
        let sql = "SELECT id, s['b'] FROM (SELECT -id AS id, s FROM \
                   (SELECT id, first_value(named_struct('b', n)) AS s FROM t GROUP BY id) LIMIT 9)";
        let right = "-1,7 -2,3 -3,NULL -4,NULL";
        expect_error(sql, "push_down_leaf_projections", right).await;
    }
}
