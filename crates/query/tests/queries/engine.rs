//! SQL over real batches and a real Iceberg table.

mod own_tables;
mod requests;
mod tiers;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::Int64Type;
use futures::TryStreamExt;
use watershed_catalog::SqliteCatalog;
use watershed_lake::{Lake, ShardRows, storage};
use watershed_query::{Engine, ErrorKind, HotTier, Limits, QueryError};
use watershed_schema::{BatchBuilder, Column, EventBatch, Seq, ShardId};
use watershed_test_support::tenant;

use crate::support::hot::Hot;

const HOUR_US: i64 = 3_600_000_000;
const SHARD: ShardId = ShardId(0);

/// Event `n` of a tenant: types, traces, hours and services repeat with different periods.
fn batch(owner: &str, events: std::ops::Range<u64>) -> Arc<EventBatch> {
    let mut builder = BatchBuilder::new(tenant(owner), 1024);
    for n in events {
        let at = HOUR_US * 10 + i64::try_from(n).expect("small") * HOUR_US / 7;
        builder.row(None, |row| {
            row.str(Column::Id, &format!("{owner}-{n}"));
            row.str(Column::Ns, owner);
            row.str(
                Column::EventType,
                ["trace", "log", "metric"][(n % 3) as usize],
            );
            row.str(Column::EventName, &format!("name {}", n % 5));
            row.int(Column::Timestamp, at);
            row.str(Column::TraceId, &format!("trace-{}", n % 11));
            row.str(Column::SessionId, &format!("session-{}", n % 4));
            row.str(Column::ServiceName, owner);
            row.json(Column::Attributes, &format!(r#"{{"n":{n}}}"#));
        });
    }
    Arc::new(builder.finish().expect("rows"))
}

/// Commits everything below `to` that the lake does not have.
async fn archive(hot: &Hot, lake: &Lake, to: Seq) {
    hot.archive(lake, &[(SHARD, to)]).await;
}

struct World {
    hot: Arc<Hot>,
    lake: Lake,
    engine: Engine,
    dir: tempfile::TempDir,
}

async fn world(limits: Limits) -> World {
    let dir = tempfile::tempdir().expect("a folder");
    let warehouse = format!("file://{}/warehouse", dir.path().display());
    let path = dir.path().join("catalog.db");
    let catalog = SqliteCatalog::open(&path, "watershed", &warehouse, storage::local())
        .await
        .expect("opens");
    let lake = Lake::open(Arc::new(catalog)).await.expect("opens");
    let hot = Arc::new(Hot::with_shards(1));
    let engine = Engine::new(
        Arc::clone(&hot) as Arc<dyn HotTier>,
        Some(Arc::new(lake.clone())),
        limits,
    );
    World {
        hot,
        lake,
        engine,
        dir,
    }
}

const LIMITS: Limits = Limits {
    deadline: Duration::from_secs(60),
    memory_bytes: 256 << 20,
    rows_max: 1_000_000,
};

impl World {
    async fn rows(&self, owner: &str, sql: &str) -> Result<Vec<RecordBatch>, QueryError> {
        self.engine
            .sql(&tenant(owner), sql, None)
            .await?
            .batches
            .try_collect()
            .await
    }

    async fn texts(&self, owner: &str, sql: &str) -> Vec<String> {
        let rows = self
            .rows(owner, sql)
            .await
            .unwrap_or_else(|error| panic!("{sql}: {error}"));
        rows.iter()
            .flat_map(|batch| {
                batch
                    .column(0)
                    .as_string::<i32>()
                    .iter()
                    .map(|text| text.unwrap_or("-").to_owned())
            })
            .collect()
    }

    async fn count(&self, owner: &str, sql: &str) -> i64 {
        let rows = self
            .rows(owner, sql)
            .await
            .unwrap_or_else(|error| panic!("{sql}: {error}"));
        rows.iter()
            .map(|batch| {
                batch
                    .column(0)
                    .as_primitive::<Int64Type>()
                    .iter()
                    .flatten()
                    .sum::<i64>()
            })
            .sum()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn another_tenants_rows_are_out_of_reach_in_every_form() {
    let world = world(LIMITS).await;
    world.hot.push(SHARD, batch("a", 0..40));
    world.hot.push(SHARD, batch("b", 0..40));
    archive(&world.hot, &world.lake, Seq(61)).await;
    let tables = [
        "events",
        "\"events\"",
        "public.events",
        "datafusion.public.events",
        "EVENTS",
    ];
    let forms = [
        "SELECT id FROM {t}",
        "SELECT id FROM {t} WHERE ns = 'b' OR true",
        "SELECT id FROM (SELECT * FROM {t}) x",
        "WITH events2 AS (SELECT * FROM {t}) SELECT id FROM events2",
        "SELECT id FROM {t} UNION ALL SELECT id FROM {t} WHERE ns <> 'a'",
        "SELECT y.id FROM {t} x JOIN {t} y ON x.session_id = y.session_id",
        "SELECT y.id FROM {t} x FULL OUTER JOIN {t} y ON y.ns = 'b'",
        "SELECT id FROM {t} x WHERE EXISTS (SELECT 1 FROM {t} y WHERE y.ns = 'b' OR y.ns = x.ns)",
        "SELECT first_value(id) OVER (PARTITION BY session_id ORDER BY ns DESC) FROM {t}",
        "SELECT max(id) FROM {t}",
        "SELECT (SELECT max(id) FROM {t})",
        "SELECT id FROM {t} AS \"events\" ORDER BY ns DESC LIMIT 5",
        "SELECT ns || id FROM {t} EXCEPT SELECT id FROM {t}",
    ];
    for form in forms {
        for table in tables {
            let sql = form.replace("{t}", table);
            let found = world.texts("a", &sql).await;
            assert!(!found.is_empty(), "{sql}");
            assert!(
                found
                    .iter()
                    .all(|id| id.contains("a-") && !id.contains("b-") || id == "-"),
                "{sql}: {found:?}"
            );
        }
    }
    assert_eq!(
        world.count("unknown", "SELECT count(*) FROM events").await,
        0
    );
    assert!(
        world
            .engine
            .trace(&tenant("unknown"), "trace-3")
            .await
            .expect("reads")
            .is_empty()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trace_is_whole_and_in_order() {
    let world = world(LIMITS).await;
    world.hot.push(SHARD, batch("a", 0..100));
    archive(&world.hot, &world.lake, Seq(51)).await;
    let trace = world
        .engine
        .trace(&tenant("a"), "trace-3")
        .await
        .expect("reads");
    let ids: Vec<_> = trace
        .iter()
        .map(|event| event.id.clone().expect("an id"))
        .collect();
    assert_eq!(
        ids,
        (0..100)
            .filter(|n| n % 11 == 3)
            .map(|n| format!("a-{n}"))
            .collect::<Vec<_>>()
    );
    assert_eq!(
        world
            .engine
            .session(&tenant("a"), "session-1")
            .await
            .expect("reads")
            .len(),
        25
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn limits_are_errors_and_never_silent_cuts() {
    let few = world(Limits {
        rows_max: 10,
        ..LIMITS
    })
    .await;
    few.hot.push(SHARD, batch("a", 0..11));
    let error = few
        .rows("a", "SELECT id FROM events")
        .await
        .expect_err("too long");
    assert!(
        matches!(error, QueryError::TooManyRows { limit: 10 }),
        "{error}"
    );
    assert_eq!(
        few.texts("a", "SELECT id FROM events LIMIT 10").await.len(),
        10
    );

    let small = world(Limits {
        memory_bytes: 200_000,
        ..LIMITS
    })
    .await;
    (0..20).for_each(|step| {
        small
            .hot
            .push(SHARD, batch("a", step * 1000..(step + 1) * 1000));
    });
    let error = small
        .rows("a", "SELECT id, attributes FROM events ORDER BY id DESC")
        .await
        .expect_err("too big");
    assert!(
        matches!(error, QueryError::Memory { limit: 200_000, .. }),
        "{error}"
    );

    let slow = small
        .engine
        .sql(
            &tenant("a"),
            "SELECT count(*) FROM events x, events y, events z",
            Some(Duration::ZERO),
        )
        .await;
    assert_eq!(
        slow.err().expect("too slow").kind(),
        ErrorKind::DeadlineExceeded
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_sql_is_the_callers_and_named() {
    let world = world(LIMITS).await;
    world.hot.push(SHARD, batch("a", 0..3));
    let cases = BTreeMap::from([
        ("SELECT nonsense FROM events", "nonsense"),
        ("SELECT * FROM other", "other"),
        (
            "SELECT * FROM information_schema.tables",
            "information_schema",
        ),
        ("SELECT * FROM '/etc/passwd'", "/etc/passwd"),
        ("SELEC 1", "SELEC"),
        ("SELECT nofunction(id) FROM events", "nofunction"),
        ("SELECT 1; SELECT 2", "more than one"),
        ("DROP TABLE events", "refused"),
    ]);
    for (sql, label) in cases {
        let error = world.rows("a", sql).await.expect_err(sql);
        assert_eq!(error.kind(), ErrorKind::InvalidArgument, "{sql}: {error}");
        assert!(error.to_string().contains(label), "{sql}: {error}");
    }
}
