//! `ORDER BY timestamp LIMIT n`: results against a sorted list, and the amount of data read.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use arrow::util::pretty::pretty_format_batches;
use fastrand::Rng;
use futures::TryStreamExt as _;
use watershed_query::{Engine, ErrorKind, QueryError};
use watershed_schema::{Seq, ShardId, TenantId};

use super::cold::{Cold, HOUR_US, LIMITS, SHARD, number};
use super::hot::Hot;
use super::model::{Event, first_column, pick, query, stage, timestamp};

const TENANT: &str = "default";

struct World {
    cold: Cold,
    hot: Arc<Hot>,
    rng: Rng,
    events: Vec<Event>,
}

impl World {
    async fn new() -> Self {
        Self {
            cold: Cold::new().await,
            hot: Arc::default(),
            rng: Rng::with_seed(7),
            events: Vec::new(),
        }
    }

    /// Three shards with many equal and late times: in mixed files, the tenant's table and the hot tier.
    async fn random() -> Self {
        let mut world = Self::new().await;
        for round in 0..12 {
            if round == 5 {
                world.cold.lake = world
                    .cold
                    .lake
                    .with_own_tables([TenantId::default()])
                    .await
                    .expect("creates");
            }
            let (shard, start) = (ShardId(round % 3), world.rng.i64(-3..30));
            let times: Vec<_> = (0..30).map(|_| start + world.rng.i64(0..8)).collect();
            let mut events = world.add(shard, TENANT, times);
            if round % 2 == 0 {
                events.extend(world.add(shard, "other", [1, 50]));
            }
            if round < 8 {
                world.archive(shard, &events).await;
            }
        }
        world
    }

    fn add(
        &mut self,
        shard: ShardId,
        tenant: &str,
        times_us: impl IntoIterator<Item = i64>,
    ) -> Vec<Event> {
        let mut events = Vec::new();
        for at_us in times_us {
            let trace = Some(format!("t{}", at_us / 2 + self.rng.i64(0..20)));
            events.push(Event {
                trace,
                ..Event::random(&mut self.rng, tenant, at_us)
            });
        }
        self.hot.push_events(shard, &events);
        self.events.extend_from_slice(&events);
        events
    }

    async fn archive(&self, shard: ShardId, events: &[Event]) {
        self.cold
            .commit(vec![stage(&self.cold.lake, shard, events).await])
            .await;
    }

    fn engine(&self) -> Engine {
        Engine::new(
            Arc::clone(&self.hot) as _,
            Some(Arc::new(self.cold.lake.clone())),
            LIMITS,
        )
    }

    async fn query(&self, sql: &str) -> Vec<String> {
        query(&self.engine(), TENANT, sql).await
    }
}

