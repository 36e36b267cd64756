//! Requests of one event share their commits.

use std::path::Path;
use std::time::Duration;

use futures::future::join_all;
use watershed_actors::{Membership, Node, Settings};
use watershed_hot::{ScanRequest, Store};
use watershed_schema::{EntryKind, Lsn, Seq};

use crate::node::{append, batch, hot_ids, settings};

/// A wait that only its limit would end makes the test hang.
async fn start_patient(dir: &Path) -> Node {
    let settings = Settings {
        commit_wait: Duration::from_secs(3_600),
        ..settings(dir)
    };
    let node = Node::start(settings, Membership::alone("test", 2, 1 << 20), None);
    node.await.expect("starts")
}

#[tokio::test]
async fn lone_sender_does_not_wait() {
    let dir = tempfile::tempdir().unwrap();
    let node = start_patient(dir.path()).await;
    for id in 0..20 {
        assert_eq!(append(&node, batch("a", id..id + 1)).await, (1, 0));
        assert_eq!(append(&node, batch("a", id..id + 1)).await, (0, 1));
    }
    node.stop().await;
}

#[tokio::test]
async fn eight_senders_share_each_commit_and_batch() {
    let dir = tempfile::tempdir().unwrap();
    let node = start_patient(dir.path()).await;
    append(&node, batch("a", 1_000..1_001)).await;
    // The first request finds the shard idle, so its sender has one more.
    let send = async |sender: u64| {
        for id in (sender * 100..).take(10 + usize::from(sender == 0)) {
            assert_eq!(append(&node, batch("a", id..id + 1)).await, (1, 0));
        }
    };
    join_all((0..8).map(send)).await;
    assert_eq!(hot_ids(&node, "a").await.len(), 82);
    let mut rows = Vec::new();
    for shard in node.shards() {
        let heads = shard.heads(ScanRequest::from(Seq::FIRST)).await.unwrap();
        rows.extend(heads.iter().map(|(_, header)| header.rows));
    }
    assert_eq!(rows, [&[1, 1][..], &[8; 10]].concat());
    node.stop().await;
    let appends = |shard| {
        let file = dir.path().join(format!("shards/shard-{shard}.db"));
        let store = Store::open(&file, Default::default()).unwrap();
        let records = store.records(Lsn(0), Lsn(u64::MAX), usize::MAX).unwrap();
        records
            .into_iter()
            .filter(|one| one.kind == EntryKind::Append)
    };
    assert_eq!((0..2).flat_map(appends).count(), 2 + 10);
}
