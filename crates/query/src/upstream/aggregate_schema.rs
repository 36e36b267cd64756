//! Turns off the check of an aggregate's input schema.
//!
//! `x IS TRUE` is nullable in the physical plan only, which that check takes for a bug.

use datafusion::common::config::ConfigOptions;

pub(crate) fn correct(options: &mut ConfigOptions) {
    options.execution.skip_physical_aggregate_schema_check = true;
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_error;

    #[tokio::test]
    async fn grouping_by_is_true_fails() {
        let sql = "SELECT big, count(*) FROM (SELECT (n > 5) IS TRUE AS big FROM t) GROUP BY 1";
        expect_error(
            sql,
            "Physical input schema should be the same",
            "false,3 true,1",
        )
        .await;
    }
}