type Condition = (&'static str, fn(&Event) -> bool);

const CONDITIONS: [Condition; 6] = [
    ("true", |_| true),
    ("actor_id = 'm' AND _tier <> ''", |e| {
        e.actor.as_deref() == Some("m")
    }),
    ("actor_id LIKE '%zz%' OR db_version = 7", |e| {
        e.actor.iter().any(|id| id.contains("zz")) || e.number == Some(7)
    }),
    (
        "timestamp < '1970-01-01T00:00:00.000020Z' AND http_url IS NULL",
        |e| e.at_us < 20,
    ),
    ("upper(actor_id) > 'L' AND upper(actor_id) < 'O'", |e| {
        matches!(e.actor.as_deref(), Some("m" | "n"))
    }),
    ("actor_id = 'missing'", |_| false),
];

#[tokio::test(flavor = "multi_thread")]
async fn results_equal_a_sorted_list() {
    let (world, mut rng) = (World::random().await, Rng::with_seed(1));
    for round in 0..48 {
        let (condition, matches) = CONDITIONS[round % CONDITIONS.len()];
        let (order, sign, best) = pick(&mut rng, &[("DESC", -1, "max"), ("ASC", 1, "min")]);
        let (limit, offset) = (pick(&mut rng, &[1, 3, 20, 500]), pick(&mut rng, &[0, 0, 4]));
        let matching = world
            .events
            .iter()
            .filter(|event| event.tenant == TENANT && matches(event));
        let is_grouped = round >= 24;
        let name = |event: &Event| {
            if is_grouped {
                event.trace.clone().unwrap()
            } else {
                event.id.clone()
            }
        };
        let mut sorted: Vec<_> = matching
            .map(|event| (sign * event.at_us, name(event)))
            .collect();
        sorted.sort();
        let mut seen = BTreeSet::new();
        sorted.retain(|(_, name)| seen.insert(name.clone()));
        let mut sql = if is_grouped {
            format!(
                "SELECT trace_id, {best}(timestamp) AS t FROM events WHERE {condition} GROUP BY 1"
            )
        } else {
            let rest = if rng.u8(..4) == 0 { ", *" } else { "" };
            format!("SELECT e.id AS name, e.timestamp AS t{rest} FROM events e WHERE {condition}")
        };
        if round >= 36 {
            sql += &format!(
                " HAVING t {} {}",
                if sign < 0 { '<' } else { '>' },
                timestamp(15)
            );
            sorted.retain(|(key, _)| *key > sign * 15);
        }
        sql += &format!(" ORDER BY t {order}, 1 LIMIT {limit} OFFSET {offset}");
        let expected: Vec<_> = sorted
            .into_iter()
            .skip(offset)
            .take(limit)
            .map(|(_, name)| name)
            .collect();
        assert_eq!(world.query(&sql).await, expected, "{sql}");
    }
    // These look like searches, but need older events too.
    for sql in [
        "SELECT trace_id || '/' || count(*) FROM events GROUP BY trace_id ORDER BY max(timestamp) DESC, trace_id",
        "SELECT trace_id FROM events GROUP BY 1 ORDER BY min(timestamp) DESC, 1",
        "SELECT id || count(*) OVER () FROM events ORDER BY timestamp DESC, id",
        "SELECT id, db_version AS timestamp FROM events ORDER BY 2 DESC, id",
    ] {
        assert_eq!(
            world.query(&format!("{sql} LIMIT 3")).await,
            world.query(sql).await[..3],
            "{sql}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn keyset_pages_add_up_while_events_arrive() {
    let mut world = World::random().await;
    let select = "SELECT concat_ws(' ', timestamp::BIGINT, _shard, _seq) FROM events";
    let order = "ORDER BY timestamp DESC, _shard DESC, _seq DESC";
    let expected = world.query(&format!("{select} {order}")).await;
    let (mut found, mut cursor) = (Vec::new(), String::new());
    while found.len() < expected.len() {
        let page = world
            .query(&format!("{select} {cursor} {order} LIMIT 70"))
            .await;
        let last: Vec<i64> = page
            .last()
            .unwrap()
            .split(' ')
            .map(|part| part.parse().unwrap())
            .collect();
        let (time, shard, seq) = (timestamp(last[0]), last[1], last[2]);
        cursor = format!(
            "WHERE timestamp <= {time} AND (timestamp < {time} OR _shard < {shard} OR _shard = {shard} AND _seq < {seq})"
        );
        found.extend(page);
        world.add(SHARD, TENANT, [100]);
    }
    assert_eq!(found, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_needed_files_and_batches_are_read() {
    let mut world = World::new().await;
    world.cold.fill(40, 64, 20).await;
    assert_eq!(
        number(&world.engine(), "SELECT count(*) FROM events").await,
        40 * 64
    );
    assert_eq!(
        world.cold.store.take(".parquet").len(),
        0,
        "counted from manifests"
    );
    for batch in 0..20 {
        world.add(
            ShardId(1),
            TENANT,
            (0..1_024).map(|n| (50 + batch) * HOUR_US + n),
        );
    }
    let [lake, hot] = [20, 60].map(|hour| timestamp(hour * HOUR_US));
    let traces = "GROUP BY 1 ORDER BY max(timestamp) DESC LIMIT 10";
    for (rest, files_max, batches_max) in [
        ("ORDER BY timestamp DESC LIMIT 100".to_owned(), 0, 3),
        (
            "WHERE actor_id LIKE '%z%' ORDER BY timestamp DESC LIMIT 100".to_owned(),
            0,
            3,
        ),
        (
            format!("WHERE timestamp >= {hot} ORDER BY timestamp LIMIT 100"),
            0,
            3,
        ),
        (traces.to_owned(), 0, 3),
        ("ORDER BY timestamp LIMIT 100".to_owned(), 2, 0),
        (
            format!("WHERE timestamp < {lake} ORDER BY timestamp DESC LIMIT 100"),
            2,
            0,
        ),
        (format!("WHERE timestamp < {lake} {traces}"), 2, 0),
    ] {
        let rows = world
            .query(&format!("SELECT trace_id FROM events {rest}"))
            .await
            .len();
        assert!(
            rest.ends_with(&format!("LIMIT {rows}")),
            "{rest}: {rows} rows"
        );
        let files = world.cold.store.take(".parquet").len();
        let batches = world.hot.batches_read.swap(0, Ordering::Relaxed);
        assert!(
            files <= files_max && batches <= batches_max,
            "{rest}: {files} files, {batches} batches"
        );
    }
    let sql = "EXPLAIN SELECT id FROM events WHERE event_name LIKE '%needle%'";
    let rows = world
        .engine()
        .showing_storage(true)
        .sql(&TenantId::default(), sql, None)
        .await
        .unwrap();
    let plan = pretty_format_batches(&rows.batches.try_collect::<Vec<_>>().await.unwrap())
        .unwrap()
        .to_string();
    let scan = plan
        .lines()
        .find(|line| line.contains("DataSourceExec"))
        .unwrap();
    assert_eq!(scan.matches("needle").count(), 1, "{scan}");
}

#[tokio::test(flavor = "multi_thread")]
async fn rare_actor_is_read_in_one_pass() {
    let (mut world, mut expected) = (World::new().await, Vec::new());
    for shard in 0..10 {
        let mut event = Event::random(&mut world.rng, TENANT, i64::from(shard));
        event.actor = Some("rare".to_owned());
        expected.push(event.id.clone());
        world.hot.push_events(ShardId(shard), &[event]);
    }
    let sql = "SELECT id FROM events WHERE actor_id = 'rare' ORDER BY timestamp LIMIT 100";
    assert_eq!(world.query(sql).await, expected);
    assert_eq!(world.hot.batches_read.load(Ordering::Relaxed), 1 + 10);
}

const NEWEST: &str = "SELECT id FROM events ORDER BY timestamp DESC LIMIT 3";

#[tokio::test(flavor = "multi_thread")]
async fn trimming_between_the_steps_does_not_change_the_result() {
    let mut world = World::new().await;
    let events = world.add(SHARD, TENANT, [4, 3, 2, 1]);
    world.hot.stall_after.send_replace(Some(1));
    let trim = async {
        world
            .hot
            .pages
            .subscribe()
            .wait_for(|pages| *pages == 2)
            .await
            .unwrap();
        world.archive(SHARD, &events).await;
        *world.hot.trimmed.lock() = Some(Seq(5));
        world.hot.stall_after.send_replace(None);
    };
    let (found, trimmed) = tokio::join!(
        world.query(NEWEST),
        tokio::time::timeout(Duration::from_secs(60), trim)
    );
    trimmed.expect("there is a second step");
    assert!(found.iter().eq(events[..3].iter().map(|event| &event.id)));
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_search_streams_rows_and_reports_where_to_continue() {
    let mut world = World::new().await;
    let newest = world.add(SHARD, TENANT, [30, 10]);
    let stalled = world.add(ShardId(1), TENANT, [20]);
    let rest = [stalled[0].id.clone(), newest[1].id.clone()];
    for (seconds, resumes) in [(60, true), (8, false)] {
        let deadline = Some(Duration::from_secs(seconds));
        world.hot.stalled_shard.send_replace(Some(ShardId(1)));
        let mut rows = world
            .engine()
            .sql(&TenantId::default(), NEWEST, deadline)
            .await
            .unwrap()
            .batches;
        assert_eq!(
            first_column(&rows.try_next().await.unwrap().unwrap()),
            [newest[0].id.as_str()]
        );
        if resumes {
            world.hot.stalled_shard.send_replace(None);
            let batches: Vec<_> = rows.try_collect().await.unwrap();
            assert_eq!(
                batches.iter().flat_map(first_column).collect::<Vec<_>>(),
                rest
            );
            continue;
        }
        let error = rows.try_next().await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::DeadlineExceeded);
        world.hot.stalled_shard.send_replace(None);
        let message = error.to_string();
        assert!(
            message.contains("back to 1970-01-01T00:00:00.000021Z"),
            "{message}"
        );
        let (_, condition) = message.split_once("add the condition ").unwrap();
        assert_eq!(
            world
                .query(&NEWEST.replace("ORDER", &format!("WHERE {condition} ORDER")))
                .await,
            rest
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_search_fails_on_the_same_rows_as_a_quick_one() {
    let mut world = World::new().await;
    for (shard, at_us, actor) in [(0, 30, "1"), (0, 10, "word"), (1, 20, "1")] {
        let event = Event {
            trace: Some("same".to_owned()),
            actor: Some(actor.to_owned()),
            ..Event::random(&mut world.rng, TENANT, at_us)
        };
        world.hot.push_events(ShardId(shard), &[event]);
    }
    let rows = "FROM events WHERE CAST(actor_id AS INT) = 1";
    let groups = "GROUP BY 1 ORDER BY max(timestamp) DESC";
    for (sql, fails) in [
        (format!("{rows} ORDER BY timestamp DESC LIMIT 2"), false),
        (format!("{rows} ORDER BY timestamp DESC LIMIT 3"), true),
        (format!("{rows} {groups} LIMIT 2"), true),
    ] {
        for stalled in [None, Some(ShardId(1))] {
            let (engine, tenant) = (world.engine(), TenantId::default());
            let sql = format!("SELECT trace_id {sql}");
            world.hot.stalled_shard.send_replace(stalled);
            let all = async {
                let mut batches = engine.sql(&tenant, &sql, None).await?.batches;
                while batches.try_next().await?.is_some() {
                    world.hot.stalled_shard.send_replace(None);
                }
                Ok::<_, QueryError>(())
            };
            let error = all.await.err().map(|error| error.to_string());
            assert_eq!(
                error.as_ref().map(|error| error.contains("'word'")),
                fails.then_some(true),
                "{sql}, stalled: {stalled:?}: {error:?}"
            );
        }
    }
}
