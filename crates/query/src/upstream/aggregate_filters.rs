//! Turns off the filters that `min` and `max` push into their scan while they run.
//!
//! They drop rows that a second `min` or `max` needs (apache/datafusion#24816, #25147).

use datafusion::common::config::ConfigOptions;

pub(crate) fn correct(options: &mut ConfigOptions) {
    options.optimizer.enable_aggregate_dynamic_filter_pushdown = false;
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn second_extreme_misses_rows() {
        let sql = "SELECT min(id), max(parent + 1) FROM files";
        expect_wrong_rows(sql, "1,4").await;
    }
}
