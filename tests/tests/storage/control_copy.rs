//! The lake's copy of the control state: its content, its writes, and the routing that it keeps.

use std::fs;
use std::time::{Duration, Instant};

use prost::Message as _;
use watershed_schema::proto::ControlState;
use watershed_tests::server::Server;
use watershed_tests::{answered, curl, until};

use crate::storage::common::*;

const FILE: &str = "lake/warehouse/watershed/events/_control.bin";
const WRITES: &str = "watershed_control_copies_total";
const ADMIN: &str = "the-admin-key-of-a-test";
const OPEN: (&str, &str) = ("WATERSHED_AUTH", "off");

fn copy(root: &Root) -> ControlState {
    let file = fs::read(root.path(FILE)).unwrap_or_default();
    ControlState::decode(file.get(8..).unwrap_or_default()).expect("a state")
}

fn has(root: &Root, text: &str) -> bool {
    String::from_utf8_lossy(&fs::read(root.path(FILE)).unwrap_or_default()).contains(text)
}

fn cli(server: &Server, arguments: &[&str]) -> String {
    watershed(0, arguments, &[("WATERSHED_ENDPOINT", &server.grpc)])
}

fn create_key(server: &Server) -> String {
    let output = cli(
        server,
        &["keys", "create", "--tenant", "acme", "--scope", "query"],
    );
    let key = output.split_whitespace().find(|one| one.starts_with("ws_"));
    key.expect("a key").to_owned()
}

