//! Queries on three nodes have the results and the limits that they have on one.

use std::time::Duration;

use serde_json::json;
use watershed_memory::{MemoryBudget, Purpose};
use watershed_query::{DistributionSettings, Engine, Optimization, Progress, QueryError};
use watershed_reports::Analytics as _;
use watershed_schema::ShardId;
use watershed_test_support::{assert_contains, until};

use super::spilling::{GROUPS, SORTED, TIGHT, rows, shop};
use super::world::{DAY_US, DAY0_US, LIMITS, World, request, tenant, world};
use crate::support::cluster::{cluster, cluster_with};
use crate::support::spill_settings;

/// Visitors who sign in, in several files and in the hot tier. Another tenant links them differently.
async fn visitors() -> World {
    let world = world(LIMITS).await;
    let mut random = fastrand::Rng::with_seed(2);
    for owner in ["other", "shop"] {
        let events = (0..240).map(|n| {
            let name = ["a", "b", "c"][random.usize(..3)];
            let mut event = json!({ "timestamp": n * 1_000, "event_name": name, "anonymous_id": format!("v{}", random.u8(..40)), "http_status": n });
            if n % 5 == 0 {
                event["actor_id"] = json!(format!("{owner}-{}", random.u8(..20)));
            }
            event
        });
        world.push_columns(owner, &Vec::from_iter(events));
    }
    world.archive(0.7).await;
    world
}

/// The operators that run on all nodes.
async fn on_workers(engine: &Engine, sql: &str) -> String {
    let plans = rows(
        &engine.clone().showing_storage(true),
        &format!("EXPLAIN {sql}"),
    )
    .await
    .expect(sql);
    let stages = plans.iter().find(|row| row[0] == "stages");
    stages
        .and_then(|row| row[1].split("On this node").next())
        .unwrap_or_default()
        .to_owned()
}

