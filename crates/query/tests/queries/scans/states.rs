//! Cached states of aggregates save reads, and never change a result.

use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use watershed_lake::storage::Files;
use watershed_lake::{CompactionLimits, DeleteFilter, STATE_CACHE_BYTES_DEFAULT};
use watershed_query::{Engine, Limits, Optimization, WorkAhead};
use watershed_schema::{BatchBuilder, Column, DAY_US, Epoch, TenantId};

use super::cold::{Cold, HOUR_US, LIMITS, SHARD, disk_cache, open_with, trace};
use super::hot::Hot;
use super::merged::{ROWS, Table, run};
use crate::support::cluster::cluster;
use crate::support::texts;

/// Two tenants in the same files, whose slices are short.
struct World {
    cold: Cold,
    hot: Arc<Hot>,
    rng: Rng,
}

impl World {
    async fn new(seed: u64, state_bytes: usize) -> Self {
        let mut cold = Cold::new().await;
        let files = Files::default().with_local(Arc::clone(&cold.store) as _);
        let files = files.with_row_group_rows(64).with_state_cache(state_bytes);
        cold.lake = open_with(&cold.dir, files).await;
        Self {
            cold,
            hot: Arc::default(),
            rng: Rng::with_seed(seed),
        }
    }

    /// Empties the memory, and keeps states on disk from now on.
    async fn restart(&mut self) -> Engine {
        let files = Files::default().with_local(Arc::clone(&self.cold.store) as _);
        let files = files.with_state_folder(disk_cache(&self.cold.dir.path().join("states")), 1);
        self.cold.lake = open_with(&self.cold.dir, files).await;
        self.engine(&[])
    }

    fn state_files(&self) -> Vec<std::path::PathBuf> {
        let files = self.cold.dir.path().join("states").read_dir();
        Vec::from_iter(files.expect("lists").flatten().map(|file| file.path()))
    }

    fn engine(&self, off: &[Optimization]) -> Engine {
        let lake = Some(Arc::new(self.cold.lake.clone()));
        Engine::new(Arc::clone(&self.hot) as _, lake, LIMITS).without(off)
    }

