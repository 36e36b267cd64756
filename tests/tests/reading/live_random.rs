//! A live query has the windows of SQL, for any routing, tier, size of requests and absence.

use std::time::Duration;

use arrow::array::AsArray as _;
use arrow::datatypes::{Int64Type, TimestampMicrosecondType};
use fastrand::Rng;
use futures::TryStreamExt as _;
use serde_json::{Value, json};
use tokio::time::timeout;
use watershed_client::{Client, LiveQuery, LiveRows, LiveStream, Start};
use watershed_tests::cluster::{Cluster, client};
use watershed_tests::server::Server;
use watershed_tests::{number, until};

/// Windows are so long that only events close them.
const EVERY_S: i64 = 300;
const BEGIN_S: i64 = 1_700_000_100;

/// The start of each window in seconds, its count and its sum; and the late events.
type Windows = (Vec<(i64, i64, i64)>, u64);

fn query(lateness_s: u64, start: Start) -> LiveQuery {
    LiveQuery {
        every: Duration::from_secs(EVERY_S.cast_unsigned()),
        lateness: Duration::from_secs(lateness_s),
        start,
        ..LiveQuery::new("SELECT count(*), sum(http_status) FROM events")
    }
}

async fn send(client: &Client, random: &mut Rng, seconds: &[i64]) {
    let event = |at_s: &i64| {
        let id = random.u64(..).to_string();
        json!({
            "id": id, "trace_id": id, "event_type": "track", "event_name": "n",
            "timestamp": (BEGIN_S + at_s) * 1_000_000, "http_status": random.u16(100..600),
        })
    };
    let body = Value::from_iter(seconds.iter().map(event)).to_string();
    let sent = client
        .send("/v1/native", body.into())
        .await
        .expect("succeeds");
    assert_eq!(sent.check().expect("succeeds"), seconds.len() as u64);
}

async fn next(live: &mut LiveStream) -> LiveRows {
    let rows = timeout(Duration::from_secs(240), live.try_next()).await;
    rows.expect("in time").expect("goes on").expect("is open")
}

/// Reads up to the window at `last_s`. Before an update for which `leaves` holds, it resumes from its token.
async fn read(
    client: &Client,
    mut query: LiveQuery,
    last_s: i64,
    mut leaves: impl FnMut() -> bool,
) -> Windows {
    let (mut live, mut windows) = (
        client.live(query.clone()).await.expect("succeeds"),
        Vec::new(),
    );
    let mut late = 0;
    loop {
        let update = next(&mut live).await;
        assert_eq!(update.lost, 0);
        assert!(std::mem::replace(&mut late, update.late) <= update.late);
        for rows in &update.windows {
            let start_s = rows
                .column(0)
                .as_primitive::<TimestampMicrosecondType>()
                .value(0)
                / 1_000_000;
            let [count, sum] =
                [2, 3].map(|at| rows.column(at).as_primitive::<Int64Type>().value(0));
            windows.push((start_s, count, sum));
            if start_s >= BEGIN_S + last_s {
                return (windows, update.late);
            }
        }
        if leaves() {
            query.start = Start::Token(update.resume_token);
            live = client.live(query.clone()).await.expect("succeeds");
        }
    }
}

/// An event is late if an earlier request has one that is `lateness` after its window's end.
async fn by_sql(client: &Client, lateness_s: u64) -> Windows {
    let sql = format!(
        "WITH requests AS (SELECT ingested_at, max(max(to_unixtime(timestamp))) \
           OVER (ORDER BY ingested_at ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS newest FROM events GROUP BY 1) \
         SELECT start, count(*), sum(http_status) \
         FROM (SELECT ingested_at, http_status, to_unixtime(timestamp) / {EVERY_S} * {EVERY_S} AS start FROM events) e \
         JOIN requests USING (ingested_at) WHERE coalesce(newest, 0) < start + {EVERY_S} + {lateness_s} GROUP BY 1 ORDER BY 1"
    );
    let mut windows: Vec<(i64, i64, i64)> = client.query_as(&sql, ()).await.expect("succeeds");
    let counted: i64 = windows.iter().map(|window| window.1).sum();
    let late = number(client, "SELECT count(*) FROM events").await - counted;
    windows.pop().expect("the last one is open");
    (windows, late.cast_unsigned())
}

