//! Removes the rule that takes the values of aggregates from statistics.
//!
//! It can take the value of an aggregate in a subquery for that of one with a `FILTER`.

use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::aggregate_statistics::AggregateStatistics;

/// The rule to remove.
pub(crate) fn rule() -> impl PhysicalOptimizerRule {
    AggregateStatistics::new()
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_error;

    #[tokio::test]
    async fn filtered_count_of_a_count_fails() {
        let sql = "SELECT count(*) FILTER (WHERE n > 0) FROM (SELECT count(*) AS n FROM (VALUES \
                   (1), (2)))";
        expect_error(sql, "aggregate_statistics", "1").await;
    }
}
