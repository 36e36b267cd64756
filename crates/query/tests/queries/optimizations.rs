//! Each optimization applies when it is on, does not when it is off, and keeps the result.

use std::sync::Arc;

use watershed_lake::CompactionLimits;
use watershed_lake::storage::Files;
use watershed_query::{Engine, Lookup, Optimization};
use watershed_schema::{BatchBuilder, Column, Epoch, TenantId};
use watershed_test_support::assert_contains;

use crate::support::cluster::cluster;
use crate::support::cold::{Cold, HOUR_US, LIMITS, SHARD, open_with, session, trace};
use crate::support::hot::Hot;
use crate::support::{spill_settings, texts};

const FUNNEL: &str = "SELECT actor_id, \
    window_funnel('1h', timestamp, _shard, _seq, event_name = 'name 0', event_name = 'name 1') \
    FROM events GROUP BY 1 ORDER BY 1";

/// A sign of an optimization, besides the engine's count of its uses.
enum Sign {
    /// `EXPLAIN` has this text only with it.
    Plan(&'static str),
    /// It reads from fewer files and hot batches.
    FewerReads,
    /// It changes only how values are computed.
    None,
}

/// A statement that the optimization applies to. Without one, it is about the lookup of a trace.
fn case(optimization: Optimization) -> (Option<&'static str>, Sign) {
    let (sql, sign) = match optimization {
        Optimization::DirectLookup => return (None, Sign::None),
        Optimization::Search => (
            "SELECT id FROM events ORDER BY timestamp DESC LIMIT 3",
            Sign::Plan("Search: newest first"),
        ),
        Optimization::KeysFirst => (
            "SELECT id FROM events WHERE person_id = 'user 7' ORDER BY id",
            Sign::None,
        ),
        Optimization::HotIds => (
            "SELECT id FROM events WHERE actor_id = 'user 7' ORDER BY id",
            Sign::None,
        ),
        Optimization::WordIndex => (
            "SELECT id FROM events WHERE json_get(properties, 'n') = '7' ORDER BY id",
            Sign::None,
        ),
        Optimization::HeaderCounts | Optimization::ManifestCounts => {
            ("SELECT count(*) FROM events", Sign::FewerReads)
        }
        Optimization::TimeBuckets => (
            "SELECT date_trunc('hour', timestamp), count(*) FROM events GROUP BY 1 ORDER BY 1",
            Sign::FewerReads,
        ),
        Optimization::CachedStates => (
            "SELECT date_trunc('hour', timestamp), count(*) FROM events GROUP BY 1 ORDER BY 1",
            Sign::None,
        ),
        Optimization::PreparedPacks => (
            "SELECT events, count(*) FROM persons GROUP BY 1 ORDER BY 1",
            Sign::Plan("StreamingTableExec"),
        ),
        Optimization::FileConstants => ("SELECT max(service_name) FROM events", Sign::FewerReads),
        Optimization::Dictionaries => (
            "SELECT count(*) FROM events WHERE upper(event_name) = 'NAME 1'",
            Sign::None,
        ),
        Optimization::SharedDistinct => (
            "SELECT count(DISTINCT actor_id) FROM events",
            Sign::Plan("SharedDistinct"),
        ),
        Optimization::SinglePhase => (FUNNEL, Sign::Plan("mode=SinglePartitioned")),
        Optimization::SubstringSearch => (
            "SELECT count(*) FROM events WHERE actor_id ILIKE '%R 1%'",
            Sign::Plan("contains_ignoring_case("),
        ),
        Optimization::DerivedColumns => (
            "SELECT sum(json_number(properties, 'n')) FROM events",
            Sign::None,
        ),
        Optimization::Distribution => (
            "SELECT actor_id, count(*) FROM events GROUP BY 1 ORDER BY 1",
            Sign::Plan("Stage 1 on 3 nodes, shuffled by actor_id"),
        ),
        Optimization::InMemory => (
            "SELECT actor_id, count(*) FROM events GROUP BY 1 ORDER BY 1",
            Sign::Plan("  SortExec"),
        ),
    };
    (Some(sql), sign)
}

struct World {
    cold: Cold,
    hot: Arc<Hot>,
}

/// The outcome of a case in one engine.
struct Run {
    rows: Vec<Vec<String>>,
    plan: String,
    reads: usize,
    uses: u64,
}

impl World {
    /// Three hours of events. The first two are one file each, and the last is hot.
    async fn new() -> Self {
        Self::of(Cold::new().await, HOUR_US).await
    }

    /// The same events within an hour. Those of the lake are in one settled file.
    async fn settled() -> Self {
        let mut cold = Cold::new().await;
        cold.lake = open_with(&cold.dir, Files::default().with_row_group_rows(256)).await;
        let world = Self::of(cold, 1_000).await;
        let limits = CompactionLimits::default();
        world
            .cold
            .lake
            .compact(&limits, Epoch(1))
            .await
            .expect("compacts");
        world
    }

