//! A single node gives up only what is damaged in its hot tier.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use futures::StreamExt as _;
use watershed_client::{Client, Filter, GapReason, Start};
use watershed_tests::damage::{self, BEYOND_MEMORY, flip, flip_text, ids, marker, wal};
use watershed_tests::server::Server;
use watershed_tests::{answered, curl, until};

use crate::storage::common::*;

const KIND: &str = "error_status";
const NO_LAKE: (&str, &str) = ("WATERSHED_LAKE_CATALOG", "none");
const DAMAGE: &str = "watershed_hot_damage_total";

fn shard(data: &str) -> PathBuf {
    Path::new(data).join("shards/shard-0.db")
}

/// A killed node with 55 requests, of which the first five are archived if it has a lake.
async fn killed(data: &str, environment: &Environment<'_>) {
    let server = start(data, environment);
    damage::send(&server.client().await, 0..5).await;
    stop(server);
    let server = start(data, &[environment, &[NO_ARCHIVING]].concat());
    damage::send(&server.client().await, 5..55).await;
    server.kill();
}

fn readyz(server: &Server) -> String {
    let answer = curl::get(&format!("{}/readyz", server.http));
    assert_eq!(answer.status, 200, "{}", answer.body);
    answer.body
}

/// Checks the events before `end` in SQL and in a subscription, which reports the lost ones as a gap.
async fn assert_all_but(client: &Client, lost: Range<u64>, end: u64) {
    let kept = Vec::from_iter((0..end).filter(|id| !lost.contains(id)));
    assert_eq!(damage::stored(client).await, kept);
    let (mut gaps, mut events) = (Vec::new(), Vec::new());
    let mut stream = client.subscribe(Filter::default(), Start::Earliest);
    while ((gaps.len() + events.len()) as u64) < end {
        let item = stream.next().await.unwrap().unwrap();
        events.extend(item.events.iter().map(|(seq, _)| seq - 1));
        if let Some(gap) = item.lost {
            assert_eq!(gap.reason, GapReason::Lost);
            gaps.extend(gap.seqs.map(|seq| seq - 1));
        }
    }
    assert_eq!((gaps, events), (Vec::from_iter(lost), kept));
}

/// A backup has the node's events at their positions, and its restored node archives them.
async fn assert_backed_up(server: &Server, data: &str) {
    let stored = damage::stored(&server.client().await).await;
    let [backups, restored] = ["backups", "restored"].map(|name| format!("{data}-{name}"));
    assert_eq!(backup(server, &[&backups], &[])["events"], stored.len());
    watershed(0, &["restore", &backups, "--data-dir", &restored], &[]);
    let server = start(&restored, &[]);
    until_archived(&server).await;
    assert_eq!(damage::stored(&server.client().await).await, stored);
}

