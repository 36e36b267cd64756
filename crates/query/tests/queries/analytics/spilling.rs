//! Queries that do not fit into memory spill, and have the results that they have in memory.

use std::time::Duration;

use serde_json::json;
use watershed_query::{Engine, ErrorKind, Limits, Optimization, QueryError, SpillSettings};
use watershed_reports::Analytics as _;
use watershed_schema::ShardId;
use watershed_test_support::{assert_contains, until};

use super::world::{DAY_US, DAY0_US, Event, LIMITS, SHARDS, World, request, tenant, world};
use crate::support::{spill_settings, texts};

const EVENTS: i64 = 15_000;
pub(super) const TIGHT: Limits = Limits {
    memory_bytes: 1 << 20,
    deadline: Duration::from_secs(600),
    ..LIMITS
};
pub(super) const GROUPS: &str = "SELECT count(*), sum(n * n) FROM (SELECT actor_id, event_name, \
    date_trunc('day', timestamp), count(*) n FROM events GROUP BY 1, 2, 3)";
pub(super) const SORTED: &str =
    "SELECT actor_id, timestamp FROM events ORDER BY 1 DESC NULLS FIRST, 2";

/// Half of the events are in the lake, a third has no actor, and another tenant has the same actors.
pub(super) async fn shop() -> World {
    let world = world(LIMITS).await;
    let mut random = fastrand::Rng::with_seed(41);
    for (owner, count) in [("shop", EVENTS), ("other", 500)] {
        let events = (0..count).map(|n| Event {
            at_us: DAY0_US + n * (3 * DAY_US / count),
            name: ["a", "a", "b", "c"][random.usize(..4)].to_owned(),
            actor: (n % 3 > 0).then(|| format!("{:>140}", random.u32(..12_000))),
            shard: random.u16(..SHARDS),
            ..Event::default()
        });
        world.push(owner, &Vec::from_iter(events));
    }
    world.archive(0.5).await;
    world
}

pub(super) async fn rows(engine: &Engine, sql: &str) -> Result<Vec<Vec<String>>, QueryError> {
    texts(engine.sql(&tenant("shop"), sql, None).await).await
}

async fn until_files_are_gone(engine: &Engine) {
    until("the files are gone", async || {
        engine.spill_usage().used_bytes == 0
    })
    .await;
}

