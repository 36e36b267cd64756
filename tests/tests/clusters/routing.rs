//! Shards are added and tenants spread while they are in use: nothing is stored twice, hidden or reordered.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use arrow::array::AsArray as _;
use arrow::datatypes::Int64Type;
use futures::TryStreamExt as _;
use serde_json::json;
use tokio::time::timeout;
use watershed_client::{Client, Filter, LiveQuery, Start, Subscription, TenantStatus};
use watershed_tests::cluster::{Cluster, client};
use watershed_tests::server::Server;
use watershed_tests::{answered, curl, number, until};

const PATIENCE: Duration = Duration::from_secs(60);
pub(super) const COUNT: &str = "SELECT count(*) FROM events";
pub(super) const SHARDS: &str = "SELECT count(DISTINCT _shard) FROM events";

/// Every third event is a change of one of 20 tables, and every third one of 20 objects. Each trace
/// has events of all kinds, and far apart. Returns the number of duplicates.
pub(super) async fn send(client: &Client, numbers: Range<u64>) -> u64 {
    let event = |number: u64| {
        let mut event = json!({
            "id": number.to_string(), "event_type": "track", "event_name": "n", "timestamp": "2026-01-01T00:00:00Z",
            "trace_id": format!("trace-{}", number % 50), "actor_id": format!("user-{}", number % 2),
        });
        match number % 3 {
            0 => {
                (event["event_type"], event["db_table"]) =
                    ("cdc".into(), format!("t{}", number % 20).into());
            }
            1 => event["do_id"] = format!("o{}", number % 20).into(),
            _ => {}
        }
        event
    };
    let body = serde_json::to_vec(&Vec::from_iter(numbers.clone().map(event))).expect("JSON");
    let response = answered(async || client.send_detailed("/v1/native", body.clone()).await).await;
    assert_eq!(
        response.accepted,
        numbers.end - numbers.start,
        "{response:?}"
    );
    response.duplicates
}

/// Reads exactly these events, each table's and object's in order. Returns the last token.
async fn receive(events: &mut Subscription, numbers: impl IntoIterator<Item = u64>) -> Start {
    let mut missing = BTreeSet::from_iter(numbers);
    let (mut last, mut token) = (BTreeMap::new(), None);
    while !missing.is_empty() {
        let item = timeout(PATIENCE, events.try_next()).await;
        let item = item.unwrap_or_else(|_| panic!("missing: {missing:?}"));
        let item = item.expect("no error").expect("open");
        assert_eq!(item.lost, None);
        for (_, event) in item.events {
            let number: u64 = event.id.expect("an id").parse().expect("a number");
            assert!(missing.remove(&number), "{number} is not expected");
            if let Some(key) = event.db_table.or(event.do_id) {
                assert!(
                    last.insert(key, number) < Some(number),
                    "{number} is out of order"
                );
            }
        }
        token = Some(item.resume_token);
    }
    Start::Token(token.expect("an item"))
}

fn cli(node: &Server, arguments: &[&str]) -> String {
    let (printed, output) = node.cli(arguments);
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    printed
}

pub(super) async fn placed(client: &Client, tenant: &str) -> TenantStatus {
    let tenants = client.cluster().describe().await.expect("answers").tenants;
    tenants
        .into_iter()
        .find(|one| one.tenant == tenant)
        .expect("is listed")
}