    /// Adds events within an hour from this time.
    fn add(&mut self, from_us: i64) {
        for (tenant, rows) in [("default", 120), ("other", 10)] {
            let (mut batch, rng) = (
                BatchBuilder::new(TenantId::new(tenant).expect("a tenant"), 0),
                &mut self.rng,
            );
            for _ in 0..rows {
                batch.row(None, |row| {
                    row.str(Column::Id, &rng.u64(..).to_string());
                    row.str(Column::Ns, tenant);
                    row.str(Column::EventType, "trace");
                    row.str(Column::EventName, &format!("{tenant} {}", rng.u8(..3)));
                    row.int(Column::Timestamp, from_us + rng.i64(0..60) * 60_000_000);
                    row.str(Column::TraceId, &trace(rng.u64(..1_000)));
                    row.str(Column::ActorId, &format!("user {}", rng.u8(..9)));
                    row.json(
                        Column::Attributes,
                        &format!(r#"{{"plan":"p{}"}}"#, rng.u8(..4)),
                    );
                    if rng.bool() {
                        row.float(Column::DurationMs, f64::from(rng.u8(..)) / 4.0);
                    }
                });
            }
            self.hot
                .push(SHARD, Arc::new(batch.finish().expect("rows")));
        }
    }

    async fn archive(&self) {
        self.hot
            .archive(&self.cold.lake, &[(SHARD, self.hot.tail(SHARD))])
            .await;
    }

    async fn delete(&self, actor: &str) {
        let rows = Some(actor.to_owned()).into();
        let filter = DeleteFilter::Tenant {
            ns: "default".to_owned(),
            rows,
        };
        let limits = CompactionLimits::default();
        while self
            .cold
            .lake
            .delete(&filter, &limits, Epoch(1))
            .await
            .expect("deletes")
            .is_some()
        {}
    }

    /// The result, and the reads of data files for it.
    async fn counted(&self, engine: &Engine, sql: &str) -> (Vec<String>, usize) {
        self.cold.store.take("");
        let rows = run(engine, sql).await.expect(sql);
        (rows, self.cold.store.take(".parquet").values().sum())
    }

    async fn state_bytes(&self) -> usize {
        self.cold.lake.pin().await.expect("pins").states().bytes()
    }
}

/// `{}` is a condition on the time.
const STATEMENTS: [&str; 12] = [
    "SELECT count(*) FROM events WHERE {}",
    "SELECT count(*), sum(duration_ms), avg(duration_ms), min(timestamp) FROM events WHERE {}",
    "SELECT event_name, count(duration_ms), max(duration_ms) FROM events WHERE {} GROUP BY 1 ORDER BY 1",
    "SELECT attributes.plan, count(*) FILTER (WHERE duration_ms > 9) FROM events WHERE {} GROUP BY 1 ORDER BY 1 LIMIT 3",
    "SELECT attributes.plan, count(*) FILTER (WHERE duration_ms > 19) FROM events WHERE {} GROUP BY 1 ORDER BY 1 LIMIT 3",
    "SELECT date_bin('20 minutes', timestamp), count(*) FROM events WHERE {} AND attributes.plan = 'p1' GROUP BY 1 ORDER BY 1",
    "SELECT actor_id, median(duration_ms), count(DISTINCT event_name) FROM events WHERE {} GROUP BY 1 ORDER BY 1",
    "SELECT actor_id, first_value(id ORDER BY timestamp DESC, id) FROM events WHERE {} GROUP BY 1 ORDER BY 1",
    "SELECT event_type, count(*), value_counts(event_name) FROM events WHERE {} AND event_type = 'trace' GROUP BY 1",
    "SELECT count(*), sum(n * n) FROM (SELECT trace_id, id, count(*) AS n FROM events WHERE {} GROUP BY 1, 2)",
    "SELECT count(*) FROM events WHERE {} AND duration_ms > (SELECT avg(duration_ms) FROM events WHERE {})",
    "SELECT a, count(*) FROM (SELECT actor_id AS a FROM events WHERE {} UNION ALL SELECT event_name FROM events) GROUP BY 1 ORDER BY 1",
];

/// The bounds often equal the times of events.
fn random_range(rng: &mut Rng) -> String {
    let mut bound = |operators: [&str; 2], hours| match rng.u8(..4) {
        0 => "true".to_owned(),
        _ => format!(
            "timestamp {} to_timestamp_micros({})",
            operators[rng.usize(..2)],
            rng.i64(hours) * HOUR_US + rng.i64(0..2) * rng.i64(0..60) * 60_000_000
        ),
    };
    format!(
        "{} AND {}",
        bound([">", ">="], 22..25),
        bound(["<", "<="], 24..27)
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn results_stay_exact_between_late_events_merges_and_deletions() {
    // The small cache evicts, and takes only the smallest states.
    for (seed, state_bytes) in [(1, STATE_CACHE_BYTES_DEFAULT), (2, 48 << 10)] {
        let mut world = World::new(seed, state_bytes).await;
        let (on, off) = (world.engine(&[]), world.engine(Optimization::ALL));
        let distributed = cluster(&on).remove(0);
        for round in 0..4 {
            for hour in [22, 23, 24, 24, 25] {
                world.add(hour * HOUR_US);
                world.archive().await;
            }
            if round % 2 == 1 {
                world
                    .cold
                    .lake
                    .compact(&CompactionLimits::default(), Epoch(1))
                    .await
                    .unwrap();
            }
            if round >= 2 {
                world.delete(&format!("user {round}")).await;
            }
            world.add(23 * HOUR_US);
            for statement in STATEMENTS {
                let sql = statement.replace("{}", &random_range(&mut world.rng));
                let tenant =
                    TenantId::new(["default", "default", "other"][world.rng.usize(..3)]).unwrap();
                let rows = async |engine: &Engine| {
                    texts(engine.sql(&tenant, &sql, None).await)
                        .await
                        .expect(&sql)
                };
                let expected = rows(&off).await;
                for engine in [&on, &on, &distributed] {
                    assert_eq!(rows(engine).await, expected, "{seed}, {round}: {sql}");
                }
            }
            assert!((1..=state_bytes).contains(&world.state_bytes().await));
        }
        assert!(on.queries_using(Optimization::CachedStates) > 80);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_aggregate_reads_only_new_files_and_only_for_its_tenant() {
    let mut world = World::new(1, STATE_CACHE_BYTES_DEFAULT).await;
    for hour in 0..4 {
        world.add(hour * HOUR_US);
        world.archive().await;
    }
    let (on, off) = (
        world.engine(&[]),
        world.engine(&[Optimization::CachedStates]),
    );
    let sql = "SELECT event_name, count(*) FROM events GROUP BY 1 ORDER BY 1";
    let (rows, first_reads) = world.counted(&on, sql).await;
    assert_eq!(world.counted(&on, sql).await, (rows, 0));
    let theirs = texts(on.sql(&TenantId::new("other").unwrap(), sql, None).await)
        .await
        .unwrap();
    assert_eq!(
        Vec::from_iter(theirs.iter().map(|row| &row[0])),
        ["other 0", "other 1", "other 2"]
    );

    world.add(HOUR_US);
    world.archive().await;
    let (rows, reads) = world.counted(&on, sql).await;
    assert_eq!(rows, run(&off, sql).await.unwrap());
    assert!(
        (1..first_reads / 2).contains(&reads),
        "{reads} of {first_reads}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn moved_range_reads_only_the_slice_at_its_edge() {
    let table = Table::of_traces(ROWS).await.unchecked().await;
    let sql = |from| {
        format!(
            "SELECT actor_id, sum(http_status) FROM events WHERE timestamp >= to_timestamp_micros({from}) GROUP BY 1 ORDER BY 1"
        )
    };
    let (on, off) = (
        table.engine(&[]),
        table.engine(&[Optimization::CachedStates]),
    );
    let expected = run(&off, &sql(150)).await.unwrap();
    run(&on, &sql(0)).await.unwrap();
    table.keep_only(&[1]).await;
    assert_eq!(run(&on, &sql(150)).await, Ok(expected));
    assert!(run(&off, &sql(150)).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn results_that_depend_on_more_than_the_rows_are_not_cached() {
    let table = Table::of_traces(ROWS).await;
    let engine = table.engine(&[]);
    for value in [
        "sum(random())",
        "count(*) FILTER (WHERE uuid() < '8')",
        "count(person_id)",
    ] {
        let sql = format!("SELECT count(*), {value} FROM events");
        run(&engine, &sql).await.expect(&sql);
        assert_eq!(engine.queries_using(Optimization::CachedStates), 0, "{sql}");
    }
    for _ in 0..2 {
        let error = run(&engine, "SELECT sum(1 / http_status) FROM events")
            .await
            .unwrap_err();
        assert!(error.contains("zero"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn aggregates_with_our_own_functions_are_cached() {
    let table = Table::of_traces(ROWS).await;
    let engine = table.engine(&[]);
    let requests =
        "_requests(actor_id, NULL, NULL, 1, duration_ms, is_error, is_request, sample_weight)";
    let values = [
        requests,
        "count(*) FILTER (WHERE has_word(log_message, 'paid'))",
        "max(_duration_bucket(duration_ms))",
        "min(error_fingerprint), min(log_template(log_message)), min(http_route)",
    ];
    for (before, value) in (0..).zip(values) {
        let sql = format!("SELECT count(*), {value} FROM events");
        run(&engine, &sql).await.expect(&sql);
        let cached = engine.queries_using(Optimization::CachedStates);
        assert_eq!(cached, before + 1, "{sql}");
    }
}

/// The slices at the start of the range go straight to the query, while other files are scanned.
#[tokio::test(flavor = "multi_thread")]
async fn busy_queries_with_cut_and_whole_files_all_end() {
    let mut world = World::new(1, STATE_CACHE_BYTES_DEFAULT).await;
    for hour in [0, 0, 0, 0, 1, 2] {
        world.add(hour * HOUR_US);
        world.archive().await;
    }
    let limits = CompactionLimits::default();
    world.cold.lake.compact(&limits, Epoch(1)).await.unwrap();
    let (lake, deadline) = (Arc::new(world.cold.lake.clone()), Duration::from_secs(60));
    let engine = Engine::new(world.hot, Some(lake), Limits { deadline, ..LIMITS });
    let count = async |n: u32| {
        let sql = format!(
            "SELECT count(*) FROM events WHERE timestamp > to_timestamp_micros(0) AND id <> '{n}'"
        );
        run(&engine, &sql).await.expect(&sql)
    };
    let expected = count(0).await;
    for round in 1..40 {
        let counts = futures::future::join_all((0..6).map(|n| count(6 * round + n))).await;
        assert_eq!(counts, vec![expected.clone(); 6]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn large_states_count_against_the_query_and_are_not_kept() {
    let mut world = World::new(1, 1 << 20).await;
    for hour in 0..4 {
        world.add(hour * HOUR_US);
        world.archive().await;
    }
    let sql = "SELECT count(*), sum(length(t)) FROM \
        (SELECT repeat(lpad(id, 20, '0'), 500) AS t FROM events GROUP BY 1)";
    let expected = ["480", "4800000"];
    assert_eq!(run(&world.engine(&[]), sql).await.unwrap(), expected);
    assert_eq!(world.state_bytes().await, 0);
    let limits = Limits {
        memory_bytes: 2 << 20,
        ..LIMITS
    };
    let lake = Some(Arc::new(world.cold.lake.clone()));
    let small = Engine::new(Arc::clone(&world.hot) as _, lake, limits);
    let error = run(&small, sql).await.unwrap_err();
    assert!(error.contains("more memory than 2097152 bytes"), "{error}");
    assert_eq!(small.queries_using(Optimization::CachedStates), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn states_of_erased_rows_leave_with_the_other_caches() {
    let mut world = World::new(1, STATE_CACHE_BYTES_DEFAULT).await;
    for hour in 0..3 {
        world.add(hour * HOUR_US);
        world.archive().await;
    }
    let (engine, sql) = (
        world.engine(&[]),
        "SELECT actor_id FROM events GROUP BY 1 ORDER BY 1",
    );
    assert_eq!(run(&engine, sql).await.unwrap()[0], "user 0");
    world.cold.lake.prune_disk_cache().await.unwrap();
    assert!(world.state_bytes().await > 0);
    world.delete("user 0").await;
    world.cold.lake.prune_disk_cache().await.unwrap();
    assert_eq!(world.state_bytes().await, 0);
    assert_eq!(run(&engine, sql).await.unwrap()[0], "user 1");
}

#[tokio::test(flavor = "multi_thread")]
async fn states_are_computed_ahead_for_what_was_used_twice() {
    let mut world = World::new(1, STATE_CACHE_BYTES_DEFAULT).await;
    let (engine, now_us) = (world.engine(&[]), chrono::Utc::now().timestamp_micros());
    world.add(now_us - 2 * DAY_US);
    world.archive().await;
    let [twice, once] = ["event_name", "actor_id"].map(|key| {
        format!("SELECT {key}, count(*) FROM events WHERE timestamp > now() - INTERVAL '7 days' GROUP BY 1 ORDER BY 1")
    });
    for sql in [&twice, &twice, &once] {
        run(&engine, sql).await.unwrap();
    }
    world.add(now_us - DAY_US);
    world.archive().await;
    WorkAhead::new(&engine, Duration::ZERO).for_used().await;
    let expected = run(&world.engine(Optimization::ALL), &twice).await.unwrap();
    assert_eq!(world.counted(&engine, &twice).await, (expected, 0));
    assert!(world.counted(&engine, &once).await.1 > 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn work_ahead_does_not_repeat_what_it_cannot_keep() {
    // Each state is too large, or all of them together are.
    for (value, files, is_futile) in [("array_agg(id)", 2, true), ("sum(length(id))", 60, false)] {
        let mut world = World::new(1, 24 << 10).await;
        let (engine, sql) = (
            world.engine(&[]),
            format!("SELECT count(*), {value} FROM events"),
        );
        let reads_ahead = async |world: &World| {
            world.cold.store.take("");
            WorkAhead::new(&engine, Duration::ZERO).for_used().await;
            world.cold.store.take(".parquet").len()
        };
        for day in 0..files {
            world.add(day * DAY_US);
            world.archive().await;
        }
        for _ in 0..2 {
            assert!(world.counted(&engine, &sql).await.1 > 0, "{sql}");
        }
        assert!(reads_ahead(&world).await > 0, "{sql}");
        for _ in 0..2 {
            assert_eq!(reads_ahead(&world).await, 0, "{sql}");
        }
        world.add(files * DAY_US);
        world.archive().await;
        assert_eq!(reads_ahead(&world).await == 0, is_futile, "{sql}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn states_outlive_a_restart_but_not_damage_or_erasure() {
    let mut world = World::new(1, STATE_CACHE_BYTES_DEFAULT).await;
    for hour in 0..3 {
        world.add(hour * HOUR_US);
        world.archive().await;
    }
    let sql = "SELECT actor_id, max(event_name), count(*) FROM events GROUP BY 1 ORDER BY 1";
    let after_restart = async |world: &mut World| {
        let engine = world.restart().await;
        world.cold.lake.prune_disk_cache().await.unwrap();
        let (rows, reads) = world.counted(&engine, sql).await;
        (rows, reads > 0)
    };
    let (rows, _) = after_restart(&mut world).await;
    assert_eq!(after_restart(&mut world).await, (rows.clone(), false));
    for path in world.state_files() {
        let mut bytes = std::fs::read(&path).unwrap();
        bytes[200] ^= 1;
        std::fs::write(path, bytes).unwrap();
    }
    for reads in [true, false] {
        assert_eq!(after_restart(&mut world).await, (rows.clone(), reads));
    }
    let (engine, other) = (world.restart().await, TenantId::new("other").unwrap());
    let theirs = texts(engine.sql(&other, sql, None).await).await.unwrap();
    assert!(theirs[0][1].starts_with("other"), "{theirs:?}");

    // Another node erases while this one is down.
    world.cold.lake = open_with(&world.cold.dir, Files::default()).await;
    world.delete("user 0").await;
    let stale = world.state_files();
    assert_eq!(run(&world.restart().await, sql).await.unwrap(), rows[3..]);
    world.cold.lake.prune_disk_cache().await.unwrap();
    assert!(!stale.is_empty() && stale.iter().all(|path| !path.exists()));
}
