//! Data folders and backups that the releases 6210f52 (format 2), 6d4bc65 (format 3), 7679caa
//! (format 4) and 0866123 (format 5) wrote. The nodes were ended by `kill -9`.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde_json::json;
use watershed_tests::curl;
use watershed_tests::pyiceberg::read_table;
use watershed_tests::server::Server;

use crate::storage::common::*;

const ADMIN: &str = "the-admin-key-of-a-test";
const TWO_SHARDS: (&str, &str) = ("WATERSHED_SHARDS", "2");
const WITH_ADMIN: [(&str, &str); 3] = [
    TWO_SHARDS,
    ("WATERSHED_ADMIN_KEY", ADMIN),
    ("WATERSHED_KEY", ADMIN),
];

fn sample(format: u8) -> Root {
    let root = Root::new();
    unpack(&format!("data-format-{format}.tar.zst"), &root.path(""));
    root
}

/// Compares a tenant's events with `expected.txt`.
fn assert_tenant(root: &Root, server: &Server, tenant: &str, key: &str) {
    // Once a sample is a day old, its rule adds an event about the evaluations that it skips.
    let sql = "SELECT event_type, count(*) AS n, count(DISTINCT id) AS ids FROM events
        WHERE event_name IS DISTINCT FROM 'watershed.alert' GROUP BY 1";
    let rows = watershed(
        0,
        &["query", "--tenant", tenant, "--format", "ndjson", sql],
        &[("WATERSHED_ENDPOINT", &server.grpc), ("WATERSHED_KEY", key)],
    );
    let all = fs::read_to_string(root.path("expected.txt")).expect("reads");
    let expected: BTreeSet<_> = all
        .lines()
        .filter_map(|line| line.strip_prefix(tenant)?.strip_prefix(' '))
        .collect();
    let found: BTreeSet<_> = rows.lines().filter(|row| row.starts_with('{')).collect();
    assert!(!expected.is_empty());
    assert_eq!(found, expected, "{tenant}");
}

/// Checks the events as they were left, then after archiving, and that the stored key works alone.
fn assert_complete(root: &Root, data: &str) {
    doctor(0, data, &WITH_ADMIN);
    for _ in 0..2 {
        let server = start(data, &[&WITH_ADMIN[..], &[NO_ARCHIVING]].concat());
        for tenant in ["default", "acme", "globex", "initech"] {
            assert_tenant(root, &server, tenant, ADMIN);
        }
        stop(server);
    }
    assert_eq!(
        read_table(Path::new(data), "events_globex")["iceberg"]["tenants"],
        json!(["globex"])
    );
    let server = start(data, &[TWO_SHARDS]);
    let key = fs::read_to_string(root.path("acme-query.key")).expect("reads");
    assert_tenant(root, &server, "acme", key.trim());
    assert_eq!(curl::get(&format!("{}/v1/stream", server.http)).status, 401);
}

#[test]
fn released_folder_opens_with_its_key() {
    let root = sample(2);
    assert_complete(&root, &root.path("data"));
}

#[test]
fn released_backup_is_restored_and_continued() {
    restore_and_continue(&sample(2));
}

fn restore_and_continue(root: &Root) {
    let [backups, restored] = ["backup", "restored"].map(|name| root.path(name));
    watershed(0, &["restore", &backups, "--data-dir", &restored], &[]);
    assert_complete(root, &restored);
    let server = start(&restored, &WITH_ADMIN);
    let created = backup(&server, &[&backups, "--verify", "--keep", "1"], &WITH_ADMIN);
    assert!(created["files_verified"].as_u64() > Some(20), "{created}");
    assert_eq!(created["files_damaged"], 0);
    assert_eq!(created["backups_deleted"], 1);
}

#[test]
fn released_folder_needs_an_admin_key_after_losing_its_control_log() {
    let root = sample(2);
    let data = root.path("data");
    remove_database(&root.path("data/shards/control.db"));
    assert_refused(&data, &[TWO_SHARDS, ADOPT], "start with an admin key");
    let server = start(&data, &[&WITH_ADMIN[..], &[ADOPT]].concat());
    assert_tenant(&root, &server, "acme", ADMIN);
}

