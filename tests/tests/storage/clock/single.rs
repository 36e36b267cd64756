//! A node without peers judges its clock by its own past, and by the bucket.

use std::fs::File;
use std::time::{Duration, SystemTime};

use super::*;

const JUMPED: &str = "has jumped 365 days ahead";

async fn until_recorded(data: &str, has_jumped: bool) {
    until("the data folder has the time", async || {
        let record = std::fs::read_to_string(format!("{data}/clock.json"));
        record.is_ok_and(|record| record.contains("null") != has_jumped)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn jump_holds_retention_until_it_is_undone_or_confirmed() {
    let (root, clock) = (Root::new(), Clock::new().unwrap());
    let (data, environment) = (root.path("data"), with(&clock, &RETENTION));
    let server = start(&data, &environment);
    track_and_archive(&server, 0..10).await;
    clock.set_offset_seconds(YEAR).unwrap();
    until_readyz(&server, JUMPED).await;
    assert_eq!(server.metric(IN_DOUBT), 1.0);
    assert_contains(
        &server.cli(&["cluster", "status"]).0,
        "next: check the clocks",
    );
    track_and_archive(&server, 10..20).await;
    assert_held(&server, JUMPED).await;
    assert_dated_right(&server, "").await;
    assert_contains(&confirm(1, &server, &[]), "365 days ahead of the machine");

    clock.set_offset_seconds(0).unwrap();
    until_trusted(&server).await;
    maintain(&server).await;
    until_recorded(&data, false).await;

    // A start would believe this much.
    clock.set_offset_seconds(10 * DAY).unwrap();
    until_recorded(&data, true).await;
    server.kill();
    assert_contains(&doctor(0, &data, &environment), "has jumped 10 days ahead");
    let server = start(&data, &environment);
    assert_held(&server, "has jumped 10 days ahead").await;
    assert_eq!(count(&server, "events").await, 20);
    confirm(0, &server, &environment);
    until_count(&server, "events", 0).await;
    until_recorded(&data, false).await;
    server.kill();
    assert_eq!(start(&data, &environment).metric(IN_DOUBT), 0.0);
}

#[tokio::test(flavor = "multi_thread")]
async fn start_after_a_holiday_needs_no_confirmation_and_after_a_year_does() {
    let no_lake = [
        ("WATERSHED_LAKE_CATALOG", "none"),
        ("WATERSHED_HOT_MAX_AGE", "7d"),
    ];
    for settings in [RETENTION, no_lake] {
        let (root, clock) = (Root::new(), Clock::new().unwrap());
        let (data, environment) = (root.path("data"), with(&clock, &settings));
        let server = start(&data, &environment);
        track(&server, 0..10).await;
        until_recorded(&data, false).await;
        stop(server);

        clock.set_offset_seconds(YEAR).unwrap();
        let server = start(&data, &environment);
        until_readyz(&server, JUMPED).await;
        // Retention is due after a second, and reports nothing while it waits.
        tokio::time::sleep(Duration::from_secs(3)).await;
        assert_eq!(count(&server, "events").await, 10);
        stop(server);

        clock.set_offset_seconds(21 * DAY).unwrap();
        let server = start(&data, &environment);
        assert_eq!(server.metric(IN_DOUBT), 0.0);
        until_count(&server, "events", 0).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn orphans_age_by_the_clock_of_their_folder() {
    let (root, clock) = (Root::new(), Clock::new().unwrap());
    let data = root.path("data");
    clock.set_offset_seconds(2 * DAY).unwrap();
    let server = start(&data, &with(&clock, &[]));
    track_and_archive(&server, 0..10).await;
    let stored = parquet_files(&data).pop_first().unwrap();
    let (now, days) = (
        SystemTime::now(),
        Duration::from_secs(2 * DAY.unsigned_abs()),
    );
    let [young, old, future] = [(1, now), (2, now - days), (3, now + days)].map(|(epoch, time)| {
        let orphan = stored.with_file_name(format!("0-900-901-{epoch}.parquet"));
        File::create(&orphan).unwrap().set_modified(time).unwrap();
        orphan
    });
    maintain(&server).await;
    assert_eq!([young.exists(), old.exists()], [true, false]);
    assert!(future.metadata().unwrap().modified().unwrap() <= SystemTime::now());
}

#[tokio::test(flavor = "multi_thread")]
async fn difference_from_the_bucket_holds_maintenance_but_no_commit() {
    let (root, clock, seaweed) = (Root::new(), Clock::new().unwrap(), Seaweed::start());
    let (data, environment) = (root.path("data"), with(&clock, &in_bucket(&seaweed)));
    let server = start(&data, &environment);
    for (first, minutes, reason) in [
        (0, 5, "5 minutes ahead of the bucket"),
        (10, -5, "5 minutes behind the bucket"),
    ] {
        clock.set_offset_seconds(minutes * MINUTE).unwrap();
        track_and_archive(&server, first..first + 10).await;
        assert_held(&server, reason).await;
        assert_contains(&confirm(1, &server, &environment), reason);
    }
    let offset = server.metric("watershed_clock_offset_seconds");
    assert_eq!((offset / 60.0).round(), -5.0);
    clock.set_offset_seconds(0).unwrap();
    until_trusted(&server).await;
    maintain(&server).await;
    assert_eq!(count(&server, "events").await, 20);
    stop(server);
    clock.set_offset_seconds(5 * MINUTE).unwrap();
    assert_contains(
        &doctor(0, &data, &environment),
        "5 minutes ahead of the bucket",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn rules_commits_and_backups_continue_after_a_clock_is_set_back() {
    const RULES: &str = "groups: [{name: g, interval: 1s, rules: [{alert: On, expr: vector(1)}]}]";
    let (root, clock) = (Root::new(), Clock::new().unwrap());
    let (backups, environment) = (root.path("backups"), with(&clock, &[]));
    clock.set_offset_seconds(YEAR).unwrap();
    let server = start(&root.path("data"), &environment);
    let evaluations = || server.metric(r#"watershed_rule_evaluations_total{result="ok"}"#);
    let client = server.client().await;
    answered(async || client.alerts().apply(RULES).await).await;
    until("the rule is evaluated", async || evaluations() > 0.0).await;
    track(&server, 0..10).await;
    let archived = "events WHERE event_name = 'Tick' AND _tier <> 'hot'";
    until_count(&server, archived, 10).await;
    backup(&server, &[&backups], &environment);

    clock.set_offset_seconds(0).unwrap();
    let before = evaluations();
    until("the rule goes on", async || evaluations() > before + 2.0).await;
    track(&server, 10..20).await;
    until_count(&server, archived, 20).await;
    backup(&server, &[&backups], &[]);
    let restored = root.path("restored");
    watershed(0, &["restore", &backups, "--data-dir", &restored], &[]);
    until_count(&start(&restored, &[]), archived, 20).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn new_key_during_a_jump_removes_no_other() {
    let (root, clock) = (Root::new(), Clock::new().unwrap());
    let admin = "an-admin-key-of-a-test-with-enough-characters";
    let server = start(
        &root.path("data"),
        &with(&clock, &[("WATERSHED_ADMIN_KEY", admin)]),
    );
    let operator = [
        ("WATERSHED_KEY", admin),
        ("WATERSHED_ENDPOINT", &server.grpc),
    ];
    let create = |name| {
        let rights = ["--scope", "query", "--tenant", "acme", "--expires", "30d"];
        watershed(
            0,
            &[&["keys", "create", "--name", name][..], &rights].concat(),
            &operator,
        );
    };
    create("earlier");
    clock.set_offset_seconds(YEAR).unwrap();
    create("later");
    clock.set_offset_seconds(0).unwrap();
    assert_contains(&watershed(0, &["keys", "list"], &operator), "earlier");
}

#[tokio::test(flavor = "multi_thread")]
async fn new_log_under_a_clock_that_is_behind_hides_no_archived_event() {
    let (root, clock) = (Root::new(), Clock::new().unwrap());
    let [data, backups, restored] = ["data", "backups", "restored"].map(|name| root.path(name));
    let server = start(&data, &[]);
    track_and_archive(&server, 0..10).await;
    backup(&server, &[&backups], &[]);
    stop(server);
    remove_database(&format!("{data}/shards/shard-0.db"));

    clock.set_offset_seconds(-10 * DAY).unwrap();
    let behind = with(&clock, &[]);
    watershed(0, &["restore", &backups, "--data-dir", &restored], &behind);
    let since = (chrono::Utc::now() - chrono::Duration::hours(1)).to_rfc3339();
    for folder in [restored, data] {
        let recent = format!("events WHERE timestamp > '{since}'");
        assert_eq!(count(&start(&folder, &behind), &recent).await, 10);
    }
}
