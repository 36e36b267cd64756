//! A join with few keys opens only their files, and has the result of one that reads everything.

use std::sync::Arc;

use watershed_lake::storage::Files;
use watershed_lake::{CompactionLimits, DeleteFilter};
use watershed_query::Engine;
use watershed_query::Optimization::{self, KeysFirst};
use watershed_schema::{BatchBuilder, Column, Epoch, TenantId};

use super::merged::run;
use crate::support::cold::{Cold, HOUR_US, LIMITS, SHARD, open_with, trace};
use crate::support::hot::Hot;

struct World(Cold, Arc<Hot>);

impl World {
    /// A file for each hour, and a hot batch that continues the traces of the first. So does another tenant.
    async fn new(hours: u32) -> Self {
        let (mut cold, hot) = (Cold::new().await, Arc::new(Hot::default()));
        let files = Files::default().with_local(Arc::clone(&cold.store) as _);
        cold.lake = open_with(&cold.dir, files.with_row_group_rows(128)).await;
        for hour in 0..=hours {
            for tenant in ["default", "other"] {
                let mut batch = BatchBuilder::new(TenantId::new(tenant).expect("a tenant"), 0);
                for n in 0..100 {
                    let key = hour % hours + n / 4 * 1_000;
                    batch.row(None, |row| {
                        row.str(Column::Id, &format!("{tenant} {hour} {n}"));
                        row.str(Column::Ns, tenant);
                        row.str(Column::EventType, "track");
                        row.str(Column::EventName, ["a", "b", "c"][n as usize % 3]);
                        row.int(Column::Timestamp, i64::from(hour) * HOUR_US + i64::from(n));
                        if n % 7 != 2 {
                            row.str(Column::TraceId, &trace(key.into()));
                        }
                        if n % 2 == 0 {
                            row.str(Column::ActorId, &format!("u{key}"));
                        }
                        if hour < 2 && n == hour {
                            row.str(Column::AnonymousId, "device");
                        }
                    });
                }
                hot.push(SHARD, Arc::new(batch.finish().expect("rows")));
            }
            if hour < hours {
                hot.archive(&cold.lake, &[(SHARD, hot.tail(SHARD))]).await;
            }
        }
        Self(cold, hot)
    }

    fn engine(&self, off: &[Optimization]) -> Engine {
        let lake = Some(Arc::new(self.0.lake.clone()));
        Engine::new(Arc::clone(&self.1) as _, lake, LIMITS).without(off)
    }
}

const LOOKUPS: [&str; 4] = [
    "SELECT id FROM events WHERE trace_id IN (SELECT trace_id FROM events WHERE actor_id = 'u1')",
    "SELECT b.id FROM events a LEFT JOIN events b ON a.trace_id = b.trace_id WHERE a.actor_id = 'u1'",
    "SELECT id FROM events WHERE trace_id IN (SELECT trace_id FROM (SELECT trace_id FROM events WHERE event_name = 'b' GROUP BY 1)
       WHERE trace_id IN (SELECT trace_id FROM events WHERE actor_id = 'u1'))",
    "SELECT id FROM events WHERE person_id = 'u0'",
];

