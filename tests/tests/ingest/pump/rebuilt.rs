//! The tables that are rebuilt from the events of a random workload equal the database, whatever fails.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use serde_json::{Map, Value};

use super::*;

const SCHEMA: &str = "
    CREATE TABLE plain (id int PRIMARY KEY, n int, large text, doc jsonb); ALTER TABLE plain ALTER large SET STORAGE EXTERNAL;
    CREATE TABLE whole (LIKE plain INCLUDING ALL); ALTER TABLE whole REPLICA IDENTITY FULL;
    CREATE TABLE parted (LIKE plain INCLUDING ALL) PARTITION BY RANGE (id);
    CREATE TABLE parted_0 PARTITION OF parted FOR VALUES FROM (0) TO (1000);
    CREATE PUBLICATION everything FOR ALL TABLES;
    INSERT INTO plain SELECT -id, 0, repeat(id::text, CASE WHEN id % 50 = 0 THEN 3000 ELSE 1 END) FROM generate_series(1, 9000) id;
    INSERT INTO whole (id) VALUES (-1); INSERT INTO parted (id) VALUES (0)";
const TABLES: [&str; 3] = ["plain", "whole", "parted"];

/// Rows by table and id, without their nulls.
type Tables = BTreeMap<(String, i64), Map<String, Value>>;

struct Workload {
    random: Rng,
    partitions: u32,
    columns: u32,
}

impl Workload {
    fn statement(&mut self) -> String {
        let (table, random) = (TABLES[self.random.usize(..3)], &mut self.random);
        let (ids, n) = (self.partitions * 1_000, random.u32(..1_000_000));
        let (id, some) = (
            random.u32(..ids),
            format!("abs(id) % 97 = {}", random.u32(..97)),
        );
        match random.u32(..100) {
            0..30 => format!(
                "INSERT INTO {table} (id, n, large, doc) SELECT id, {n}, repeat(md5(id::text), {}), jsonb_build_object('n', {n})
                 FROM generate_series({id}, least({id} + {}, {ids} - 1)) id ON CONFLICT (id) DO UPDATE SET n = excluded.n;",
                [1, 1, 200][random.usize(..3)],
                random.u32(..60)
            ),
            30..55 => format!("UPDATE {table} SET n = {n} WHERE {some};"),
            55..62 => format!("UPDATE {table} SET large = repeat('{n}', 900), doc = NULL WHERE {some} AND id > 0;"),
            62..75 => format!("UPDATE {table} SET id = {id} WHERE id = (SELECT min(id) FROM {table} WHERE {some}) AND NOT EXISTS (SELECT FROM {table} WHERE id = {id});"),
            75..87 => format!("DELETE FROM {table} WHERE {some};"),
            87..91 => format!("SAVEPOINT s; DELETE FROM {table} WHERE {some}; ROLLBACK TO s;"),
            91..95 => {
                self.partitions += 1;
                format!("CREATE TABLE parted_{ids} PARTITION OF parted FOR VALUES FROM ({ids}) TO ({ids} + 1000);")
            }
            95..99 => {
                self.columns += 1;
                let (new, old) = (self.columns, self.columns.saturating_sub(3));
                format!("ALTER TABLE {table} ADD c{new} text, DROP IF EXISTS c{old}; UPDATE {table} SET c{new} = n WHERE {some};")
            }
            _ if table == "plain" => String::new(),
            _ => format!("TRUNCATE {table};"),
        }
    }

    fn transactions(&mut self, count: usize) -> String {
        let mut transaction = |_| {
            let statements = String::from_iter((0..self.random.u8(1..4)).map(|_| self.statement()));
            format!("BEGIN; {statements} COMMIT;\n")
        };
        (0..count).map(&mut transaction).collect()
    }
}

fn in_database(postgres: &Postgres) -> Tables {
    let mut tables = Tables::new();
    for table in TABLES {
        for line in postgres
            .psql(&format!(
                "SELECT jsonb_strip_nulls(to_jsonb(t)) FROM {table} t"
            ))
            .lines()
        {
            let row: Map<String, Value> = serde_json::from_str(line).unwrap();
            tables.insert((table.to_owned(), row["id"].as_i64().unwrap()), row);
        }
    }
    tables
}

/// As `docs/reference/changes.md` describes it. Panics at a change that is stored twice.
async fn from_events(pair: &Pair) -> Tables {
    let sql = "SELECT concat_ws(chr(9), db_operation, db_table, coalesce(db_row_id, '0'), coalesce(db_after, '{}'),
          concat_ws(' ', db_version, db_lsn, context.ordinal, context.stream))
        FROM events WHERE db_operation <> 'GAP' ORDER BY db_version, db_operation <> 'READ', db_lsn, json_number(context, 'ordinal') NULLS FIRST";
    let (mut tables, changes) = (Tables::new(), texts(&pair.client, sql).await);
    assert!(
        changes.windows(2).all(|two| two[0] != two[1]),
        "a change is stored twice"
    );
    for change in changes {
        let [operation, table, id, after, _] = Vec::from_iter(change.split('\t'))[..] else {
            panic!("{change}")
        };
        let old = tables.remove(&(table.to_owned(), id.parse().unwrap()));
        let mut row = old.filter(|_| operation == "UPDATE").unwrap_or_default();
        row.extend(serde_json::from_str::<Map<String, Value>>(after).unwrap());
        match operation {
            "TRUNCATE" => tables.retain(|(own, _), _| own != table),
            "DELETE" => {}
            _ => drop(tables.insert((table.to_owned(), row["id"].as_i64().unwrap()), row)),
        }
    }
    let columns = pair.postgres.psql("SELECT table_name || '.' || column_name FROM information_schema.columns WHERE table_schema = 'public'");
    let columns = BTreeSet::from_iter(columns.lines());
    for ((table, _), row) in &mut tables {
        row.retain(|name, value| !value.is_null() && columns.contains(&*format!("{table}.{name}")));
    }
    tables
}