    async fn of(cold: Cold, step_us: i64) -> Self {
        let hot = Arc::new(Hot::default());
        for hour in 0..3 {
            let mut batch = BatchBuilder::new(TenantId::default(), 0);
            for n in 0..200_u32 {
                batch.row(None, |row| {
                    row.str(Column::Id, &format!("{hour}-{n}"));
                    row.str(Column::Ns, "default");
                    row.str(Column::EventType, "track");
                    row.str(Column::EventName, &format!("name {}", n % 3));
                    row.int(Column::Timestamp, hour * step_us + i64::from(n));
                    row.str(Column::ServiceName, "shop");
                    row.str(Column::TraceId, &trace(u64::from(n % 50)));
                    row.str(Column::SessionId, &session(u64::from(n % 9)));
                    row.str(Column::ActorId, &format!("user {}", n % 20));
                    row.json(Column::Properties, &format!(r#"{{"a":1,"n":{n}}}"#));
                });
            }
            hot.push(SHARD, Arc::new(batch.finish().expect("rows")));
            if hour < 2 {
                hot.archive(&cold.lake, &[(SHARD, hot.tail(SHARD))]).await;
            }
        }
        Self { cold, hot }
    }

    async fn run(&self, optimization: Optimization, off: &[Optimization]) -> Run {
        let lake = self.cold.restarted_lake().await;
        let mut engine = Engine::new(Arc::clone(&self.hot) as _, Some(Arc::new(lake)), LIMITS);
        if optimization == Optimization::Distribution {
            engine = cluster(&engine).remove(0);
        }
        let (engine, tenant) = (
            engine
                .with_spilling(spill_settings())
                .without(off)
                .showing_storage(true),
            TenantId::default(),
        );
        let query = async |sql: &str| {
            texts(engine.sql(&tenant, sql, None).await)
                .await
                .expect(sql)
        };
        let (sql, pages) = (case(optimization).0, self.hot.page_count());
        self.cold.store.take("");
        let rows = if let Some(sql) = sql {
            query(sql).await
        } else {
            let found = engine.lookup(&tenant, Lookup::Trace, &trace(7)).await;
            Vec::from_iter(
                found
                    .expect("reads")
                    .chunks(64)
                    .map(|bytes| vec![format!("{bytes:?}")]),
            )
        };
        let files: usize = self.cold.store.take(".parquet").values().sum();
        let (reads, uses) = (
            files + self.hot.page_count() - pages,
            engine.queries_using(optimization),
        );
        let plan = query(&format!("EXPLAIN {}", sql.unwrap_or("SELECT 1"))).await;
        Run {
            rows,
            plan: plan.concat().concat(),
            reads,
            uses,
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_optimization_applies_only_when_on_and_keeps_the_result() {
    let worlds = [World::new().await, Box::pin(World::settled()).await];
    let has_one_core = std::thread::available_parallelism().unwrap().get() == 1;
    for &optimization in Optimization::ALL {
        let (name, (sql, sign)) = (optimization.as_str(), case(optimization));
        // With one partition, DataFusion aggregates in one phase itself.
        if has_one_core && sql == Some(FUNNEL) {
            continue;
        }
        let world = &worlds[usize::from(optimization == Optimization::DerivedColumns)];
        let on = world.run(optimization, &[]).await;
        let off = world.run(optimization, &[optimization]).await;
        let all_off = world.run(optimization, Optimization::ALL).await;
        assert_eq!((on.uses, off.uses, all_off.uses), (1, 0, 0), "{name}");
        assert!(!on.rows.is_empty(), "{name}");
        assert_eq!((&off.rows, &all_off.rows), (&on.rows, &on.rows), "{name}");
        match sign {
            Sign::Plan(text) => {
                assert_contains(&on.plan, text);
                assert!(!off.plan.contains(text), "{name}: {}", off.plan);
            }
            Sign::FewerReads => assert!(on.reads < off.reads, "{name}: {} reads", on.reads),
            Sign::None => {}
        }
    }
}

#[test]
fn names_are_parsed_documented_and_measured() {
    let unknown = "serach".parse::<Optimization>().unwrap_err().to_string();
    for &optimization in Optimization::ALL {
        let name = optimization.as_str();
        assert_eq!(name.parse::<Optimization>().unwrap(), optimization);
        assert_contains(&unknown, name);
        assert_contains(
            include_str!("../../../../docs/internals/optimizations.md"),
            &format!("| `{name}` |"),
        );
        // That one needs a cluster, and has a benchmark of its own.
        if optimization != Optimization::Distribution {
            assert_contains(
                include_str!("../../../../bench/optimizations.py"),
                &format!("\"{name}\": "),
            );
        }
    }
}
