//! Stored objects on three nodes: versions, tenants, fail-over, a trimmed log, recovery and backups.

use std::cell::Cell;

use tonic::Code;
use watershed_client::{Client, CreateKeyRequest, Error, Object, ObjectAdmin};
use watershed_tests::{answered, needs, texts, until};

use crate::operations::fleet::{Fleet, Node, assert_contains};

const KIND: &str = "error_status";
const ADMIN: &str = "the-admin-key-of-a-test";
const VALUE_BYTES_MAX: usize = 256 << 10;

#[track_caller]
pub(crate) fn assert_refused<T>(result: Result<T, Error>, code: Code, text: &str) {
    let error = result.err().expect("a refusal");
    assert_eq!(error.is_retryable(), code == Code::Unavailable, "{error}");
    assert_eq!(error.is_conflict(), code == Code::Aborted, "{error}");
    let Error::Status(status) = error else {
        panic!("expected {code:?}: {text}");
    };
    assert_eq!(status.code(), code, "{status}");
    assert_contains(status.message(), text);
}

async fn objects(node: &Node) -> ObjectAdmin {
    node.client().await.objects()
}

async fn all(node: &Node) -> Vec<Object> {
    let objects = objects(node).await;
    answered(async || objects.list(KIND).await).await
}

async fn start(node: &mut Node) {
    node.start();
    node.ready().await;
}

/// A new admin key for a tenant, or for `*`.
pub(crate) async fn key_of(node: &Node, tenant: &str) -> String {
    let request = CreateKeyRequest {
        scopes: vec!["admin".to_owned()],
        tenants: vec![tenant.to_owned()],
        ..CreateKeyRequest::default()
    };
    let created = node.client().await.keys().create(request).await;
    created.expect("a key").secret
}

async fn with_key(node: &Node, key: &str) -> Client {
    let builder = Client::builder(node.grpc()).key(key);
    builder.connect().await.expect("connects")
}

async fn closed_fleet() -> Fleet {
    let mut fleet = Fleet::new(3).await;
    fleet.set("admin_key", ADMIN);
    fleet.set("key", ADMIN);
    fleet.start().await;
    fleet
}

/// The last applied and the last purged entry of each reachable replica of the control group.
pub(crate) async fn control_logs(node: &Node) -> Vec<(u64, u64)> {
    let cluster = node.client().await.cluster().describe().await;
    let replicas = cluster.expect("a description").replicas.into_iter();
    let control = replicas.filter(|replica| replica.shard.is_none());
    Vec::from_iter(control.map(|replica| (replica.applied_lsn, replica.purged_lsn)))
}

