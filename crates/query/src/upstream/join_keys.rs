//! Turns off the filters that a join makes of the keys of its first input.
//!
//! They drop the NULLs that `NOT IN`, `INTERSECT`, `EXCEPT` and `IS NOT DISTINCT FROM` need
//! (apache/datafusion#23103, #23126, #22964).

use datafusion::common::config::ConfigOptions;

pub(crate) fn correct(options: &mut ConfigOptions) {
    options.optimizer.enable_join_dynamic_filter_pushdown = false;
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn null_key_finds_no_partner() {
        let sql = "SELECT a.id FROM files a JOIN files b ON a.name IS NOT DISTINCT FROM b.name \
                   WHERE a.id = 4";
        expect_wrong_rows(sql, "4").await;
    }
}
