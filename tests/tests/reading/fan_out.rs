//! Many subscribers cost what they receive, and each gets what a plain filter would give it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use arrow::array::AsArray as _;
use arrow::datatypes::{Int64Type, TimestampMicrosecondType};
use fastrand::Rng;
use futures::future::join_all;
use futures::{StreamExt as _, TryStreamExt as _};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use watershed_client::{Change, Client, Filter, LiveQuery, LiveStream, Start, Subscriptions};
use watershed_tests::seed;
use watershed_tests::server::Server;

use super::keyed::Node;

const PATIENCE: Duration = Duration::from_secs(120);
const BEGIN_S: i64 = 1_700_000_100;

fn event(id: u64, user: u64, board: u64) -> Value {
    json!({
        "id": id.to_string(), "event_type": "track", "event_name": "posted", "actor_id": format!("u{user}"),
        "timestamp": (BEGIN_S + id.cast_signed()) * 1_000_000, "http_status": 200 + id % 3,
        "properties": { "kind": "message", "board": format!("r{board}"), "floor": board % 4 },
    })
}

async fn send(client: &Client, events: impl IntoIterator<Item = Value>) {
    let body = Value::from_iter(events).to_string();
    let sent = client.send("/v1/native", body.into()).await;
    sent.expect("succeeds").check().expect("succeeds");
}

fn filter(where_sql: String) -> Filter {
    Filter {
        where_sql,
        ..Filter::default()
    }
}

fn work(server: &Server, kind: &str) -> f64 {
    server.metric(&format!("watershed_streams_work_total{{kind=\"{kind}\"}}"))
}

/// The subscriptions of one connection, numbered by their conditions.
struct Crowd {
    _commands: Box<dyn Send>,
    changes: Subscriptions,
}

impl Crowd {
    async fn of(client: &Client, conditions: impl Iterator<Item = String>, start: Start) -> Self {
        let (commands, mut changes) = client.subscriptions();
        let conditions = Vec::from_iter(conditions);
        let waits = if matches!(start, Start::Now) {
            conditions.len()
        } else {
            0
        };
        let commands = tokio::spawn(async move {
            for (id, condition) in conditions.into_iter().enumerate() {
                (commands.subscribe(&id.to_string(), filter(condition), start.clone())).await;
            }
            commands
        });
        for _ in 0..waits {
            assert!(matches!(
                changes.try_next().await,
                Ok(Some((_, Change::Subscribed)))
            ));
        }
        Self {
            _commands: Box::new(commands),
            changes,
        }
    }