/// The rows in which the two differ.
async fn differences(pair: &Pair) -> Vec<(String, i64)> {
    pair.settle().await;
    let (right, rebuilt) = (in_database(&pair.postgres), from_events(pair).await);
    assert!(right.len() > 1_000);
    let keys = right.keys().chain(rebuilt.keys());
    keys.filter(|key| right.get(key) != rebuilt.get(key))
        .cloned()
        .collect()
}

/// Interrupts the snapshot, and then kills each of the three in turn while the workload runs.
async fn with_faults(release: Release, flags: &[&str], rounds: usize) -> (Pair, Pump, Workload) {
    let (mut pair, flags) = (
        Pair::new(release, SCHEMA).await,
        [flags, &["--snapshot"]].concat(),
    );
    let mut workload = Workload {
        random: Rng::with_seed(watershed_tests::seed(98)),
        partitions: 1,
        columns: 0,
    };
    let mut pump = pair.spawn(&flags);
    arrived(&pair.client, "true", 1).await;
    pump.kill();
    assert!(number(&pair.client, "SELECT count(*) FROM events").await < 9_000);
    pair.postgres.psql(&workload.transactions(20));
    pump = pair.spawn(&flags);
    let address = pair.server.http.trim_start_matches("http://").to_owned();
    for round in 0..rounds {
        pair.postgres.psql(&workload.transactions(30));
        tokio::time::sleep(std::time::Duration::from_millis(
            workload.random.u64(..1_500),
        ))
        .await;
        pair.postgres.psql(&workload.transactions(10));
        if round % 3 == 0 {
            pump.kill();
            pump = pair.spawn(&flags);
        } else if round % 3 == 1 {
            pair.server.kill();
            pair.server = Server::start(
                pair.dir.path(),
                &["--set", "shards=4", "--http-addr", &address],
            );
            pair.client = pair.server.client().await;
        } else {
            pair.postgres.crash();
            pair.postgres.start_again();
        }
    }
    assert_eq!(differences(&pair).await, []);
    assert_eq!(pair.gaps().await, [""; 0]);
    let repeated = "SELECT count(*) - count(DISTINCT db_table || db_row_id) FROM events WHERE db_operation = 'READ'";
    assert_eq!(number(&pair.client, repeated).await, 0);
    (pair, pump, workload)
}

async fn replayed(primary: &Postgres, standby: &Postgres) {
    let has_all = format!(
        "SELECT pg_last_wal_replay_lsn() >= '{}'",
        primary.psql("SELECT pg_current_wal_lsn()")
    );
    until("the standby has all", async || {
        standby.psql(&has_all) == "t"
    })
    .await;
}

/// A standby of PostgreSQL 15 has no slot.
async fn check_debian(flags: &[&str], rounds: usize) {
    let (mut pair, _pump, mut workload) =
        Box::pin(with_faults(Release::Debian, flags, rounds)).await;
    let standby = pair.postgres.standby(&[]);
    pair.postgres.psql(&workload.transactions(10));
    replayed(&pair.postgres, &standby).await;
    let primary = std::mem::replace(&mut pair.postgres, standby);
    pair.postgres.replace(primary);
    arrived(&pair.client, "db_operation = 'GAP'", 1).await;
    pair.postgres.psql(&workload.transactions(10));
    // The new snapshot has all rows. Only those that went within the gap may be left.
    let (wrong, right) = (differences(&pair).await, in_database(&pair.postgres));
    assert!(
        wrong.iter().all(|key| !right.contains_key(key)),
        "{wrong:?}"
    );
    assert_eq!(pair.gaps().await.len(), 1);
}

/// The newest release has the slot on its standby. With `lags`, that lacks the last commits.
async fn check_newest(rounds: usize, lags: bool) {
    let (mut pair, _pump, mut workload) = Box::pin(with_faults(Release::Newest, &[], rounds)).await;
    let mut standby = pair.postgres.standby(&[
        ("hot_standby_feedback", "on"),
        ("sync_replication_slots", "on"),
    ]);
    until("the standby has the slot", async || {
        pair.postgres
            .psql("SELECT txid_current(), pg_log_standby_snapshot()");
        standby.psql("SELECT count(*) FROM pg_replication_slots WHERE synced AND NOT temporary")
            == "1"
    })
    .await;
    pair.postgres.psql(&workload.transactions(10));
    replayed(&pair.postgres, &standby).await;
    if lags {
        standby.crash();
        pair.postgres.psql("INSERT INTO plain (id) VALUES (-10000)");
        arrived(&pair.client, "db_row_id = '-10000'", 1).await;
    }
    let primary = std::mem::replace(&mut pair.postgres, standby);
    pair.postgres.replace(primary);
    pair.postgres.psql(&workload.transactions(20));
    let (wrong, gaps) = (differences(&pair).await, pair.gaps().await);
    assert_eq!(
        wrong,
        Vec::from_iter(lags.then(|| ("plain".to_owned(), -10_000))),
        "{gaps:?}"
    );
    assert_eq!(gaps.len(), usize::from(lags), "{gaps:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn with_wal2json_a_gap_covers_the_fail_over() {
    Box::pin(check_debian(&[], 3)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn slot_of_the_newest_release_survives_a_fail_over_without_a_gap() {
    Box::pin(check_newest(3, false)).await;
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn with_a_publication_a_gap_covers_the_fail_over() {
        Box::pin(check_debian(&["--publication", "everything"], 18)).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn commits_that_the_promoted_standby_lacks_are_a_gap() {
        Box::pin(check_newest(18, true)).await;
    }
}