async fn put_dashboard(server: &Server, name: &str) -> u64 {
    let objects = server.client().await.objects();
    answered(async || objects.put("dashboard", name, 0, "title: Sales").await).await
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_has_no_secret_no_rule_state_and_nothing_deleted() {
    let root = Root::new();
    let [data, lake, rules] = ["data", "lake", "rules.yml"].map(|name| root.path(name));
    let settings = [
        ("WATERSHED_LAKE_DIR", &*lake),
        ("WATERSHED_ADMIN_KEY", ADMIN),
        OPEN,
    ];
    let server = start(&data, &settings);
    let key = create_key(&server);
    let version = put_dashboard(&server, "user-17").await;
    let text = "groups: [{name: g, interval: 1s, rules: [{alert: Flaps, expr: 'vector(time() % 2) < 1'}]}]";
    fs::write(&rules, text).unwrap();
    cli(&server, &["alerts", "apply", &rules]);
    until("the copy", async || has(&root, "Flaps")).await;
    let written = || fs::metadata(root.path(FILE)).unwrap().modified().unwrap();
    let (before, client) = (written(), server.client().await);
    let transitions =
        async || watershed_tests::number(&client, "SELECT count(*) FROM events").await;
    let wanted = transitions().await + 4;
    until("transitions", async || transitions().await >= wanted).await;
    assert_eq!(written(), before);

    assert!(has(&root, "user-17"));
    client
        .objects()
        .delete("dashboard", "user-17", version)
        .await
        .unwrap();
    until("the deletion", async || !has(&root, "user-17")).await;
    assert!(has(&root, &key[3..15]) && copy(&root).nodes.is_empty());
    for absent in [&key[16..40], ADMIN, "alert_state"] {
        assert!(!has(&root, absent), "{absent}");
    }

    let orphan = root.path(&FILE.replace("_control.bin", "metadata/orphan.avro"));
    run("touch", &["-d", "last year", &orphan, &root.path(FILE)]);
    cli(&server, &["lake", "maintain"]);
    assert!(!fs::exists(orphan).unwrap() && has(&root, "Flaps"));
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_are_bounded_but_revocation_and_stop_do_not_wait() {
    let (root, began) = (Root::new(), Instant::now());
    let server = start(
        &root.path("data"),
        &[("WATERSHED_LAKE_DIR", &root.path("lake")), OPEN],
    );
    let key = create_key(&server);
    let mut pace = tokio::time::interval(Duration::from_millis(500));
    for number in 0..32 {
        pace.tick().await;
        put_dashboard(&server, &format!("number-{number}")).await;
    }
    assert!(server.metric(WRITES) <= 10.0 + began.elapsed().as_secs_f64() / 60.0);
    cli(&server, &["keys", "revoke", &key[3..15]]);
    let is_revoked = async || copy(&root).keys[0].record.as_ref().unwrap().revoked_at_ms > 0;
    let copied = tokio::time::timeout(Duration::from_secs(25), until("the copy", is_revoked));
    copied.await.expect("before the next ordinary write");
    put_dashboard(&server, "the-last").await;
    stop(server);
    assert!(has(&root, "the-last"));
}

#[tokio::test(flavor = "multi_thread")]
async fn empty_cluster_keeps_the_copy_of_another_and_warns() {
    let root = Root::new();
    let lake = root.path("lake");
    let lake = [("WATERSHED_LAKE_DIR", &*lake)];
    let server = start(&root.path("lost"), &lake);
    put_dashboard(&server, "sales").await;
    until("the copy", async || has(&root, "sales")).await;
    server.kill();
    assert_refused(&root.path("refused"), &lake, "restore --from-lake");
    fs::remove_file(root.path(&FILE.replace("_control.bin", "_owner.json"))).unwrap();
    let server = start(&root.path("new"), &lake);
    until_readyz(&server, "not copied to the lake").await;
    let readyz = || curl::get(&format!("{}/readyz", server.http));
    assert_eq!(readyz().status, 200);
    assert!(has(&root, "sales"));
    fs::remove_file(root.path(FILE)).unwrap();
    until("no warning", async || !readyz().body.contains("not copied")).await;
    assert_eq!(copy(&root).shards.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn routing_outlasts_an_older_backup_and_contradictions_are_refused() {
    let root = Root::new();
    let [lost, kept, new, lake, backups] =
        ["lost", "kept", "new", "lake", "backups"].map(|name| root.path(name));
    let (lake, four) = (("WATERSHED_LAKE_DIR", &*lake), ("WATERSHED_SHARDS", "4"));
    backup(&start(&lost, &[lake, four]), &[&backups], &[]);
    let server = start(
        &lost,
        &[lake, four, ("WATERSHED_HIGH_VOLUME_TENANTS", "default")],
    );
    send(&server, 0..64).await;
    put_dashboard(&server, "sales").await;
    until("the copy", async || has(&root, "sales")).await;
    stop(server);
    let restore = ["restore", &backups, "--data-dir", &kept, "--keep-lake"];
    assert_contains(
        &watershed(0, &restore, &[lake]),
        "the lake has other keys or stored objects",
    );
    let server = start(&kept, &[lake, four]);
    until("the backup's state", async || !has(&root, "sales")).await;
    assert_eq!(copy(&root).spread_tenants, ["default"]);
    stop(server);

    let adopt = || watershed(1, &["serve", "--data-dir", &new], &[lake, ADOPT]);
    assert_contains(&adopt(), "written with 4, this node has 1");
    fs::remove_file(root.path(FILE)).unwrap();
    assert_contains(&adopt(), "the lake has events of shard 3");
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_keeps_dead_letters_and_refuses_a_damaged_copy() {
    let root = Root::new();
    let [lost, new, lake, file] = ["lost", "new", "lake", FILE].map(|name| root.path(name));
    let lake = ("WATERSHED_LAKE_DIR", &*lake);
    let restore = |code| {
        watershed(
            code,
            &["restore", "--from-lake", "--data-dir", &new],
            &[lake],
        )
    };
    assert_contains(&restore(1), "has no table");
    let refusing = [
        lake,
        ("FAILPOINTS", "lake::refused=return"),
        ("WATERSHED_ARCHIVE_ATTEMPTS", "1"),
    ];
    archive(&lost, &refusing, 0..10).await;
    archive(&lost, &[lake], 10..30).await;
    remove_database(&root.path("lake/catalog.db"));
    let good = fs::read(&file).unwrap();
    let mut damaged = good.clone();
    damaged[12] ^= 1;
    fs::write(&file, damaged).unwrap();
    assert_contains(&restore(1), "_control.bin is damaged");
    fs::remove_file(&file).unwrap();
    assert_contains(&restore(1), "_control.bin is missing");
    fs::write(&file, good).unwrap();
    assert_contains(&restore(0), "20 events, 1 shards, 1 dead letters");
    let server = start(&new, &[lake]);
    cli(&server, &["lake", "dead-letters", "replay"]);
    assert_stored(&server, 0..30).await;
}