    /// The next deliveries, as the subscription and the event.
    async fn take(&mut self, count: usize) -> BTreeSet<(u64, u64)> {
        let mut all = BTreeSet::new();
        while all.len() < count {
            let next = timeout(PATIENCE, self.changes.try_next())
                .await
                .expect("in time");
            if let Some((id, Change::Events(item))) = next.expect("goes on") {
                for (_, event) in item.events {
                    let own =
                        [&id, &event.id.expect("an id")].map(|id| id.parse().expect("a number"));
                    assert!(all.insert(own.into()));
                }
            }
        }
        all
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn event_wakes_only_its_receivers() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = Server::start(dir.path(), &["--shards", "1"]);
    let client = server.client().await;
    let condition = |n| match n % 4 {
        0 => format!("actor_id = 'u{n}'"),
        1 => format!("properties.kind = 'message' AND properties.board = 'r{n}'"),
        2 => {
            format!(
                "event_name = 'posted' AND actor_id IN ('u{n}', 'absent') AND http_status < 500"
            )
        }
        _ => format!("properties.floor = 3 AND json_get(properties, 'board') IN ('r{n}')"),
    };
    let mut crowd = Crowd::of(&client, (0..100).map(condition), Start::Now).await;
    let before = work(&server, "wake");
    for n in 0..100 {
        send(&client, [event(n, n, n)]).await;
        assert_eq!(crowd.take(1).await, [(n, n)].into());
    }
    // One that is going to sleep when an event comes looks again.
    let wakes = work(&server, "wake") - before;
    assert!((90.0..200.0).contains(&wakes), "{wakes}");
    assert!(work(&server, "condition") <= 100.0);
}

#[tokio::test(flavor = "multi_thread")]
async fn equal_subscriptions_evaluate_and_encode_an_event_once() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = Server::start(dir.path(), &["--shards", "1"]);
    let client = server.client().await;
    let equal = (0..100).map(|_| "properties.board LIKE 'r1%'".to_owned());
    let mut crowd = Crowd::of(&client, equal, Start::Now).await;
    for n in 0..10 {
        send(&client, [event(2 * n, 0, 1), event(2 * n + 1, 0, 2)]).await;
        let expected = (0..100).map(|own| (own, 2 * n));
        assert_eq!(crowd.take(100).await, expected.collect());
    }
    for kind in ["condition", "encoding"] {
        assert!((10.0..=20.0).contains(&work(&server, kind)), "{kind}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn subscribers_that_come_back_skip_to_their_events() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = Server::start(dir.path(), &["--shards", "1"]);
    let client = server.client().await;
    // These are more than twenty pages.
    for first in (0..10_000).step_by(500) {
        let padded = |n| {
            let mut own = event(n, if n % 100 == 7 { n / 100 } else { 100 }, 0);
            own["log_message"] = json!("x".repeat(400));
            own
        };
        send(&client, (first..first + 500).map(padded)).await;
    }
    server.kill();
    let server = Server::start(dir.path(), &["--shards", "1"]);
    let conditions = (0..100).map(|n| format!("actor_id = 'u{n}'"));
    let mut crowd = Crowd::of(&server.client().await, conditions, Start::Earliest).await;
    assert_eq!(
        crowd.take(100).await,
        (0..100).map(|n| (n, n * 100 + 7)).collect()
    );
    assert!(work(&server, "page") <= 300.0, "{}", work(&server, "page"));
}

type Plain = Box<dyn Fn(&Value) -> bool + Send + Sync>;

/// A condition, and the same as a function. Few differ, so that many are shared.
fn drawn(random: &mut Rng) -> (String, Plain) {
    let (n, kind) = (random.u64(..3), random.u8(..7));
    let user = move |event: &Value| event["actor_id"] == format!("u{n}");
    let board = move |event: &Value| event["properties"]["board"] == format!("r{n}");
    let (text, plain): (_, Plain) = match kind {
        0 => (format!("actor_id = 'u{n}'"), Box::new(user)),
        1 => (
            format!("properties.board IN ('r{n}', 'none')"),
            Box::new(board),
        ),
        2 => (
            format!("actor_id = 'u{n}' OR properties.board = 'r{n}'"),
            Box::new(move |it| user(it) || board(it)),
        ),
        3 => (
            format!("properties.board = 'r{n}' AND http_status = 201"),
            Box::new(move |it| board(it) && it["http_status"] == 201),
        ),
        4 => (
            format!("properties.floor = {n} AND actor_id <> 'u{n}'"),
            Box::new(move |it| it["properties"]["floor"] == n && !user(it)),
        ),
        5 => (
            "lower(event_name) = 'posted'".to_owned(),
            Box::new(|_| true),
        ),
        _ => (String::new(), Box::new(|_| true)),
    };
    (text, plain)
}

/// Reads until it has the `expected` ids, with pauses and new connections. Returns all that it got.
async fn follow(
    client: Client,
    condition: String,
    mut expected: BTreeSet<String>,
    is_erased: Arc<AtomicBool>,
    seed: u64,
) -> BTreeSet<String> {
    let (mut random, mut start, mut all) = (Rng::with_seed(seed), Start::Earliest, BTreeSet::new());
    while !expected.is_empty() {
        let was_erased = is_erased.load(SeqCst);
        let mut items = client
            .subscribe(filter(condition.clone()), start.clone())
            .take(random.usize(1..20));
        while !expected.is_empty()
            && let Some(item) = timeout(PATIENCE, items.next()).await.expect("in time")
        {
            let item = item.expect("goes on");
            for (_, event) in item.events {
                assert!(
                    !was_erased || event.actor_id.as_deref() != Some("u1"),
                    "{condition}"
                );
                let id = event.id.expect("an id");
                expected.remove(&id);
                assert!(all.insert(id), "{condition}");
            }
            start = Start::Token(item.resume_token);
            sleep(Duration::from_millis(random.u64(..8).pow(3))).await;
        }
    }
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn indexed_and_shared_streams_get_what_a_plain_filter_gives() {
    let (node, mut random) = (Node::start(&[]).await, Rng::with_seed(seed(1)));
    let (acme, is_erased) = (node.admin(), Arc::new(AtomicBool::new(false)));
    let other = acme.clone().with_tenant("other").expect("a name");
    let mut events = |first| {
        Vec::from_iter((first..first + 3_000).map(|n| event(n, random.u64(..40), random.u64(..30))))
    };
    let tenants = [
        (acme, events(0), Arc::clone(&is_erased)),
        (other, events(10_000), Arc::default()),
    ];
    let (mut readers, mut allowed) = (Vec::new(), Vec::new());
    for (client, events, is_erased) in tenants.iter().cycle().take(60) {
        let (condition, plain) = drawn(&mut random);
        let ids = |is_kept: &dyn Fn(&Value) -> bool| {
            let own = events.iter().filter(|it| plain(it) && is_kept(it));
            BTreeSet::from_iter(own.map(|it| it["id"].as_str().expect("a text").to_owned()))
        };
        let expected = ids(&|it| it["actor_id"] != "u1");
        allowed.push(ids(&|_| true));
        readers.push(tokio::spawn(follow(
            client.clone(),
            condition,
            expected,
            Arc::clone(is_erased),
            random.u64(..),
        )));
    }
    let keyed = Client::builder(&node.server.grpc)
        .key(&node.key)
        .connect_lazy();
    let revoked = keyed
        .expect("valid")
        .subscribe(Filter::default(), Start::Earliest);
    let mut revoked = Some(tokio::spawn(revoked.collect::<Vec<_>>()));
    let mut sent = 0;
    while sent < 3_000 {
        let end = (sent + (random.usize(1..400) >> random.u8(..8)).max(1)).min(3_000);
        for (client, events, _) in &tenants {
            send(client, events[sent..end].to_vec()).await;
        }
        if sent < 1_000 && end >= 1_000 {
            let keys = node.admin().keys();
            for key in keys.list().await.expect("lists") {
                keys.revoke(&key.id).await.expect("revokes");
            }
            let ended = timeout(PATIENCE, revoked.take().expect("once")).await;
            assert!(
                ended
                    .expect("in time")
                    .expect("ends")
                    .last()
                    .expect("an error")
                    .is_err()
            );
        }
        if sent < 3_000 && end == 3_000 {
            node.erase("u1").await;
            is_erased.store(true, SeqCst);
        }
        sent = end;
    }
    for (got, allowed) in join_all(readers).await.into_iter().zip(allowed) {
        assert!(got.expect("got all").is_subset(&allowed));
    }
}

/// Counts of windows of 100 events.
async fn live(client: &Client, start: Start) -> LiveStream {
    let query = LiveQuery {
        every: Duration::from_secs(100),
        lateness: Duration::ZERO,
        start,
        ..LiveQuery::new("SELECT count(*) FROM events")
    };
    client.live(query).await.expect("starts")
}

/// The counts by the number of their window, up to the `last`, and the late events.
async fn windows(live: &mut LiveStream, last: i64) -> (BTreeMap<i64, i64>, u64) {
    let (mut all, mut late) = (BTreeMap::new(), 0);
    while !all.contains_key(&last) {
        let update = timeout(PATIENCE, live.try_next()).await.expect("in time");
        let update = update.expect("goes on").expect("is open");
        late = update.late;
        for rows in update.windows {
            let start_us = rows
                .column(0)
                .as_primitive::<TimestampMicrosecondType>()
                .value(0);
            let count = rows.column(2).as_primitive::<Int64Type>().value(0);
            assert_eq!(
                all.insert((start_us / 1_000_000 - BEGIN_S) / 100, count),
                None
            );
        }
    }
    (all, late)
}

#[tokio::test(flavor = "multi_thread")]
async fn equal_live_queries_run_once_and_keep_their_own_start() {
    let node = Node::start(&[]).await;
    let client = node.admin();
    let other = client.clone().with_tenant("other").expect("a name");
    let events = |ids: std::ops::Range<u64>| ids.map(|n| event(n, n % 10, 0));
    let mut early = join_all((0..20).map(|_| live(&client, Start::Now))).await;
    let mut foreign = live(&other, Start::Now).await;
    send(&client, events(0..150)).await;
    let mut straggler = event(0, 0, 0);
    straggler["id"] = json!("late");
    send(&client, [straggler]).await;
    let mut later = join_all((0..20).map(|_| live(&client, Start::Now))).await;
    for first in [150, 250, 350] {
        send(&client, events(first..first + 100)).await;
    }
    for one in &mut early {
        assert_eq!(
            windows(one, 3).await,
            ((0..4).map(|n| (n, 100)).collect(), 1)
        );
    }
    for one in &mut later {
        assert_eq!(
            windows(one, 3).await,
            ([(1, 50), (2, 100), (3, 100)].into(), 0)
        );
    }

    let before = work(&node.server, "window");
    for first in (450..550).step_by(10) {
        send(&client, events(first..first + 10)).await;
    }
    for (all, late) in [(&mut early, 1), (&mut later, 0)] {
        for one in all {
            assert_eq!(windows(one, 4).await, ([(4, 100)].into(), late));
        }
    }
    let steps = work(&node.server, "window") - before;
    assert!((1.0..=30.0).contains(&steps), "{steps}");

    node.erase("u1").await;
    send(&client, events(550..601)).await;
    for one in early.iter_mut().chain(&mut later) {
        assert_eq!(windows(one, 5).await.0, [(5, 95)].into());
    }
    send(&other, [0, 1, 100].map(|n| event(n, 1, 0))).await;
    assert_eq!(windows(&mut foreign, 0).await, ([(0, 2)].into(), 0));
}

/// Each window has 0.4 MB, so a reader that pauses falls out of what the others share.
#[tokio::test(flavor = "multi_thread")]
async fn slow_reader_of_a_live_query_delays_no_other_and_misses_nothing() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = Server::start(dir.path(), &["--shards", "1"]);
    let query = LiveQuery {
        every: Duration::from_secs(100),
        lateness: Duration::ZERO,
        ..LiveQuery::new("SELECT count(*), repeat(max(id), 100000) FROM events")
    };
    let mut readers = Vec::new();
    for _ in 0..3 {
        readers.push(
            server
                .client()
                .await
                .live(query.clone())
                .await
                .expect("starts"),
        );
    }
    let (client, (slow, fast)) = (
        server.client().await,
        readers.split_first_mut().expect("three"),
    );
    let event = |window: u64| event(1_000 + 100 * window, 0, 0);
    send(&client, [event(0)]).await;
    for window in 1..60 {
        send(&client, [event(window)]).await;
        for one in &mut *fast {
            let last = 9 + window.cast_signed();
            assert_eq!(windows(one, last).await.0, [(last, 1)].into());
        }
    }
    let before = work(&server, "window");
    assert_eq!(
        windows(slow, 68).await.0,
        (10..69).map(|n| (n, 1)).collect()
    );
    assert!(work(&server, "window") > before);
    let before = work(&server, "window");
    for window in 60..80 {
        send(&client, [event(window)]).await;
        for one in &mut readers {
            let last = 9 + window.cast_signed();
            assert_eq!(windows(one, last).await.0, [(last, 1)].into());
        }
    }
    assert!(work(&server, "window") - before < 30.0);
}