/// Each case is a statement, a part of its plan, and whether that runs on all nodes.
async fn compare(cases: &[(&str, &str, bool)]) {
    let world = Box::pin(visitors()).await;
    let alone = world.engine_with(LIMITS).with_spilling(spill_settings());
    for off in [&[][..], &[Optimization::InMemory]] {
        let engine = cluster(&alone).remove(0).without(off);
        for &(sql, operator, is_distributed) in cases {
            assert_eq!(
                rows(&engine, sql).await.expect(sql),
                rows(&alone, sql).await.expect(sql),
                "{sql}"
            );
            let stages = on_workers(&engine, sql).await;
            assert_eq!(
                stages.contains(operator),
                is_distributed,
                "{off:?} {sql}\n{stages}"
            );
            assert_eq!(engine.distribution_counts().failed, 0, "{sql}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn groupings_sorts_and_joins_run_on_all_nodes() {
    compare(&[
            (GROUPS, "mode=Final", true),
            (SORTED, "SortExec", true),
            (
                "SELECT actor_id, percentile_cont(http_status, 0.3) FROM events GROUP BY 1 ORDER BY 1",
                "percentile_cont",
                true,
            ),
            (
                "SELECT id FROM events ORDER BY http_status DESC LIMIT 3 OFFSET 2",
                "TopK",
                true,
            ),
            (
                "SELECT count(DISTINCT anonymous_id) FROM events",
                "shuffled by",
                true,
            ),
            (
                "SELECT person_id, count(*) FROM events GROUP BY 1 ORDER BY 1",
                "person_of",
                true,
            ),
            (
                "SELECT count(*), count(a.id), count(b.id) FROM events a FULL JOIN events b ON lower(a.actor_id) = b.actor_id",
                "HashJoin",
                true,
            ),
            (
                "SELECT count(*) FROM events a LEFT JOIN events b USING (actor_id)",
                "IS NOT NULL",
                true,
            ),
            (
                "SELECT count(*) FROM events a WHERE NOT EXISTS (SELECT 1 FROM events b WHERE a.actor_id = b.actor_id)",
                "Anti",
                true,
            ),
            (
                "SELECT count(*) FROM events a JOIN events b ON (a.actor_id IS NOT DISTINCT FROM b.actor_id)",
                "IS NOT NULL",
                false,
            ),
]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_safe_windows_and_scans_run_on_all_nodes() {
    let window = |call| {
        format!(
            "SELECT id, {call} OVER (PARTITION BY upper(event_name) ORDER BY timestamp) FROM events ORDER BY 1"
        )
    };
    compare(&[            (&window("lag(actor_id)"), "Window", true),
            (&window("sum(http_status)"), "Window", true),
            (&window("lag(actor_id) IGNORE NULLS"), "Window", false),
            (
                &window("count(*) FILTER (WHERE actor_id IS NULL)"),
                "Window",
                false,
            ),
            (
                &window(
                    "lag(id) OVER (PARTITION BY upper(event_name) ORDER BY timestamp DESC), lag(id)",
                ),
                "Scan",
                true,
            ),
            (
                "SELECT id, rank() OVER (ORDER BY event_name) FROM events ORDER BY 1",
                "Window",
                false,
            ),
            (
                "SELECT count(id) FROM events WHERE http_status > (SELECT avg(http_status) FROM events)",
                "avg",
                true,
            ),
            (
                "SELECT count(event_name) FROM (SELECT event_name FROM events LIMIT 7)",
                "count",
                false,
            ),
            (
                "SELECT count(id) FROM events WHERE actor_id = 'shop-3'",
                "Stage",
                false,
            ),
            (
                "SELECT id FROM events ORDER BY timestamp DESC LIMIT 3",
                "Stage",
                false,
            ),
]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_statements_have_the_errors_of_one_node() {
    let world = Box::pin(visitors()).await;
    let alone = world.engine_with(LIMITS);
    let engine = cluster(&alone).remove(0);
    for sql in [
        "SELECT event_name, sum(9223372036854775807 - 0 * http_status) FROM events WHERE event_name = 'a' GROUP BY 1",
        "SELECT max(repeat(event_name, 2000000000)) FROM events WHERE http_status = 7",
        "SELECT (SELECT event_name FROM events GROUP BY 1)",
    ] {
        let expected = rows(&alone, sql).await.expect_err(sql).to_string();
        assert_eq!(
            rows(&engine, sql).await.expect_err(sql).to_string(),
            expected
        );
    }
    assert_eq!(engine.distribution_counts().failed, 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn analytics_resolve_persons_and_report_progress() {
    let world = Box::pin(visitors()).await;
    let alone = world.engine_with(LIMITS).with_spilling(spill_settings());
    let (shop, now_us, progress) = (tenant("shop"), DAY0_US + 3 * DAY_US, Progress::default());
    for off in [&[][..], &[Optimization::InMemory]] {
        let engine = cluster(&alone)
            .remove(0)
            .without(off)
            .watched(progress.clone());
        macro_rules! compare {
            ($method:ident, $json:tt) => {
                let request = request(json!($json));
                let expected = alone.$method(&shop, &request, now_us).await.unwrap();
                assert_eq!(
                    engine.$method(&shop, &request, now_us).await.unwrap(),
                    expected
                );
                let read = progress.so_far();
                assert!(read.lake_files > 0 && read.hot_events > 0, "{read:?}");
                assert_eq!(
                    (read.lake_events, read.hot_events),
                    (read.lake_events_planned, read.hot_events_planned)
                );
            };
        }
        compare!(funnel, { "steps": [{ "event": "a" }, { "event": "b" }], "within": "1d", "by": "event_name" });
        compare!(cohort, { "anchor": { "event": "a" }, "activity": { "event": "b" }, "periods": 3, "granularity": "day", "timezone": "Asia/Kolkata" });
        compare!(track, { "event": "a", "aggregate": "unique", "every": "day" });
        compare!(track, { "event": "a", "aggregate": "percentile", "q": 0.9, "field": "http_status" });
        let counts = engine.distribution_counts();
        assert_eq!((counts.coordinated, counts.failed), (4, 0));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn small_scans_and_other_builds_stay_local() {
    let world = Box::pin(visitors()).await;
    let alone = world.engine_with(LIMITS);
    for (rows_min, builds, expected) in [
        (100_000, [1, 1, 1], [0, 0]),
        (100, [1, 2, 2], [0, 0]),
        (100, [1, 2, 1], [0, 1]),
    ] {
        let nodes = cluster_with(|settings| {
            let build = builds[usize::try_from(settings.nodes.me().0).unwrap()];
            alone.clone().with_distribution(DistributionSettings {
                build,
                rows_min,
                ..settings
            })
        });
        assert_eq!(
            rows(&nodes[0], GROUPS).await.unwrap(),
            rows(&alone, GROUPS).await.unwrap()
        );
        assert_eq!(
            [1, 2].map(|at| nodes[at].distribution_counts().for_others),
            expected
        );
        assert_eq!(nodes[0].distribution_counts().failed, 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_have_the_memory_limit_of_the_coordinator_and_spill() {
    let world = shop().await;
    let nodes = cluster_with(|settings| {
        let limits = if settings.nodes.me().0 == 0 {
            TIGHT
        } else {
            LIMITS
        };
        world
            .engine_with(limits)
            .with_spilling(spill_settings())
            .with_distribution(settings)
    });
    let expected = rows(&world.engine, GROUPS).await.unwrap();
    assert_eq!(rows(&nodes[0], GROUPS).await.unwrap(), expected);
    // In memory, then spilling. With so little memory, the second may fail in the shuffle, too.
    assert_eq!(nodes[0].distribution_counts().coordinated, 2);

    let spilling = nodes[1].clone().without(&[Optimization::InMemory]);
    assert_eq!(rows(&spilling, GROUPS).await.unwrap(), expected);
    assert_eq!(spilling.distribution_counts().failed, 0);
    for node in &nodes {
        assert!(node.spill_usage().written_bytes > 0);
        until("the files are gone", async || {
            node.spill_usage().used_bytes == 0
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cancellation_deadline_and_a_lost_worker_free_all_memory() {
    let world = Box::pin(visitors()).await;
    let nodes = cluster_with(|settings| {
        world
            .engine_with(LIMITS)
            .with_memory(MemoryBudget::new(1 << 30))
            .with_distribution(settings)
    });
    let sql = "SELECT count(*) FROM events a JOIN events b USING (anonymous_id)";
    assert_contains(&on_workers(&nodes[0], sql).await, "HashJoin");
    let used = |node: &Engine| node.memory().used_bytes(Purpose::Query);
    let working = || {
        until("all nodes work", async || {
            nodes.iter().all(|node| used(node) > 0)
        })
    };
    let idle = || {
        until("all memory is free", async || {
            nodes.iter().all(|node| used(node) == 0)
        })
    };
    let expected = rows(&nodes[0], sql).await.unwrap();
    idle().await;

    world.hot.stalled_shard.send_replace(Some(ShardId(0)));
    tokio::select! {
        result = rows(&nodes[0], sql) => panic!("{result:?}"),
        () = working() => {}
    }
    idle().await;

    let late = nodes[0]
        .sql(&tenant("shop"), sql, Some(Duration::from_secs(1)))
        .await;
    assert!(matches!(late, Err(QueryError::Deadline { .. })));
    idle().await;

    let losing = async {
        working().await;
        nodes[1].shut_down();
        until("it starts again", async || {
            nodes[0].distribution_counts().failed == 1
        })
        .await;
        world.hot.stalled_shard.send_replace(None);
    };
    assert_eq!(
        tokio::join!(rows(&nodes[0], sql), losing).0.unwrap(),
        expected
    );
    idle().await;
}