fn assert_objects_and_person(data: &str) {
    let server = start(data, &WITH_ADMIN);
    let environment = [
        ("WATERSHED_ENDPOINT", &*server.grpc),
        ("WATERSHED_KEY", ADMIN),
    ];
    let cli = |arguments: &[&str]| {
        watershed(
            0,
            &[arguments, &["--tenant", "acme"]].concat(),
            &environment,
        )
    };
    assert_contains(&cli(&["dashboards", "list"]), "kept");
    assert_contains(&cli(&["alerts", "list"]), "Never");
    let sql = "SELECT person_id, person.plan FROM events WHERE event_name = 'Seen'";
    assert_contains(&cli(&["query", "--format", "csv", sql]), "\nu7,pro\n");
}

#[test]
fn format_3_opens_with_its_objects_and_persons() {
    let root = sample(3);
    assert_complete(&root, &root.path("data"));
    assert_objects_and_person(&root.path("data"));
}

#[test]
fn format_3_backup_is_restored_and_continued() {
    let root = sample(3);
    restore_and_continue(&root);
    assert_objects_and_person(&root.path("restored"));
}

/// The policy and the source map apply to new events, which go to the shards that `acme` had.
fn assert_policy_map_and_routing(data: &str, format: u8) {
    let server = start(data, &WITH_ADMIN);
    let environment = [
        ("WATERSHED_ENDPOINT", &*server.grpc),
        ("WATERSHED_KEY", ADMIN),
        ("WATERSHED_TENANT", "acme"),
    ];
    let cli = |arguments: &[&str]| watershed(0, arguments, &environment);
    let cluster = json_of(&cli(&["cluster", "status", "--json"]));
    assert_eq!(cluster["shards"], 4);
    assert_eq!(cluster["tenants"][0]["tenant"], "acme");
    assert_eq!(cluster["tenants"][0]["shards"], json!([2, 0, 1]));
    assert_contains(&cli(&["policies", "get"]), "event_name:Noise");
    // Format 4 does not record who wrote a document that has only rules. In format 5 it is the operator's.
    let own = cli(&["policies", "get", "--as-tenant"]);
    let mut lines = own
        .lines()
        .filter(|line| !line.starts_with("the operator's document"));
    assert_eq!(
        lines.any(|line| line.contains("event_name:Noise")),
        format == 4,
        "{own}"
    );
    assert_contains(&cli(&["sourcemaps", "list"]), "kept.js");

    let text = |key, value| json!({ "key": key, "value": { "stringValue": value } });
    let stack = "Error: new\n    at a (https://shop.example/kept.js:1:1)";
    let error = json!({ "resourceLogs": [{
        "resource": { "attributes": [text("service.name", "new"), text("service.version", "1.0.0")] },
        "scopeLogs": [{ "logRecords": [{
            "attributes": [text("exception.type", "Error"), text("exception.stacktrace", stack)],
        }] }],
    }] });
    let key = format!("x-api-key: {ADMIN}");
    for (path, body) in [
        ("logs", error),
        ("track", json!({ "userId": "new", "event": "Noise" })),
        ("track", json!({ "userId": "new", "event": "Signal" })),
    ] {
        let (url, body) = (format!("{}/v1/{path}", server.http), body.to_string());
        let headers = ["-H", &key, "-H", "x-scope-orgid: acme"];
        run(
            "curl",
            &[&["-sSf", &url, "--json", &body], &headers[..]].concat(),
        );
    }
    let query = |sql| cli(&["query", "--format", "csv", sql]);
    assert_contains(
        &query("SELECT string_agg(event_name, ' ') FROM events WHERE actor_id = 'new'"),
        "\nSignal\n",
    );
    assert_contains(
        &query("SELECT error_stack FROM events WHERE service_name = 'new'"),
        "src/kept.js:1:1",
    );
}

fn open_with_policy_map_and_routing(format: u8) {
    let root = &sample(format);
    let data = root.path("data");
    assert_complete(root, &data);
    assert_objects_and_person(&data);
    assert_policy_map_and_routing(&data, format);
}

fn restore_with_policy_map_and_routing(format: u8) {
    let root = &sample(format);
    restore_and_continue(root);
    assert_objects_and_person(&root.path("restored"));
    assert_policy_map_and_routing(&root.path("restored"), format);
}

#[test]
fn format_4_opens_with_its_policy_source_map_and_routing() {
    open_with_policy_map_and_routing(4);
}

#[test]
fn format_4_backup_is_restored_and_continued() {
    restore_with_policy_map_and_routing(4);
}

#[test]
fn format_5_opens_with_its_policy_source_map_and_routing() {
    open_with_policy_map_and_routing(5);
}

#[test]
fn format_5_backup_is_restored_and_continued() {
    restore_with_policy_map_and_routing(5);
}