/// Sends events for so many windows in about 20 requests. Returns the number of late ones.
async fn compare(node: &Server, seed: u64, windows: i64) -> u64 {
    let (mut random, tenant) = (Rng::with_seed(seed), format!("seed-{seed}"));
    let client = node.client().await.with_tenant(&tenant).expect("succeeds");
    let (lateness_s, last_s) = (
        random.choice([0, 100, 900]).expect("has choices"),
        windows * EVERY_S,
    );
    let mut first = client
        .live(query(lateness_s, Start::Now))
        .await
        .expect("succeeds");
    let resumed = query(
        lateness_s,
        Start::Token(next(&mut first).await.resume_token),
    );
    drop(first);
    let sending = async {
        let mut now_s = 0;
        while now_s < last_s {
            match random.u8(..12) {
                0..3 => client
                    .cluster()
                    .spread(&tenant, random.u32(1..=6))
                    .await
                    .expect("succeeds"),
                // After a deletion, all earlier events are read from the lake.
                3 => drop(client.delete_rows(Some("absent")).await.expect("succeeds")),
                _ => {}
            }
            let (mut seconds, most) = (
                Vec::new(),
                random.choice([1, 10, windows / 2]).expect("has choices"),
            );
            for _ in 0..random.i64(1..=most) {
                now_s = last_s.min(now_s + random.i64(0..=EVERY_S));
                let age_s = random
                    .choice([0, 0, 0, 0, 200, 2_000])
                    .expect("has choices");
                seconds.push(now_s - age_s);
            }
            random.shuffle(&mut seconds);
            send(&client, &mut random, &seconds).await;
        }
        send(&client, &mut random, &[last_s, last_s + 10 * EVERY_S]).await;
    };
    let (connected, ()) = tokio::join!(read(&client, resumed.clone(), last_s, || false), sending);
    let expected = by_sql(&client, lateness_s).await;
    assert_eq!(connected, expected, "seed {seed}, connected");
    let leaves = || random.i64(0..windows) < 5;
    assert_eq!(
        read(&client, resumed, last_s, leaves).await,
        expected,
        "seed {seed}, absent"
    );
    client.delete_rows(Some("absent")).await.expect("succeeds");
    let earliest = query(lateness_s, Start::Earliest);
    assert_eq!(
        read(&client, earliest, last_s, || false).await,
        expected,
        "seed {seed}, from the lake"
    );
    expected.1
}

async fn compare_all(first_seed: u64, windows: &[i64]) {
    let dir = tempfile::tempdir().expect("succeeds");
    let (node, mut late) = (Server::start(dir.path(), &["--shards", "6"]), 0);
    for (seed, &windows) in (first_seed..).zip(windows) {
        late += Box::pin(compare(&node, seed, windows)).await;
    }
    assert!(late > 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn windows_are_those_of_sql() {
    compare_all(watershed_tests::seed(1), &[30, 1_500]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn request_is_not_late_against_itself_while_another_node_holds_a_part() {
    let dir = tempfile::tempdir().unwrap();
    let hold = dir.path().join("hold");
    // The parts are held until the reader's node asks for them.
    let point = format!(
        "shards::before_later_parts=return({0});gateway::finish_appends=return({0})",
        hold.display()
    );
    let cluster = Cluster::start_with(dir.path(), 3, &[("FAILPOINTS", point.leak())]);
    cluster.settled(0).await;
    let (sender, reader) = (
        client(&cluster, 0, "shop").await,
        client(&cluster, 1, "shop").await,
    );
    sender.cluster().spread("shop", 3).await.unwrap();
    std::fs::write(&hold, "").unwrap();
    let (mut random, seconds) = (Rng::with_seed(1), Vec::from_iter((0..=3_000).step_by(30)));
    let reading = async {
        let has_part = async || number(&reader, "SELECT count(*) FROM events").await > 0;
        until("one part is stored", has_part).await;
        let windows = read(&reader, query(0, Start::Earliest), 2_700, || false).await;
        assert!(!hold.exists(), "it did not wait for the parts: {windows:?}");
        windows
    };
    let ((windows, late), ()) = tokio::join!(reading, send(&sender, &mut random, &seconds));
    assert_eq!(
        (Vec::from_iter(windows.iter().map(|it| it.1)), late),
        (vec![10; 10], 0)
    );
}

mod long {
    #[tokio::test(flavor = "multi_thread")]
    async fn windows_are_those_of_sql_after_100_000() {
        let seed = watershed_tests::seed(3);
        super::compare_all(seed, &[10, 10, 30, 30, 100, 300, 3_000, 100_000]).await;
    }
}