#[tokio::test(flavor = "multi_thread")]
async fn growth_to_16_shards_and_a_tenant_on_8_keep_retries_streams_traces_and_erasure() {
    let dir = tempfile::tempdir().expect("a folder");
    // The fourth node lacks some replicas, so it reads those shards from others.
    let mut cluster = Cluster::start_with(dir.path(), 4, &[("WATERSHED_SHARDS", "4")]);
    cluster.settled(0).await;
    let (mut shops, mut streams) = (Vec::new(), Vec::new());
    for place in 0..4 {
        shops.push(client(&cluster, place, "shop").await);
        streams.push(shops[place].subscribe(Filter::default(), Start::Earliest));
    }
    let neighbour = client(&cluster, 0, "acme").await;
    let mut of_neighbour = neighbour.subscribe(Filter::default(), Start::Earliest);
    let query = LiveQuery {
        every: Duration::from_secs(1),
        lateness: Duration::from_secs(20),
        start: Start::Earliest,
        ..LiveQuery::new("SELECT count(*) AS n FROM events")
    };
    send(&shops[0], 0..200).await;
    send(&neighbour, 5_000..5_100).await;
    receive(&mut of_neighbour, 5_000..5_100).await;
    let mut tokens = Vec::new();
    for stream in &mut streams {
        tokens.push(receive(stream, 0..200).await);
    }

    let changes: [&[&str]; 4] = [
        &["spread", "shop", "2"],
        &["shards", "16"],
        &["spread", "shop", "8"],
        &["spread", "shop", "3"],
    ];
    let live = shops[3].live(query).await.expect("starts");
    let counted = tokio::spawn(async move {
        let mut windows = live.try_filter(|rows| std::future::ready(!rows.windows.is_empty()));
        let rows = windows.try_next().await.expect("no error").expect("open");
        (
            rows.windows[0]
                .column(2)
                .as_primitive::<Int64Type>()
                .value(0),
            rows.late,
            rows.lost,
        )
    });
    for (place, change) in changes.into_iter().enumerate() {
        let (first, other) = (200 * (place as u64 + 1), &shops[(place + 1) % 4]);
        cli(cluster.node(place), &[&["cluster"], change].concat());
        assert_eq!(send(other, 0..first + 200).await, first, "after {change:?}");
        // Two streams are at the tail during each change, and the others fall behind.
        for stream in &mut streams[..2] {
            receive(stream, first..first + 200).await;
        }
    }
    for stream in &mut streams[2..] {
        receive(stream, 200..1_000).await;
    }
    assert_eq!(
        timeout(PATIENCE, counted)
            .await
            .expect("closes")
            .expect("counts"),
        (1_000, 0, 0)
    );
    assert_eq!(send(&neighbour, 5_000..5_200).await, 100);
    assert_eq!(number(&neighbour, SHARDS).await, 2, "its home has moved");
    receive(&mut of_neighbour, 5_100..5_200).await;
    for shop in &shops {
        assert_eq!(
            (number(shop, COUNT).await, number(shop, SHARDS).await),
            (1_000, 8)
        );
        assert_eq!(shop.get_trace("trace-7").await.expect("answers").len(), 20);
    }
    restart_resume_and_erase(&mut cluster, tokens.remove(0)).await;
}