async fn expect_same_results(statements: &[&str]) {
    let world = Box::pin(shop()).await;
    let refusing = world.engine_with(TIGHT);
    let spilling = refusing.clone().with_spilling(spill_settings());
    for sql in statements {
        let refused = rows(&refusing, sql).await.map(|rows| rows.len());
        assert!(
            matches!(refused, Err(QueryError::Memory { .. })),
            "{sql}: {refused:?}"
        );
        let expected = rows(&world.engine, sql).await.expect(sql);
        let before = spilling.spill_usage().written_bytes;
        assert!(rows(&spilling, sql).await.expect(sql) == expected, "{sql}");
        assert!(spilling.spill_usage().written_bytes > before, "{sql}");
        until_files_are_gone(&spilling).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn groupings_and_distinct_counts() {
    expect_same_results(&[
        GROUPS,
        "SELECT count(*), sum(n) FROM (SELECT count(*) n FROM events GROUP BY ROLLUP (actor_id, event_name))",
        "SELECT count(*), count(DISTINCT actor_id), count(DISTINCT id) FILTER (WHERE event_name = 'a') FROM events",
        "SELECT nullif(event_name, 'a'), count(DISTINCT actor_id), avg(_seq), count(DISTINCT _shard) \
         FROM events GROUP BY 1 ORDER BY 1",
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn joins() {
    expect_same_results(&[
        "SELECT count(*) FROM events JOIN (SELECT DISTINCT actor_id FROM events WHERE event_name = 'a') b USING (actor_id)",
        "SELECT count(*), count(a.timestamp), count(b.timestamp) FROM events a \
         FULL JOIN (SELECT * FROM events WHERE actor_id IS NOT NULL) b ON a.actor_id = b.actor_id AND a.timestamp < b.timestamp",
        "SELECT count(*) FROM events a WHERE NOT EXISTS \
         (SELECT 1 FROM events b WHERE a.actor_id = b.actor_id AND b.timestamp > a.timestamp AND b.actor_id IS NOT NULL)",
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sorts_and_windows() {
    expect_same_results(&[
        SORTED,
        &format!("{SORTED} LIMIT 20 OFFSET 12000"),
        "SELECT count(gap), max(gap) FROM (SELECT timestamp - lag(timestamp) \
         OVER (PARTITION BY actor_id ORDER BY timestamp) gap FROM events)",
        "SELECT sum(n) FROM (SELECT count(*) OVER (PARTITION BY actor_id) n FROM events)",
        "SELECT sum(n * _seq) FROM (SELECT _seq, row_number() OVER (ORDER BY actor_id, timestamp) n FROM events)",
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn analytics() {
    let world = shop().await;
    let limits = Limits {
        memory_bytes: 400_000,
        ..TIGHT
    };
    let spilling = world.engine_with(limits).with_spilling(spill_settings());
    let (shop, now_us) = (tenant("shop"), DAY0_US + 3 * DAY_US);
    macro_rules! compare {
        ($question:ident, $json:tt) => {
            let (question, before) = (request(json!($json)), spilling.spill_usage().written_bytes);
            let expected = world
                .engine
                .$question(&shop, &question, now_us)
                .await
                .unwrap();
            assert_eq!(
                spilling.$question(&shop, &question, now_us).await.unwrap(),
                expected
            );
            assert!(
                spilling.spill_usage().written_bytes > before,
                stringify!($question)
            );
        };
    }
    compare!(funnel, { "steps": [{ "event": "a" }, { "event": "b" }], "within": "1d" });
    compare!(cohort, { "anchor": { "event": "a" }, "activity": { "event": "b" }, "periods": 3, "granularity": "day" });
    compare!(track, { "event": "a", "aggregate": "unique" });
    compare!(sessions, { "gap": "12h", "every": "day", "by": "event_name" });
    compare!(paths, { "gap": "12h", "event": { "event": "a" } });
}

#[tokio::test(flavor = "multi_thread")]
async fn files_have_limits_and_end_with_their_query() {
    let world = shop().await;
    let with = |settings| world.engine_with(TIGHT).with_spilling(settings);
    let (bytes_max, free_bytes_min) = (100_000, u64::MAX);
    for (settings, reason) in [
        (
            SpillSettings {
                bytes_max,
                ..spill_settings()
            },
            "100000 bytes (setting query_disk)",
        ),
        (
            SpillSettings {
                free_bytes_min,
                ..spill_settings()
            },
            "kept for events",
        ),
    ] {
        let engine = with(settings);
        let error = rows(&engine, GROUPS).await.expect_err("refused");
        assert_eq!(error.kind(), ErrorKind::ResourceExhausted);
        assert_contains(&error.to_string(), reason);
        assert!(engine.spill_usage().written_bytes <= bytes_max);
        until_files_are_gone(&engine).await;
    }

    let folder = tempfile::tempdir().unwrap();
    let engine = with(SpillSettings {
        folder: folder.path().to_owned(),
        ..spill_settings()
    });
    let unread = engine
        .sql(&tenant("shop"), SORTED, None)
        .await
        .unwrap()
        .batches;
    assert!(engine.spill_usage().used_bytes > 0);
    // A crash could leave only files that have a name.
    assert_eq!(folder.path().read_dir().unwrap().count(), 0);
    drop(unread);
    until_files_are_gone(&engine).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_query_that_spills_has_the_longer_deadline() {
    let world = world(LIMITS).await;
    world.push_columns("shop", &[json!({ "timestamp": 0, "event_name": "a" })]);
    world.hot.stalled_shard.send_replace(Some(ShardId(0)));
    let seconds = Duration::from_secs;
    let engine = world
        .engine_with(Limits {
            deadline: seconds(2),
            ..LIMITS
        })
        .with_spilling(spill_settings())
        .with_spill_deadline(seconds(4));
    let limit_ms = async |off, requested| match engine
        .clone()
        .without(off)
        .sql(&tenant("shop"), GROUPS, requested)
        .await
    {
        Err(QueryError::Deadline { ms }) => ms,
        other => panic!("{:?}", other.err()),
    };
    let spilling: &[_] = &[Optimization::InMemory];
    let limits = tokio::join!(
        limit_ms(&[], None),
        limit_ms(spilling, None),
        limit_ms(spilling, Some(seconds(3)))
    );
    assert_eq!(limits, (2_000, 4_000, 3_000));
}