#[tokio::test(flavor = "multi_thread")]
async fn objects_have_versions_limits_and_one_tenant() {
    let fleet = closed_fleet().await;
    let [first, second, third] = &fleet.nodes[..] else {
        unreachable!()
    };
    let (key, other) = (key_of(first, "acme").await, key_of(first, "globex").await);
    let here = with_key(first, &key).await.objects();
    let there = with_key(second, &key).await.objects();
    let one = here.put(KIND, "sales", 0, "secret-1").await.unwrap();
    let two = there.put(KIND, "sales", one, "secret-2").await.unwrap();
    for stale in [0, one] {
        let message = format!("is {stale}, but the object's version is {two}");
        assert_refused(
            here.put(KIND, "sales", stale, "").await,
            Code::Aborted,
            &message,
        );
        assert_refused(
            here.delete(KIND, "sales", stale).await,
            Code::Aborted,
            &message,
        );
    }

    let stranger = with_key(third, &other).await;
    let theirs = stranger.objects();
    assert_eq!(theirs.list(KIND).await.unwrap(), []);
    assert_refused(theirs.get(KIND, "sales").await, Code::NotFound, "sales");
    assert_refused(
        theirs.delete(KIND, "sales", two).await,
        Code::NotFound,
        "sales",
    );
    theirs.put(KIND, "sales", 0, "theirs").await.unwrap();
    let as_acme = stranger.with_tenant("acme").unwrap().objects();
    assert_refused(as_acme.list(KIND).await, Code::PermissionDenied, "acme");
    let stored = here.get(KIND, "sales").await.unwrap();
    assert_eq!((stored.version, &*stored.value), (two, &b"secret-2"[..]));
    assert_eq!(there.list(KIND).await.unwrap(), [stored]);
    assert_eq!(there.list("alert_rule").await.unwrap(), []);

    there.delete(KIND, "sales", two).await.unwrap();
    assert_refused(here.get(KIND, "sales").await, Code::NotFound, "sales");
    assert!(here.put(KIND, "sales", 0, "").await.unwrap() > two);

    let audit = first.client().await.with_tenant("_audit").unwrap();
    let sql = "SELECT data FROM events WHERE event_name = 'object.deleted' AND outcome = 'success'";
    until("the audit event", async || {
        !texts(&audit, sql).await.is_empty()
    })
    .await;
    let data: serde_json::Value = texts(&audit, sql).await[0].parse().unwrap();
    assert_eq!(
        [&data["tenant"], &data["kind"], &data["name"]],
        ["acme", KIND, "sales"]
    );

    let (long, large) = ("n".repeat(201), vec![0; VALUE_BYTES_MAX]);
    for (kind, name, bytes, message) in [
        ("poster", "x", 0, "kind: \"poster\" is not one of dashboard"),
        (KIND, "", 0, "name: \"\" is empty"),
        (KIND, "a\nb", 0, "control character"),
        (KIND, &long, 0, "name: has 201 bytes, limit 200"),
        (
            KIND,
            "x",
            VALUE_BYTES_MAX + 1,
            "value: has 262145 bytes, limit 262144",
        ),
    ] {
        let put = here.put(kind, name, 0, vec![0; bytes]).await;
        assert_refused(put, Code::InvalidArgument, message);
    }
    for number in 0..15 {
        here.put(KIND, &number.to_string(), 0, large.clone())
            .await
            .unwrap();
    }
    assert_refused(
        here.put(KIND, "x", 0, large.clone()).await,
        Code::FailedPrecondition,
        "limit 4194304",
    );
    assert_eq!(there.list(KIND).await.unwrap().len(), 16);
    theirs.put(KIND, "x", 0, large).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn objects_change_exactly_once_while_the_leader_fails() {
    let mut fleet = Fleet::running(3).await;
    for signal in ["KILL", "STOP"] {
        let nodes = fleet.nodes[0].client().await.cluster().describe().await;
        let leader = nodes
            .unwrap()
            .nodes
            .into_iter()
            .find(|node| node.controller);
        let address = leader.expect("a leader").address;
        fleet
            .nodes
            .sort_by_key(|node| node.setting("cluster_addr") != address);
        let [leader, others @ ..] = &mut fleet.nodes[..] else {
            unreachable!()
        };
        let (puts, others) = (&Cell::new(0), &*others);
        // Each object has one writer, so a conflict would be a repeated or a lost change.
        let write = async |writer: usize| {
            let (objects, name) = (
                objects(&others[writer % 2]).await,
                format!("{signal}{writer}"),
            );
            let mut version = 0;
            while puts.get() < 120 {
                version = objects.put(KIND, &name, version, "v").await.unwrap();
                puts.set(puts.get() + 1);
                if puts.get() == 40 {
                    leader.signal(signal);
                }
            }
            (name, version)
        };
        let written = futures::future::join_all((0..8).map(write)).await;
        leader.kill();
        start(leader).await;
        let stored = objects(leader).await;
        for (name, version) in written {
            assert_eq!(stored.get(KIND, &name).await.unwrap().version, version);
        }
        leader.settled().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn objects_and_keys_survive_a_trimmed_log() {
    let mut fleet = closed_fleet().await;
    let [empty, restored, lake, backups] =
        ["empty", "restored", "new-lake", "backups"].map(|name| fleet.path(name));
    let [first, second, lagging] = &mut fleet.nodes[..] else {
        unreachable!()
    };
    let writer = objects(first).await;
    let gone = writer.put(KIND, "gone", 0, "").await.unwrap();
    lagging.stop().await;
    let key = key_of(first, "default").await;
    writer.delete(KIND, "gone", gone).await.unwrap();
    let applied = control_logs(first).await[0].0;
    let mut version = 0;
    for round in 0..36 {
        let value = vec![round; VALUE_BYTES_MAX];
        version = writer.put(KIND, "large", version, value).await.unwrap();
    }
    until("both logs are trimmed", async || {
        let logs = control_logs(first).await;
        logs.len() == 2 && logs.iter().all(|(_, purged)| *purged > applied)
    })
    .await;
    writer
        .put(KIND, "later", 0, "after the snapshot")
        .await
        .unwrap();
    let expected = all(first).await;
    assert_eq!(expected.len(), 2);
    let check = async |node: &Node, case: &str| {
        let objects = with_key(node, &key).await.objects();
        assert!(
            answered(async || objects.list(KIND).await).await == expected,
            "{case}"
        );
    };

    start(lagging).await;
    check(lagging, "a lagging node").await;
    lagging.kill();
    lagging.set("data_dir", &empty);
    lagging.start();
    // Until it has taken over, groups have four voters, of which it is needed for a quorum.
    lagging.probed().await;
    check(lagging, "a new node").await;
    lagging.kill();
    first.kill();
    second.kill();
    second.cli(&["doctor"], 0);
    first.start();
    start(second).await;
    first.ready().await;
    check(first, "a restarted node").await;
    first.cli(&["backup", &backups], 0);

    first.kill();
    second.kill();
    second.cli(&["cluster", "recover", "--yes"], 0);
    start(second).await;
    check(second, "a recovered node").await;
    let newest = objects(second)
        .await
        .put(KIND, "large", version, "")
        .await
        .unwrap();
    second.stop().await;

    first.set("data_dir", &restored);
    first.set("lake_warehouse", &format!("file://{lake}"));
    first.cli(&["restore", &backups], 0);
    start(first).await;
    check(first, "a restored node").await;
    assert!(
        objects(first)
            .await
            .put(KIND, "large", version, "")
            .await
            .unwrap()
            > newest
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_control_snapshot_is_reported() {
    let mut fleet = Fleet::running(1).await;
    let node = &mut fleet.nodes[0];
    until("the log is trimmed", async || {
        control_logs(node).await[0].1 > 0
    })
    .await;
    node.stop().await;
    let file = format!("{}/shards/control.db", node.setting("data_dir"));
    // Changes the last byte before the checksum.
    let damage = "import sqlite3, sys
db = sqlite3.connect(sys.argv[1])
[value] = db.execute('SELECT value FROM meta WHERE key = ?', ['raft.snapshot']).fetchone()
db.execute('UPDATE meta SET value = ? WHERE value = ?', [value[:-9] + bytes([value[-9] ^ 1]) + value[-8:], value])
db.commit()";
    let python = needs::program("python3")
        .args(["-c", damage, &file])
        .status();
    assert!(python.unwrap().success());
    assert_contains(&node.cli(&["doctor"], 1), "wrong checksum");
    node.start();
    assert_eq!(node.exited().await.code(), Some(1));
    assert_contains(&node.log(), "wrong checksum");
}
