//! Runs a statement in plain DataFusion and in our session, over the same four rows.
//!
//! The table `t` has them in memory, and `files` in two Parquet files with one row in each row group.

use std::path::Path;

use arrow::util::display::{ArrayFormatter, FormatOptions};
use datafusion::common::Result;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::prelude::{DataFrame, ParquetReadOptions, SessionConfig, SessionContext};
use futures::TryStreamExt as _;

use crate::session::{self, Executable};
use crate::sql::guard;

const TABLE: &str = "CREATE TABLE t (id BIGINT, name VARCHAR, n BIGINT, parent BIGINT) AS \
    VALUES (1, 'a', 7, 0), (2, 'b', 3, 1), (3, 'b', NULL, 2), (4, NULL, NULL, 3)";
const FIXED: &str = "DataFusion no longer has this defect: remove the correction";

/// Checks that we return the rows `right`, and plain DataFusion others.
pub(super) async fn expect_wrong_rows(sql: &str, right: &str) {
    let plain = in_both(sql, right).await.expect("DataFusion runs it");
    assert_ne!(plain, right, "{FIXED}");
}

/// Checks that we return the rows `right`, and that plain DataFusion fails with `message`.
pub(super) async fn expect_error(sql: &str, message: &str, right: &str) {
    let error = in_both(sql, right).await.expect_err(FIXED).to_string();
    assert!(error.contains(message), "{error}");
}

/// Checks that we refuse the statement, and that plain DataFusion does not return the rows `right`.
pub(super) async fn expect_refusal(sql: &str, right: &str) {
    let (ours, plain) = run(sql).await;
    ours.expect_err("with the correction");
    assert_ne!(plain.expect("DataFusion runs it"), right, "{FIXED}");
}

/// Checks our result, and returns that of plain DataFusion.
async fn in_both(sql: &str, right: &str) -> Result<String> {
    let (ours, plain) = run(sql).await;
    assert_eq!(ours.unwrap(), right, "with the correction");
    plain
}

/// Our result, and that of plain DataFusion.
async fn run(sql: &str) -> (Result<String>, Result<String>) {
    let folder = tempfile::tempdir().unwrap();
    let plain = SessionContext::new_with_config(SessionConfig::new().with_target_partitions(2));
    let ours = session::for_queries(64 << 20, 2).unwrap();
    for session in [&plain, &ours] {
        fill(session, &plain, folder.path()).await.unwrap();
    }
    let state = ours.state();
    let plan = super::plan(&state, guard::check(sql).unwrap()).await;
    let corrected = async {
        let query = Executable::of(DataFrame::new(state, plan?)).await?;
        text(query.execute()?).await
    };
    let uncorrected = async { text(plain.sql(sql).await?.execute_stream().await?).await };
    (corrected.await, uncorrected.await)
}

/// Only `writer` knows file formats, so it has to be filled first.
async fn fill(session: &SessionContext, writer: &SessionContext, folder: &Path) -> Result<()> {
    // As in the scans of the lake.
    let pushdown = "SET datafusion.execution.parquet.pushdown_filters = true";
    // As after many rows.
    let probe = "SET datafusion.execution.skip_partial_aggregation_probe_rows_threshold = 1";
    for statement in [pushdown, probe, TABLE] {
        session.sql(statement).await?.collect().await?;
    }
    let folder = folder.display();
    for file in 0..2 {
        let copy = format!(
            "COPY (SELECT * FROM t WHERE id % 2 = {file}) TO '{folder}/{file}.parquet' \
             OPTIONS ('format.max_row_group_size' 1)"
        );
        writer.sql(&copy).await?.collect().await?;
    }
    let options = ParquetReadOptions::default();
    session
        .register_parquet("files", format!("{folder}/"), options)
        .await
}

/// The rows, sorted and joined by spaces.
async fn text(mut batches: SendableRecordBatchStream) -> Result<String> {
    let (options, mut rows) = (FormatOptions::new().with_null("NULL"), Vec::new());
    while let Some(batch) = batches.try_next().await? {
        let columns = batch.columns().iter();
        let columns = Vec::from_iter(
            columns.map(|values| ArrayFormatter::try_new(values, &options).unwrap()),
        );
        for row in 0..batch.num_rows() {
            let values = columns.iter().map(|values| values.value(row).to_string());
            rows.push(Vec::from_iter(values).join(","));
        }
    }
    rows.sort();
    Ok(rows.join(" "))
}

/// The corrections below are in `execution`, which has no session to test them in.
mod window_frames {
    use super::expect_wrong_rows;

    #[tokio::test]
    async fn null_keys_end_with_their_batch() {
        let sql = "SELECT min(c) FROM (SELECT count(*) OVER \
                   (ORDER BY n RANGE BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS c \
                   FROM (SELECT n, unnest(range(9000)) FROM t WHERE id = 4))";
        expect_wrong_rows(sql, "9000").await;
    }

    #[tokio::test]
    async fn bit_xor_outlives_its_frame() {
        let sql = "SELECT id, bit_xor(n) OVER (ORDER BY id ROWS CURRENT ROW) FROM t";
        expect_wrong_rows(sql, "1,7 2,3 3,NULL 4,NULL").await;
    }
}

mod aggregate_shortcuts {
    use super::{expect_error, expect_wrong_rows};

    #[tokio::test]
    async fn distinct_values_have_the_other_order() {
        let sql = "SELECT array_agg(DISTINCT id ORDER BY id DESC), \
                   array_agg(DISTINCT id ORDER BY id) FROM t WHERE id < 3";
        expect_wrong_rows(sql, "[2, 1],[1, 2]").await;
    }

    #[tokio::test]
    async fn two_orders_fail() {
        let sql =
            "SELECT string_agg(name, '' ORDER BY id), string_agg(name, '' ORDER BY n, id) FROM t";
        expect_error(sql, "Conflicting ordering", "abb,bab").await;
    }

    #[tokio::test]
    async fn correlation_loses_its_digits() {
        let sql = "SELECT round(corr(id + 1e9, parent + 1e9), 3) FROM t GROUP BY id > 0";
        expect_wrong_rows(sql, "1.0").await;
    }

    #[tokio::test]
    async fn distinct_bits_fail() {
        let sql = "SELECT bit_xor(DISTINCT id / 2), count(n) FROM t GROUP BY id > 0";
        expect_error(sql, "column types must match", "3,2").await;
    }
}

mod percentile_groups {
    use super::expect_error;

    #[tokio::test]
    async fn many_groups_fail() {
        let sql =
            "SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY parent) FROM files GROUP BY id";
        expect_error(sql, "panicked", "0.0 1.0 2.0 3.0").await;
    }
}

mod scalar_shortcuts {
    use super::expect_wrong_rows;

    #[tokio::test]
    async fn null_has_all_of_nothing() {
        let sql = "SELECT array_has_all(CASE WHEN n > 0 THEN [n] END, CAST([] AS BIGINT[])) FROM t";
        expect_wrong_rows(sql, "NULL NULL true true").await;
    }

    #[tokio::test]
    async fn constant_is_rounded_up() {
        let sql = "SELECT date_trunc('millisecond', TIMESTAMP '1969-12-31 23:59:59.9995')";
        expect_wrong_rows(sql, "1969-12-31T23:59:59.999").await;
    }
}
