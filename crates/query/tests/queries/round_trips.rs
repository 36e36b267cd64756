//! A lake in a bucket: the requests of a query overlap, and the cache answers when it is repeated.

use std::sync::Arc;

use watershed_lake::storage::{Files, S3};
use watershed_lake::{CompactionLimits, DeleteFilter, Lake};
use watershed_query::Engine;
use watershed_schema::{BatchBuilder, Column, Epoch, TenantId};

use crate::support::cold::{HOUR_US, LIMITS, SHARD, disk_cache, open_at, trace};
use crate::support::counting::Counting;
use crate::support::hot::Hot;
use crate::support::texts;

const FILES: usize = 40;
const ROWS: usize = 6;
const SUM: &str = "SELECT event_name, sum(duration_ms) FROM events GROUP BY 1 ORDER BY 1";
const SEARCH: &str =
    "SELECT * FROM events WHERE log_message LIKE '%0 of%' ORDER BY timestamp DESC LIMIT 100";

/// Hourly files that two tenants share.
struct Bucket {
    store: Arc<Counting>,
    dir: tempfile::TempDir,
}

impl Bucket {
    async fn filled() -> Self {
        let (store, dir) = (Counting::new(), tempfile::tempdir().expect("valid"));
        let (bucket, hot) = (Self { store, dir }, Hot::default());
        for hour in 0..FILES {
            for tenant in ["acme", "globex"] {
                let mut batch = BatchBuilder::new(TenantId::new(tenant).expect("valid"), 0);
                for n in 0..ROWS {
                    let at = i64::try_from(hour).expect("valid") * HOUR_US
                        + i64::try_from(n).expect("valid");
                    batch.row(None, |row| {
                        row.str(Column::Id, &format!("{hour}-{n}"));
                        row.str(Column::Ns, tenant);
                        row.str(Column::EventType, "log");
                        row.str(Column::EventName, &format!("name {}", n % 2));
                        row.int(Column::Timestamp, at);
                        row.str(Column::TraceId, &trace(n as u64));
                        row.str(Column::ActorId, &format!("user {n}"));
                        row.str(Column::LogMessage, &format!("{n} of {tenant}"));
                        row.float(Column::DurationMs, 1.0);
                    });
                }
                hot.push(SHARD, Arc::new(batch.finish().expect("valid")));
            }
        }
        let lake = bucket.lake(64, None).await;
        hot.archive(&lake, &[(SHARD, hot.tail(SHARD))]).await;
        bucket
    }

    /// A node that has just started, with its disk cache in this folder.
    async fn lake(&self, requests_max: usize, cache: Option<&str>) -> Lake {
        let s3 = S3 {
            requests_max,
            ..S3::default()
        };
        let mut files = Files::new(s3).with_buckets(Arc::clone(&self.store) as _);
        if let Some(cache) = cache {
            files = files.with_data_cache(disk_cache(&self.dir.path().join(cache)));
        }
        let warehouse = format!("s3://lake{}/warehouse", self.dir.path().display());
        open_at(&self.dir, &warehouse, files).await
    }

    async fn engine(&self, requests_max: usize, cache: Option<&str>) -> Engine {
        let lake = Arc::new(self.lake(requests_max, cache).await);
        Engine::new(Arc::new(Hot::default()), Some(lake), LIMITS)
    }

    fn requests(&self) -> usize {
        self.store.take(".parquet").values().sum()
    }
}

async fn rows(engine: &Engine, tenant: &str, sql: &str) -> Vec<Vec<String>> {
    let tenant = TenantId::new(tenant).expect("valid");
    texts(engine.sql(&tenant, sql, None).await)
        .await
        .expect(sql)
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_of_scans_searches_and_lookups_overlap_and_are_not_repeated() {
    let bucket = Bucket::filled().await;
    let lookup = format!(
        "SELECT id FROM events WHERE trace_id = '{}' ORDER BY id",
        trace(1)
    );
    for (sql, count) in [(SUM, 2), (SEARCH, FILES), (&lookup, FILES)] {
        let expected = rows(&bucket.engine(1, None).await, "acme", sql).await;
        assert_eq!(expected.len(), count, "{sql}");
        let engine = bucket.engine(64, None).await;
        let (found, rounds) = bucket.store.rounds_of(rows(&engine, "acme", sql)).await;
        assert_eq!(found, expected, "{sql}");
        assert!(rounds.count <= FILES / 5, "{sql}: {rounds:?}");
        bucket.requests();
        assert_eq!(rows(&engine, "acme", sql).await, expected, "{sql}");
        assert_eq!(bucket.requests(), 0, "{sql}");
    }
    let narrow = bucket.engine(8, None).await;
    let (_, rounds) = bucket.store.rounds_of(rows(&narrow, "acme", SUM)).await;
    assert!(rounds.count >= FILES / 8, "{rounds:?}");
}

/// Files that one partition has read ahead and another has taken must not fill the window.
#[tokio::test(flavor = "multi_thread")]
async fn read_ahead_lasts_through_many_more_files_than_requests() {
    let bucket = Bucket::filled().await;
    let engine = bucket.engine(4, None).await;
    let (_, rounds) = bucket.store.rounds_of(rows(&engine, "acme", SUM)).await;
    assert!(rounds.count <= FILES / 4 + 4, "{rounds:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn error_and_limit_of_a_scan_end_its_read_ahead() {
    let bucket = Bucket::filled().await;
    let (engine, tenant) = (
        bucket.engine(64, None).await,
        TenantId::new("acme").unwrap(),
    );
    let failing = "SELECT count(*) FROM events WHERE CAST(log_message AS INT) = 1";
    let error = texts(engine.sql(&tenant, failing, None).await).await;
    let error = error.unwrap_err().to_string();
    assert!(
        error.contains("of acme") && !error.contains("globex"),
        "{error}"
    );
    let engine = bucket.engine(64, None).await;
    let first = rows(&engine, "acme", "SELECT log_message FROM events LIMIT 2").await;
    assert_eq!(first.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn cache_that_one_tenant_filled_shows_another_only_its_rows_and_no_deleted_ones() {
    const MESSAGES: &str = "SELECT DISTINCT log_message FROM events ORDER BY 1";
    let bucket = Bucket::filled().await;
    let expected = |tenant: &str, from: usize| {
        Vec::from_iter((from..ROWS).map(|n| vec![format!("{n} of {tenant}")]))
    };
    let first = bucket.engine(64, Some("cache")).await;
    assert_eq!(rows(&first, "acme", MESSAGES).await, expected("acme", 0));
    bucket.requests();
    let restarted = bucket.engine(64, Some("cache")).await;
    assert_eq!(
        rows(&restarted, "globex", MESSAGES).await,
        expected("globex", 0)
    );
    assert_eq!(bucket.requests(), 0);

    let filter = DeleteFilter::Tenant {
        ns: "acme".to_owned(),
        rows: Some("user 0".to_owned()).into(),
    };
    let (other_node, limits) = (bucket.lake(64, None).await, CompactionLimits::default());
    let deleted = other_node.delete(&filter, &limits, Epoch(9)).await;
    assert_eq!(deleted.unwrap().unwrap().rows, FILES as u64);
    let cached = || bucket.dir.path().join("cache").read_dir().unwrap().count();
    assert_eq!(cached(), FILES);
    let lake = bucket.lake(64, Some("cache")).await;
    lake.prune_disk_cache().await.unwrap();
    assert_eq!(cached(), 0);
    assert_eq!(
        rows(&restarted, "acme", MESSAGES).await,
        expected("acme", 1)
    );
}