/// The second half of the test above. `token` is from before all changes.
async fn restart_resume_and_erase(cluster: &mut Cluster, token: Start) {
    // The setting still names the first number of shards, and may name the new one.
    let added = cluster.replicas(1).with_extension("added");
    until("the node has recorded the growth", async || added.exists()).await;
    (0..4).for_each(|place| cluster.kill(place));
    cluster.configure(1, "WATERSHED_SHARDS", "16");
    cluster.start_again();
    let described = cluster.settled(0).await;
    for node in &described.nodes {
        let leads = described
            .replicas
            .iter()
            .filter(|one| one.shard.is_some() && one.node == node.node && one.leader == node.node);
        assert_eq!((node.shards, leads.count()), (12, 4), "{described:?}");
    }
    let shop = client(cluster, 1, "shop").await;
    assert_eq!(
        BTreeSet::from_iter(placed(&shop, "shop").await.leaders).len(),
        3
    );
    assert_eq!(send(&shop, 0..1_000).await, 1_000);
    receive(&mut shop.subscribe(Filter::default(), token), 200..1_000).await;

    let steps = answered(async || shop.delete_rows(Some("user-1")).await).await;
    assert!(steps.iter().all(|step| step.failed.is_empty()), "{steps:?}");
    assert_eq!(number(&shop, COUNT).await, 500);
    receive(
        &mut shop.subscribe(Filter::default(), Start::Earliest),
        (0..1_000).step_by(2),
    )
    .await;
    assert_eq!(
        send(&shop, 0..1_000).await,
        500,
        "no shard remembers an erased event"
    );
    assert_eq!(number(&client(cluster, 2, "acme").await, COUNT).await, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn restart_with_a_listed_tenant_stores_a_retry_once_and_feeds_an_open_stream() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start(dir.path(), 3);
    cluster.settled(0).await;
    let shop = client(&cluster, 0, "shop").await;
    let mut lines = curl::Lines::open(&format!(
        "{}/v1/stream?tenant=shop&from=earliest",
        cluster.node(0).http
    ));
    send(&shop, 0..100).await;
    cluster.end(2);
    cluster.configure(2, "WATERSHED_HIGH_VOLUME_TENANTS", "shop");
    cluster.start_again();
    let through_third = client(&cluster, 2, "shop").await;
    assert_eq!(send(&through_third, 100..200).await, 0);
    assert_eq!(send(&through_third, 0..100).await, 100);
    assert_eq!(
        (number(&shop, COUNT).await, number(&shop, SHARDS).await),
        (200, 4)
    );
    let mut delivered = 0;
    while delivered < 200 {
        let line = lines.next_line();
        assert!(!line.contains("\"error\""), "{line}");
        delivered += line.matches("\"event_name\"").count();
    }
    assert_eq!(delivered, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn tenant_above_the_threshold_gets_only_the_shards_that_it_needs() {
    let dir = tempfile::tempdir().expect("a folder");
    let settings = [
        ("WATERSHED_SHARDS", "6"),
        ("WATERSHED_HIGH_VOLUME_THRESHOLD", "1000"),
        ("WATERSHED_HIGH_VOLUME_GROW_AFTER", "3s"),
    ];
    let cluster = Cluster::start_with(dir.path(), 3, &settings);
    cluster.settled(0).await;
    let quiet = client(&cluster, 0, "quiet").await;
    for _retry in 0..3 {
        send(&quiet, 0..900).await;
    }
    // No node alone sees more than the threshold.
    for place in 0..3 {
        let first = 600 * place as u64;
        send(&client(&cluster, place, "shop").await, first..first + 600).await;
    }
    let shop = client(&cluster, 1, "shop").await;
    until("the tenant is spread", async || {
        placed(&shop, "shop").await.shards.len() > 1
    })
    .await;
    assert_eq!(send(&shop, 0..1_900).await, 1_800);
    cluster.settled(0).await;
    let TenantStatus {
        shards, leaders, ..
    } = placed(&shop, "shop").await;
    assert_eq!((shards.len(), BTreeSet::from_iter(&leaders).len()), (2, 2));
    assert_eq!(
        (number(&shop, COUNT).await, number(&shop, SHARDS).await),
        (1_900, 2)
    );
    assert_eq!(placed(&shop, "quiet").await.shards.len(), 1);

    let printed = cli(cluster.node(2), &["cluster", "status"]);
    let places = format!(
        " {}@{} {}@{}\n",
        shards[0], leaders[0], shards[1], leaders[1]
    );
    assert!(printed.contains(&places), "{places}: {printed}");
    let printed = cli(cluster.node(2), &["status", "--tenant", "shop"]);
    assert!(
        printed.contains(&format!(
            "shards of tenant shop: {}, {}\n",
            shards[0], shards[1]
        )),
        "{printed}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn one_node_grows_and_its_backup_and_its_lake_keep_the_routing() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = |name: &str| dir.path().join(name).display().to_string();
    let (lake, flush) = (format!("lake_dir={}", path("lake")), "flush_interval=1s");
    let node = Server::start(&dir.path().join("first"), &["--set", &lake, "--set", flush]);
    let first = node.client().await;
    send(&first, 0..200).await;
    for (arguments, refusal) in [
        (
            &["cluster", "shards", "3"][..],
            "shards: is 3, must be 4 to 1024",
        ),
        (
            &["cluster", "shards", "1025"],
            "shards: is 1025, must be 4 to 1024",
        ),
        (
            &["cluster", "spread", "default", "5"],
            "shards: is 5, must be 1 to 4",
        ),
        (&["cluster", "spread", "no name", "2"], "tenant"),
    ] {
        let output = node.cli(arguments).1;
        assert!(
            !output.status.success() && String::from_utf8_lossy(&output.stderr).contains(refusal),
            "{output:?}"
        );
    }
    cli(&node, &["cluster", "shards", "9"]);
    cli(&node, &["cluster", "spread", "default", "9"]);
    send(&first, 200..400).await;
    cli(&node, &["backup", &path("backup")]);
    node.terminate();
    assert!(node.ended().success());

    let restore = ["restore", &path("backup"), "--data-dir", &path("restored")];
    let output = std::process::Command::new(watershed_tests::binary())
        .args(restore)
        .output()
        .expect("runs");
    assert!(output.status.success(), "{output:?}");
    let restored = Server::start(&dir.path().join("restored"), &[]);
    let client = restored.client().await;
    assert_eq!(send(&client, 0..500).await, 400);
    receive(
        &mut client.subscribe(Filter::default(), Start::Earliest),
        0..500,
    )
    .await;

    let adopted = Server::start(
        &dir.path().join("adopted"),
        &["--set", &lake, "--set", "adopt_lake=true"],
    );
    let client = adopted.client().await;
    assert_eq!(placed(&client, "default").await.shards.len(), 9);
    let mut events = client.subscribe(Filter::default(), Start::Earliest);
    let mut delivered = 0;
    while delivered < 400 {
        let item = timeout(PATIENCE, events.try_next()).await.expect("in time");
        delivered += item.expect("no error").expect("open").events.len();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn shard_without_a_quorum_does_not_stop_the_commits_of_others() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start_with(dir.path(), 5, &[("WATERSHED_SHARDS", "10")]);
    let described = cluster.settled(0).await;
    let shop = client(&cluster, 0, "shop").await;
    let home = shop.status().await.expect("answers").tenant_shards[0];
    let shards = described.replicas.iter().filter(|one| one.shard.is_some());
    let voters = BTreeMap::from_iter(shards.map(|one| (one.shard, &one.voters)));
    // Two nodes with the majority of some shard but not of the tenant's, if possible with the committer.
    let committer = described
        .nodes
        .iter()
        .find(|node| node.controller)
        .expect("one")
        .node;
    let pairs = voters
        .values()
        .flat_map(|all| [[all[0], all[1]], [all[0], all[2]], [all[1], all[2]]]);
    let pairs = pairs.filter(|pair| !pair.iter().all(|node| voters[&Some(home)].contains(node)));
    let pair = pairs
        .max_by_key(|pair| pair.contains(&committer))
        .expect("a pair");
    for node in described
        .nodes
        .iter()
        .filter(|node| pair.contains(&node.node))
    {
        let place = cluster
            .addresses()
            .iter()
            .position(|address| *address == node.address);
        cluster.kill(place.expect("a member"));
    }
    let place = cluster
        .nodes
        .iter()
        .position(Option::is_some)
        .expect("three are left");
    let shop = client(&cluster, place, "shop").await;
    for round in 0..3 {
        send(&shop, round * 10..round * 10 + 10).await;
        until("all is archived", async || {
            number(&shop, "SELECT count(*) FROM events WHERE _tier = 'hot'").await == 0
        })
        .await;
    }
    let described = shop.cluster().describe().await.expect("answers");
    assert!(
        described.outages.concat().contains("no quorum for shard"),
        "{described:?}"
    );
}
