//! Metric points are stored in the order of their series, and a scan reads only the wanted pages.

use std::sync::Arc;

use watershed_lake::{CompactionLimits, FileFilter};
use watershed_query::Engine;
use watershed_schema::{BatchBuilder, Column, Epoch, GeneratedId, PointTime, TenantId};

use super::cold::{Cold, SHARD};
use super::hot::Hot;
use crate::support::texts;

const METRICS: u128 = 10;
/// A page has about 20 000 rows, so a merged file has three.
const STEPS: i64 = 5_000;

fn id(metric: u128, seconds: i64) -> GeneratedId {
    GeneratedId::point(metric, PointTime { seconds, nanos: 0 }, 0)
}

/// Archives points that arrive in the order of time, with the last metric first.
async fn archive(
    cold: &Cold,
    hot: &Hot,
    tenant: &str,
    steps: impl Iterator<Item = i64>,
    has_series: bool,
) {
    let mut batch = BatchBuilder::new(TenantId::new(tenant).expect("a tenant"), 0);
    for (step, metric) in steps.flat_map(|step| (0..METRICS).rev().map(move |n| (step, n))) {
        batch.row(None, |row| {
            row.str(Column::Id, id(metric, step).as_str());
            row.str(Column::Ns, tenant);
            row.str(Column::EventType, "metric");
            row.str(Column::EventName, "point");
            row.int(Column::Timestamp, step);
            row.str(Column::MetricName, &format!("m{metric}"));
            if has_series {
                row.str(Column::MetricSeries, &format!("m{metric} 0"));
            }
        });
    }
    hot.push(SHARD, Arc::new(batch.finish().expect("rows")));
    hot.archive(&cold.lake, &[(SHARD, hot.tail(SHARD))]).await;
}

async fn compact(cold: &Cold) {
    let limits = CompactionLimits::default();
    let compacted = cold.lake.compact(&limits, Epoch(1)).await;
    compacted.expect("compacts").expect("has work");
}

async fn run(engine: &Engine, sql: &str) -> Vec<String> {
    let rows = texts(engine.sql(&TenantId::default(), sql, None).await).await;
    rows.expect(sql).concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn merge_sorts_points_by_series_after_those_without() {
    let (cold, hot) = (Cold::new().await, Hot::default());
    for file in 0..6 {
        archive(
            &cold,
            &hot,
            "default",
            [file + 6, file].into_iter(),
            file % 3 != 1,
        )
        .await;
    }
    compact(&cold).await;
    let pinned = cold.lake.pin().await.unwrap();
    let files = pinned.files(&FileFilter::default()).await.unwrap();
    let footer = pinned.footer(&files[0].path, files[0].size).await.unwrap();
    assert_eq!(footer.row_group(0).column(0).bloom_filter_offset(), None);
    let (engine, sql) = (
        cold.engine(),
        "SELECT concat(metric_series, '@', timestamp) FROM events",
    );
    let sorted = run(
        &engine,
        &format!("{sql} ORDER BY metric_series NULLS FIRST, timestamp"),
    )
    .await;
    assert_eq!((files.len(), sorted.len()), (1, 120));
    assert_eq!(run(&engine, sql).await, sorted);
}

#[tokio::test(flavor = "multi_thread")]
async fn name_series_and_id_of_a_point_skip_pages() {
    for last_tenant in ["default", "other"] {
        let (cold, hot) = (Cold::new().await, Hot::default());
        for file in 0..5 {
            archive(&cold, &hot, "default", (file..STEPS).step_by(5), true).await;
        }
        archive(&cold, &hot, last_tenant, STEPS..STEPS + 1, true).await;
        compact(&cold).await;
        let engine = cold.engine().showing_storage(true);
        for (condition, rows) in [
            ("metric_name = 'm1'".to_owned(), STEPS),
            ("metric_name IN ('m0', 'm2')".to_owned(), 2 * STEPS),
            ("metric_series = 'm1 0'".to_owned(), STEPS),
            (format!("id = '{}'", id(1, 77).as_str()), 1),
        ] {
            let sql = format!(
                "SELECT count(*) FILTER (WHERE _seq <= 50000) FROM events WHERE {condition}"
            );
            assert_eq!(run(&engine, &sql).await, [rows.to_string()], "{condition}");
            let plan = run(&engine, &format!("EXPLAIN ANALYZE {sql}"))
                .await
                .concat();
            let (_, rest) = plan.split_once("pushdown_rows_pruned=").expect(&plan);
            let rejected = &rest[..rest.find([',', ']']).unwrap()];
            let thousands: f64 = rejected.strip_suffix(" K").unwrap_or("0").parse().unwrap();
            // Without pruning it is at least 40. The last page also has the other tenant's names.
            assert!(thousands < 30.0, "{last_tenant}: {condition}: {plan}");
        }
    }
}