#[tokio::test(flavor = "multi_thread")]
async fn lookup_opens_no_file_without_its_keys() {
    let world = World::new(20).await;
    for sql in LOOKUPS.map(|sql| format!("{sql} ORDER BY 1")) {
        let files = async |off| {
            let engine = world.engine(off);
            let rows = run(&engine, &sql).await.expect(&sql);
            // The first run has loaded the Bloom filters and the links.
            world.0.store.take("");
            run(&engine, &sql).await.expect(&sql);
            (rows, world.0.store.take(".parquet").len())
        };
        let ((rows, few), (expected, all)) = (files(&[]).await, files(&[KeysFirst]).await);
        assert!(few <= 2 && all >= 20, "{few} and {all} files: {sql}");
        assert!(
            rows.len() > 2 && !rows.concat().contains("other"),
            "{rows:?}"
        );
        assert_eq!(rows, expected, "{sql}");
    }
    let user = DeleteFilter::Tenant {
        ns: "default".to_owned(),
        rows: Some("u1".to_owned()).into(),
    };
    let limits = CompactionLimits::default();
    world.0.lake.delete(&user, &limits, Epoch(1)).await.unwrap();
    assert_eq!(run(&world.engine(&[]), LOOKUPS[0]).await.unwrap(), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn join_with_many_keys_changes_sides_unless_its_rows_are_selected_too() {
    let world = World::new(20).await;
    for (more, swaps) in [("true", 1), ("event_name = 'b'", 0)] {
        let sql = format!(
            "SELECT id FROM events a WHERE {more} AND EXISTS (SELECT 1 FROM events b
               WHERE a.trace_id = b.trace_id AND a.id < b.id AND b.event_name = 'a') ORDER BY 1"
        );
        let (engine, plain) = (world.engine(&[]), world.engine(&[KeysFirst]));
        let rows = run(&engine, &sql).await.unwrap();
        assert!(rows.len() > 100 && rows == run(&plain, &sql).await.unwrap());
        assert_eq!(engine.queries_using(KeysFirst), swaps);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn newest_rows_of_a_join_are_looked_up() {
    let world = World::new(20).await;
    let (engine, plain) = (world.engine(&[]), world.engine(&[KeysFirst]));
    let join = |partner: &str, order: &str| {
        format!(
            "SELECT concat(a.id, b.id) FROM events b JOIN events a USING (trace_id) WHERE a.event_name = 'a' AND {partner}
               AND a.timestamp >= '1970-01-01' ORDER BY a.timestamp {order}, 1 LIMIT 9"
        )
    };
    let first = run(&engine, &join("true", "ASC")).await.unwrap();
    // In the last, the newest events have no partners.
    for (sql, files) in [
        (join("true", "ASC"), 1..4),
        (join("true", "DESC"), 1..4),
        (join("b.id NOT LIKE '%0 %'", "DESC"), 20..21),
    ] {
        world.0.store.take("");
        let rows = run(&engine, &sql).await.unwrap();
        let read = world.0.store.take(".parquet").len();
        assert!(files.contains(&read), "{read} files: {sql}");
        assert!(rows.len() == 9 && !rows.concat().contains("other"));
        assert_eq!(rows, run(&plain, &sql).await.unwrap());
    }
    let user = DeleteFilter::Tenant {
        ns: "default".to_owned(),
        rows: Some("u0".to_owned()).into(),
    };
    let limits = CompactionLimits::default();
    world.0.lake.delete(&user, &limits, Epoch(1)).await.unwrap();
    let left = run(&engine, &join("true", "ASC")).await.unwrap();
    assert!(first.concat().contains("default 0 0") && !left.concat().contains("default 0 0"));
}

/// Each has the columns `k` and `id`.
const SIDES: [&str; 12] = [
    "SELECT trace_id AS k, id FROM events",
    "SELECT trace_id AS k, id FROM events WHERE actor_id = 'u0'",
    "SELECT trace_id AS k, id FROM events WHERE actor_id IN ('u1', 'u2000')",
    "SELECT trace_id AS k, id FROM events WHERE actor_id = 'absent'",
    "SELECT trace_id AS k, id FROM events WHERE id LIKE '%7'",
    "SELECT trace_id AS k, max(id) AS id FROM events GROUP BY 1 HAVING count(*) > 3",
    "SELECT trace_id AS k, max(id) AS id FROM events GROUP BY ROLLUP (trace_id)",
    "SELECT max(trace_id) AS k, event_name AS id FROM events GROUP BY 2",
    "SELECT trace_id AS k, id FROM events ORDER BY id DESC LIMIT 30",
    "SELECT trace_id AS k, lag(id) OVER (ORDER BY id) AS id FROM events",
    "SELECT y.trace_id AS k, x.id FROM events x FULL JOIN events y ON x.actor_id = y.actor_id AND y.event_name = 'a'",
    "SELECT trace_id AS k, id FROM events WHERE actor_id IN (SELECT actor_id FROM events WHERE id LIKE '%0')",
];
const JOINS: [&str; 9] = [
    "concat(a.id, b.id) FROM a JOIN b ON a.k = b.k",
    "concat(a.id, b.id) FROM a LEFT JOIN b ON a.k = b.k",
    "concat(a.id, b.id) FROM a RIGHT JOIN b ON a.k = b.k AND a.id < b.id",
    "concat(a.id, b.id) FROM a FULL JOIN b ON a.k = b.k",
    "k FROM a INTERSECT SELECT k FROM b",
    "id FROM a WHERE k IN (SELECT k FROM b)",
    "id FROM a WHERE k NOT IN (SELECT k FROM b)",
    "id FROM a WHERE NOT EXISTS (SELECT 1 FROM b WHERE a.k = b.k)",
    "id FROM a WHERE id LIKE '%1' OR k IN (SELECT k FROM b)",
];

#[tokio::test(flavor = "multi_thread")]
async fn random_joins_keep_their_results() {
    let (world, mut rng) = (
        World::new(2).await,
        fastrand::Rng::with_seed(watershed_test_support::seed(1)),
    );
    let (on, off) = (world.engine(&[]), world.engine(&[KeysFirst]));
    for (join, side) in JOINS.iter().flat_map(|join| SIDES.map(|side| (join, side))) {
        let mut sides = [side, SIDES[rng.usize(1..5)]];
        rng.shuffle(&mut sides);
        let sql = format!(
            "WITH a AS ({}), b AS ({}) SELECT {join} ORDER BY 1",
            sides[0], sides[1]
        );
        assert_eq!(
            run(&on, &sql).await.expect(&sql),
            run(&off, &sql).await.expect(&sql),
            "{sql}"
        );
    }
    assert!(on.queries_using(KeysFirst) > 15);
}
