//! Results that depend on ingestion or on a protocol, and the comparison with DuckDB.
//!
//! Cases that need only SQL are in `crates/query/tests/sql`.

use std::process::Command;

use serde_json::{Value, json};
use watershed_schema::{BatchBuilder, Column, TenantId};
use watershed_tests::cluster::{Cluster, DISTRIBUTED, SPILLING};
use watershed_tests::needs;

use crate::queries::node::Node;

fn compare_with_duckdb(settings: &[&str]) {
    let (hot, lake) = (Node::hot(settings), Node::lake_with(settings));
    compare_at(&hot.server.http, &lake.server.http);
}

fn compare_at(hot: &str, lake: &str) {
    let status = Command::new(needs::foreign("readers/bin/python"))
        .arg(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/foreign/compare_sql.py"
        ))
        .args([hot, lake, &watershed_tests::seed(1).to_string(), "150"])
        .status();
    assert!(status.expect("Python runs").success());
}

#[test]
fn random_statements_agree_with_duckdb() {
    compare_with_duckdb(&[]);
}

async fn compare_on_three_nodes(more: &[(&'static str, &'static str)]) {
    let clusters = ["1h", "200ms"].map(|interval| {
        let dir = tempfile::tempdir().expect("a folder");
        let settings = [
            DISTRIBUTED,
            ("WATERSHED_FLUSH_INTERVAL", interval),
            ("WATERSHED_HIGH_VOLUME_TENANTS", "default"),
            ("WATERSHED_LAKE_COMPACTION", "false"),
        ];
        (
            Cluster::start_with(dir.path(), 3, &[&settings, more].concat()),
            dir,
        )
    });
    let [(hot, _), (lake, _)] = &clusters;
    tokio::join!(hot.settled(0), lake.settled(0));
    compare_at(&hot.node(0).http, &lake.node(1).http);
    for cluster in [hot, lake] {
        assert!(cluster.metric("watershed_queries_distributed_total") > 100.0);
        assert_eq!(
            cluster.metric("watershed_queries_distributed_failed_total"),
            0.0
        );
    }
}

fn track(node: &Node, request: &Value) -> f64 {
    let body = node.post("/v1/analytics/track", request).body;
    let response: Value = serde_json::from_str(&body).expect("JSON");
    response["points"][0]["value"].as_f64().expect(&body)
}

#[tokio::test]
async fn numbers_and_filters_keep_their_meaning_over_http() {
    let double = 0.970_796_921_350_099_1;
    for node in [Node::hot(&[]), Node::lake()] {
        node.store([
            json!({ "id": "a", "event_name": "a", "db_version": i64::MAX, "metric_value": -0.0, "duration_ms": double }),
            json!({ "id": "b", "event_name": "a", "bot_verified": true, "outcome": "success" }),
        ])
        .await;
        node.expect_rows(&[("SELECT metric_value FROM events WHERE id = 'a'", "-0.0")]);
        let sql = "SELECT sum(db_version - 1), max(duration_ms) FROM events WHERE duration_ms = $1";
        let response = node.post(
            "/v1/sql",
            &json!({ "sql": sql, "params": [double], "format": "csv" }),
        );
        assert_eq!(
            response.body,
            "sum(events.db_version - Int64(1)),max(events.duration_ms)\n9223372036854775806,0.9707969213500991\n"
        );
        let distinct = "bot_verified IS DISTINCT FROM true AND outcome = 'error'";
        assert_eq!(
            track(&node, &json!({ "event": "a", "filters": [distinct] })),
            0.0
        );
    }
}

#[tokio::test]
async fn aggregates_skip_nan_in_analytics() {
    for node in [Node::hot(&[]), Node::lake()] {
        let mut batch = BatchBuilder::new(TenantId::default(), 1_024);
        for value in [1.0, f64::NAN, f64::INFINITY] {
            batch.row(None, |row| {
                row.str(Column::Id, &value.to_string());
                row.str(Column::EventType, "metric");
                row.str(Column::EventName, "m");
                row.int(Column::Timestamp, 1_760_000_000_000_000);
                row.float(Column::MetricValue, value);
            });
        }
        let client = node.server.client().await;
        let published = client.publish(batch.finish().expect("rows")).await;
        assert_eq!(published.expect("stored").accepted, 3);
        node.store([json!({ "id": "3", "event_name": "m", "metric_value": 3 })])
            .await;
        for (aggregate, value) in [("avg", 2.0), ("sum", 4.0), ("min", 1.0), ("max", 3.0)] {
            assert_eq!(
                track(
                    &node,
                    &json!({ "event": "m", "aggregate": aggregate, "field": "metric_value", "since": "100 years" })
                ),
                value
            );
        }
        node.expect_rows(&[("SELECT id FROM events WHERE isnan(metric_value)", "NaN")]);
    }
}

#[tokio::test]
async fn arrow_results_keep_the_released_time_unit() {
    let node = Node::hot(&[]);
    let client = node.server.client().await;
    let sql = "SELECT date_bin('1 day', timestamp), timestamp::TIMESTAMP FROM events GROUP BY 1, 2";
    for (year, unit) in [("2025", "Nanosecond"), ("0001", "Microsecond")] {
        let time = format!("{year}-01-01T00:00:00Z");
        node.store([json!({ "id": year, "event_name": "a", "timestamp": time })])
            .await;
        for column in client.query(sql).await.unwrap()[0].columns() {
            assert!(
                format!("{:?}", column.data_type()).contains(unit),
                "{column:?}"
            );
            assert_eq!(column.null_count(), 0);
        }
    }
}

mod long {
    use super::*;

    #[test]
    fn random_statements_agree_with_duckdb_without_optimizations() {
        // A test of the query crate keeps this table complete.
        let rows = include_str!("../../../docs/internals/optimizations.md").lines();
        let names = rows.filter_map(|row| Some(row.strip_prefix("| `")?.split_once('`')?.0));
        let names = Vec::from_iter(names);
        assert!(names.contains(&"search"), "{names:?}");
        compare_with_duckdb(&[&format!("disabled_optimizations={}", names.join(","))]);
    }

    #[tokio::test]
    async fn random_statements_agree_with_duckdb_on_three_nodes() {
        compare_on_three_nodes(&[]).await;
    }

    #[tokio::test]
    async fn random_statements_agree_with_duckdb_on_three_nodes_that_spill() {
        compare_on_three_nodes(&[SPILLING]).await;
    }
}