/// Checks the node and its backup, sends one more request, and checks again when all has left the hot tier.
async fn assert_goes_on(server: Server, data: &str, lost: Range<u64>, requests: u64) {
    let (client, end) = (server.client().await, ids(0..requests + 1).end);
    assert_backed_up(&server, data).await;
    damage::send(&client, requests..requests + 1).await;
    assert_all_but(&client, lost.clone(), end).await;
    server.kill();
    let server = start(data, &TRIM_AT_ONCE);
    until_trimmed(&server).await;
    assert_eq!(server.metric(DAMAGE), 0.0);
    stop(server);
    assert_contains(&doctor(0, data, &[]), "damaged/shard-0.db was damaged");
    assert_all_but(&start(data, &[]).client().await, lost, end).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commits_behind_a_bad_frame_are_kept() {
    let root = Root::new();
    let data = root.path("data");
    killed(&data, &[]).await;
    assert!(flip_text(&shard(&data), &marker(12)));
    let damaged = fs::read(wal(&shard(&data))).unwrap();
    let advice = "`watershed serve` rebuilds the shard, and gives up 20 unreadable events";
    assert_contains(&doctor(1, &data, &[]), advice);
    let server = start(&data, &[NO_ARCHIVING]);
    for text in [readyz(&server), server.log()] {
        assert_contains(&text, "shard-0.db-wal is damaged: frame ");
        assert_contains(&text, "gave up 20 events, between positions 241 and 260");
    }
    assert_eq!(server.metric(DAMAGE), 1.0);
    let kept = Path::new(&data).join("shards/damaged/shard-0.db-wal");
    assert!(fs::read(kept).unwrap() == damaged);
    // Retries of archived and of salvaged events are still recognised.
    damage::send(&server.client().await, 4..6).await;
    assert_goes_on(server, &data, ids(12..13), 55).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cut_log_is_counted_and_its_positions_are_not_used_again() {
    let root = Root::new();
    let data = root.path("data");
    killed(&data, &[]).await;
    let file = fs::File::options().write(true).open(wal(&shard(&data)));
    let file = file.unwrap();
    file.set_len(file.metadata().unwrap().len() / 2).unwrap();
    let server = start(&data, &[NO_ARCHIVING]);
    let kept = damage::stored(&server.client().await).await.len() as u64;
    assert!((200..1_000).contains(&kept), "{kept}");
    let report = readyz(&server);
    assert_contains(&report, "shard-0.db-wal is damaged");
    assert_contains(&report, &format!("gave up {} events", 1_100 - kept));
    assert_goes_on(server, &data, kept..1_100, 55).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn running_node_gives_up_one_entry_and_a_deletion_ends_the_kept_file() {
    let root = Root::new();
    let data = root.path("data");
    let server = start(&data, &[NO_ARCHIVING, ("WATERSHED_HOT_RETENTION", "1s")]);
    let (client, requests) = (server.client().await, 3 + BEYOND_MEMORY);
    damage::send(&client, 0..3).await;
    damage::send_large(&client, 3..requests).await;
    assert!(flip_text(&shard(&data), &marker(1)));
    let error = client.query("SELECT id FROM events").await.unwrap_err();
    assert_contains(&error.to_string(), "shard-0.db is damaged: the checksum");
    until_readyz(&server, "gave up 20 events, between positions 21 and 40").await;
    assert_all_but(&client, ids(1..2), ids(0..requests).end).await;
    assert_eq!(server.metric("watershed_hot_damaged_replicas"), 1.0);

    let kept = Path::new(&data).join("shards/damaged");
    assert_ne!(kept.read_dir().unwrap().count(), 0);
    let delete = [
        "lake", "delete", "--tenant", "default", "--actor", "actor-2",
    ];
    watershed(0, &delete, &[("WATERSHED_ENDPOINT", &server.grpc)]);
    until("the kept files are gone", async || {
        kept.read_dir().unwrap().count() == 0 && !readyz(&server).contains("damaged")
    })
    .await;
    let left = ids(0..1).chain(ids(3..requests));
    assert_eq!(damage::stored(&client).await, Vec::from_iter(left));
}

#[tokio::test(flavor = "multi_thread")]
async fn entry_that_only_the_replay_reads_is_given_up_without_a_lake() {
    let root = Root::new();
    let data = root.path("data");
    killed(&data, &[NO_LAKE]).await;
    let checkpoint = "import sqlite3, sys; sqlite3.connect(sys.argv[1]).execute('PRAGMA wal_checkpoint(TRUNCATE)')";
    watershed_tests::needs::need("python3");
    run(
        "python3",
        &["-c", checkpoint, shard(&data).to_str().unwrap()],
    );
    assert!(flip_text(&shard(&data), &marker(2)));
    let server = start(&data, &[NO_LAKE]);
    assert_contains(&readyz(&server), "shard-0.db is damaged: the checksum");
    damage::send(&server.client().await, 55..56).await;
    assert_all_but(&server.client().await, ids(2..3), 1_120).await;
}

async fn names(server: &Server) -> Vec<String> {
    let objects = server.client().await.objects();
    let all = answered(async || objects.list(KIND).await).await;
    all.into_iter().map(|object| object.name).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn control_log_is_rebuilt_unasked_only_if_nothing_is_lost() {
    for (environment, left) in [(&[][..], &["a", "b", "c"][..]), (&[NO_LAKE], &["a", "c"])] {
        let root = Root::new();
        let data = root.path("data");
        let control = Path::new(&data).join("shards/control.db");
        let server = start(&data, environment);
        let client = server.client().await;
        names(&server).await;
        client.objects().put(KIND, "a", 0, "").await.unwrap();
        server.kill();
        flip(&wal(&control), 17);
        let server = start(&data, environment);
        assert_contains(&readyz(&server), "control.db-wal is damaged: its header");
        assert_contains(&readyz(&server), "nothing was lost");
        let client = server.client().await;
        assert_eq!(names(&server).await, ["a"]);
        client.objects().put(KIND, "b", 0, marker(1)).await.unwrap();
        client.objects().put(KIND, "c", 0, "").await.unwrap();
        damage::send(&client, 0..1).await;
        stop(server);

        assert!(flip_text(&control, &marker(1)));
        assert_refused(&data, environment, "1 of its entries cannot be read");
        assert_refused(&data, environment, "`--set adopt_lake=true`");
        let server = start(&data, &[environment, &[ADOPT]].concat());
        assert_eq!(names(&server).await, left);
        damage::send(&server.client().await, 1..2).await;
        if environment.is_empty() {
            until_archived(&server).await;
        }
        let stored = damage::stored_anywhere(&server.client().await).await;
        assert_eq!(stored, Vec::from_iter(0..40));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn running_node_rebuilds_its_control_log_from_memory() {
    let root = Root::new();
    let data = root.path("data");
    let server = start(&data, &[]);
    let client = server.client().await;
    damage::send(&client, 0..1).await;
    until_archived(&server).await;
    damage::control_snapshot(&client, &Path::new(&data).join("shards/control.db")).await;
    until_readyz(&server, "nothing was lost").await;
    assert_contains(&readyz(&server), "control.db is damaged");
    damage::send(&client, 1..2).await;
    until_archived(&server).await;
    server.kill();
    let server = start(&data, &[]);
    assert_eq!(names(&server).await, ["large"]);
    let stored = damage::stored_anywhere(&server.client().await).await;
    assert_eq!(stored, Vec::from_iter(0..40));
}
