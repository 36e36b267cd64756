//! A change is stored once, or its loss is shown.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use watershed_tests::curl;

use super::*;

const ITEM: &str = "CREATE TABLE item (id bigserial PRIMARY KEY)";
const COUNT: &str = "SELECT count(*) FROM events WHERE db_table = 'item'";

/// The sum over all labels.
fn metric(pair: &Pair, name: &str) -> f64 {
    let all = curl::get(&format!("{}/metrics", pair.server.http)).body;
    let samples = all.lines().filter(|line| line.starts_with(name));
    samples
        .filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok())
        .sum()
}

async fn released(postgres: &Postgres) {
    let active = "SELECT count(*) FROM pg_replication_slots WHERE active";
    until("the slot is free", async || postgres.psql(active) == "0").await;
}

/// The node forgets ids after ten minutes. That does not matter if no change is sent twice.
#[tokio::test(flavor = "multi_thread")]
async fn restart_within_a_transaction_sends_no_stored_change_again() {
    const ROWS: i64 = 40_000;
    let pair = Pair::new(Release::Debian, ITEM).await;
    let mut pump = pair.pump(&[]).await;
    pair.postgres.psql(&format!(
        "INSERT INTO item SELECT FROM generate_series(1, {ROWS})"
    ));
    for (rows, is_killed) in [(1, true), (15_000, false)] {
        arrived(&pair.client, "true", rows).await;
        match is_killed {
            true => pump.kill(),
            false => drop(pump.terminate()),
        }
        released(&pair.postgres).await;
        until("no request is left", async || {
            pair.server.metric("watershed_budget_used_bytes") == 0.0
        })
        .await;
        assert!(number(&pair.client, COUNT).await < ROWS);
        pump = pair.spawn(&[]);
    }
    pair.settle().await;
    assert_eq!(number(&pair.client, COUNT).await, ROWS);
    assert_eq!(metric(&pair, "watershed_events_duplicate_total"), 0.0);
    assert_eq!(pair.gaps().await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn slot_that_is_dropped_replaced_advanced_or_lost_is_a_gap() {
    let pair = Pair::new(Release::Debian, ITEM).await;
    let drop_slot = format!("SELECT pg_drop_replication_slot('{SLOT}');");
    let lose =
        "ALTER SYSTEM SET max_slot_wal_keep_size = 1; SELECT pg_reload_conf(), pg_sleep(0.5);"
            .to_owned()
            + &"SELECT pg_logical_emit_message(true, 'x', ''), pg_switch_wal(); CHECKPOINT;"
                .repeat(3)
            + "ALTER SYSTEM RESET ALL; SELECT pg_reload_conf();";
    let mut pump = pair.pump(&[]).await;
    for (at, (harm, reason)) in (1..).zip([
        (drop_slot.clone(), "*: the slot is new: changes from 0/"),
        (
            format!("{drop_slot} SELECT pg_create_logical_replication_slot('{SLOT}', 'wal2json')"),
            "replaced or advanced",
        ),
        (
            format!("SELECT pg_replication_slot_advance('{SLOT}', pg_current_wal_lsn())"),
            "replaced or advanced",
        ),
        (lose, "the slot is new"),
    ]) {
        assert!(pump.terminate().0.success());
        released(&pair.postgres).await;
        pair.postgres
            .psql(&format!("INSERT INTO item DEFAULT VALUES; {harm}"));
        pump = pair.pump(&[]).await;
        pair.postgres.psql("INSERT INTO item DEFAULT VALUES");
        arrived(&pair.client, "db_table = 'item'", at).await;
        let gaps = pair.gaps().await;
        assert_eq!(i64::try_from(gaps.len()), Ok(at), "{gaps:?}");
        assert_contains(gaps.last().unwrap(), reason);
    }
    pump.kill();
    released(&pair.postgres).await;
    pair.postgres.psql(&drop_slot);
    let (status, message) = Pump::start(&pair.postgres.url, SLOT, &pair.server.http, &[]).ended();
    assert_eq!(status.code(), Some(1), "{message}");
    assert_contains(&pair.gaps().await[4], "the slot is missing");

    let page = include_str!("../../../../docs/send/databases.md");
    let rule = page
        .split("```")
        .find_map(|block| block.strip_prefix("yaml"))
        .unwrap();
    let file = pair.dir.path().join("rules.yaml");
    std::fs::write(
        &file,
        rule.replace("- name: changes", "- name: changes\n    interval: 1s"),
    )
    .unwrap();
    let (applied, output) = pair
        .server
        .cli(&["alerts", "apply", file.to_str().unwrap()]);
    assert!(output.status.success(), "{applied} {output:?}");
    let alerts = format!("{}/prometheus/api/v1/alerts", pair.server.http);
    until("the alert fires", async || {
        curl::get(&alerts).body.contains(r#""state":"firing""#)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_that_wal2json_cannot_name_are_gaps_of_their_tables() {
    let schema = "CREATE TABLE heap (n int); CREATE TABLE unselected (n int);
        CREATE TABLE orders (id int PRIMARY KEY, year int) PARTITION BY LIST (id);
        CREATE TABLE attached (LIKE orders INCLUDING ALL); INSERT INTO attached VALUES (3)";
    let pair = Pair::new(Release::Debian, schema).await;
    let flags = ["--table", "public.heap,public.orders"];
    drop(pair.pump(&flags).await.terminate());
    pair.postgres.psql(
        "INSERT INTO heap VALUES (1), (2); UPDATE heap SET n = 3; INSERT INTO unselected VALUES (1); DELETE FROM unselected;
         CREATE TABLE scratch (other int); INSERT INTO scratch VALUES (1); DROP TABLE scratch;
         CREATE TABLE gone PARTITION OF orders FOR VALUES IN (1); INSERT INTO orders VALUES (1); DROP TABLE gone",
    );
    let _pump = pair.pump(&flags).await;
    pair.postgres.psql("CREATE TABLE later PARTITION OF orders FOR VALUES IN (2); INSERT INTO orders VALUES (2); ALTER TABLE orders ATTACH PARTITION attached FOR VALUES IN (3)");
    arrived(&pair.client, "true", 6).await;
    pair.postgres.psql("DROP TABLE later");
    arrived(&pair.client, "true", 7).await;
    assert_eq!(
        pair.gaps().await,
        [
            "heap: an update or a deletion was not sent, because the table has no replica identity",
            "orders: gone no longer exists, and may have been this table or a partition of it",
            "orders: public.attached was attached or detached with its rows",
            "orders: one of its partitions was dropped",
        ]
    );
    let names = "SELECT event_name FROM events WHERE db_operation <> 'GAP' ORDER BY 1";
    assert_eq!(
        texts(&pair.client, names).await,
        ["heap.INSERT", "heap.INSERT", "orders.INSERT"]
    );
}

/// Forwards to a port. The connections of an earlier `era` stay open, and the client hears nothing.
async fn proxy(port: u16, era: Arc<AtomicUsize>) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("binds");
    let own = listener.local_addr().expect("a port").port();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let server = TcpStream::connect(("127.0.0.1", port))
                .await
                .expect("connects");
            let ((mut from_client, mut to_client), (mut from_server, mut to_server)) =
                (client.into_split(), server.into_split());
            let (era, born) = (Arc::clone(&era), era.load(Ordering::Relaxed));
            tokio::spawn(async move { tokio::io::copy(&mut from_client, &mut to_server).await });
            tokio::spawn(async move {
                let mut buffer = vec![0; 4096];
                while let Ok(bytes @ 1..) = from_server.read(&mut buffer).await {
                    if era.load(Ordering::Relaxed) == born {
                        drop(to_client.write_all(&buffer[..bytes]).await);
                    }
                }
            });
        }
    });
    own
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_connection_is_replaced_and_lag_and_retained_log_are_metrics() {
    let (pair, era) = (
        Pair::new(Release::Debian, ITEM).await,
        Arc::new(AtomicUsize::new(0)),
    );
    let url = format!(
        "postgres://postgres@127.0.0.1:{}/postgres",
        proxy(pair.postgres.port, Arc::clone(&era)).await
    );
    let pump = Pump::start(&url, SLOT, &pair.server.http, &CREATE);
    logged(&pump, "streaming").await;
    era.store(1, Ordering::Relaxed);
    pair.postgres
        .psql("INSERT INTO item SELECT FROM generate_series(1, 2000)");
    logged(&pump, "no response within 30s").await;
    let bytes = |name| metric(&pair, &format!("watershed_cdc_{name}_bytes"));
    until("the lag is reported", async || bytes("lag") > 200_000.0).await;
    assert!(bytes("retained") > 200_000.0);
    pair.settle().await;
    assert_eq!(number(&pair.client, COUNT).await, 2_000);
    until("the lag has gone", async || bytes("lag") < 20_000.0).await;
    assert_eq!(pair.gaps().await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn checkpoint_and_positions_belong_to_their_tenant_and_have_no_deleted_change() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &[]);
    let source = serde_json::json!({ "cluster": "7", "database": "shop", "slot": "s" });
    let progress = serde_json::json!({ "source": source, "checkpoint": { "stream": "a" }, "lag_bytes": 0, "retained_bytes": 0 });
    let change = serde_json::json!({ "action": "I", "table": "t", "lsn": "0/5", "commit": 9, "stream": "a" });
    credentials::post(&server, "/v1/cdc", "acme", &change);
    let known = |tenant: &str| {
        let url = format!(
            "{}/v1/cdc/checkpoint?cluster=7&database=shop&slot=s",
            server.http
        );
        curl::get_with(&url, &[&format!("x-scope-orgid: {tenant}")]).body
    };
    credentials::post(&server, "/v1/cdc/checkpoint", "acme", &progress);
    assert_contains(
        &known("acme"),
        r#""stored":[{"commit":9,"lsn":5,"ordinal":0}]"#,
    );
    assert_contains(&known("other"), r#""checkpoint":null,"stored":[]"#);
    credentials::post(&server, "/v1/cdc/checkpoint", "other", &progress);
    assert_contains(&known("other"), r#""stored":[]"#);
    assert!(
        server
            .cli(&["lake", "delete", "--tenant", "acme", "--yes"])
            .1
            .status
            .success()
    );
    assert_contains(&known("acme"), r#""stored":[]"#);
}
