//! Keeps a `LIMIT` above its windows.
//!
//! DataFusion reverses a window to share a sort. It then forgets that `lag` needs the rows after
//! the limit.

use datafusion::common::config::ConfigOptions;

pub(crate) fn correct(options: &mut ConfigOptions) {
    options.optimizer.enable_window_limits = false;
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn reversed_lag_misses_its_row() {
        let sql = "SELECT id, lag(id) OVER (ORDER BY id ROWS CURRENT ROW), \
                   max(id) OVER (ORDER BY id DESC ROWS CURRENT ROW) FROM t ORDER BY id DESC LIMIT 1";
        expect_wrong_rows(sql, "4,3,4").await;
    }
}
