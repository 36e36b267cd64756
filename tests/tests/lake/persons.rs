//! Persons on one node: the rules by example, their SQL, and what changes or keeps the links.

use serde_json::{Value, json};
use watershed_client::{Client, Deletion};
use watershed_tests::server::Server;
use watershed_tests::{curl, needs, number, texts, until};

use crate::lake::people::People;

const PERSONS: &str = "SELECT id || ' ' || person_id FROM events ORDER BY id";
const RESOLVED: [&str; 10] = [
    "0 u1", "1 u1", "2 u1", "3 u1", "4 u1", "5 u2", "6 u2", "7 u1", "8 a3", "9 a4",
];

fn post(server: &Server, tenant: &str, path: &str, body: &Value) -> Value {
    let tenant = format!("x-scope-orgid: {tenant}");
    let headers = ["content-type: application/json", &tenant];
    let url = format!("{}/v1/{path}", server.http);
    let answer = curl::post(&url, &headers, body.to_string().as_bytes());
    serde_json::from_str(&answer.body).expect("JSON")
}

/// Two devices, one of them shared, and two visitors whose user id is a placeholder.
fn send_example(server: &Server, tenant: &str) {
    let calls = [
        json!({"type": "page", "anonymousId": "a1", "context": {"sessionId": "s1"}}),
        json!({"type": "identify", "anonymousId": "a1", "userId": "u1", "traits": {"plan": "pro"}}),
        json!({"type": "track", "event": "Purchase", "userId": "u1"}),
        json!({"type": "page", "anonymousId": "a2"}),
        json!({"type": "alias", "previousId": "a2", "userId": "u1"}),
        json!({"type": "identify", "anonymousId": "a1", "userId": "u2"}),
        json!({"type": "track", "event": "Purchase", "anonymousId": "a1", "userId": "u2"}),
        json!({"type": "page", "anonymousId": "a1"}),
        json!({"type": "page", "anonymousId": "a3", "userId": "null"}),
        json!({"type": "track", "event": "Purchase", "anonymousId": "a4", "userId": "null"}),
    ];
    let numbered = calls.into_iter().enumerate().map(|(n, mut call)| {
        call["messageId"] = n.to_string().into();
        call["timestamp"] = format!("2026-01-05T1{n}:00:00Z").into();
        call
    });
    let sent = post(
        server,
        tenant,
        "batch",
        &json!({"batch": Value::from_iter(numbered)}),
    );
    assert_eq!(sent["accepted"], 10, "{sent}");
}

fn funnel(server: &Server, actor: &str) -> Value {
    let steps = json!([{"event": "page_view"}, {"event": "Purchase"}]);
    let request = json!({"steps": steps, "within": "1d", "actor": actor});
    let answer = post(server, "default", "analytics/funnel", &request);
    match answer["groups"][0]["steps"].as_array() {
        Some(steps) => steps.iter().map(|step| step["actors"].clone()).collect(),
        None => answer,
    }
}

async fn archived(client: &Client) {
    until("everything is archived", async || {
        number(client, "SELECT count(*) FROM events WHERE _tier = 'hot'").await == 0
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_a_person_follows_the_links_and_spares_others() {
    let node = People::start(&[]);
    let (client, other) = (node.client("default").await, node.client("other").await);
    send_example(&node.server, "default");
    send_example(&node.server, "other");
    assert_eq!(texts(&client, PERSONS).await, RESOLVED);
    assert_eq!(funnel(&node.server, ""), json!([2, 1]));
    assert_eq!(funnel(&node.server, "unlinked"), json!([3, 1]));
    let of_session = json!([
        {"id": "r1", "event_type": "replay", "event_name": "r", "session_id": "s1"},
        {"id": "r2", "event_type": "replay", "event_name": "r", "session_id": "s2", "actor_id": "u2"},
        {"id": "r3", "event_type": "replay", "event_name": "r", "session_id": "s2"},
    ]);
    assert_eq!(
        post(&node.server, "default", "native", &of_session)["accepted"],
        3
    );

    let delete = ["lake", "delete", "--tenant", "default", "--person", "u1"];
    let (counted, _) = node.server.cli(&[&delete[..], &["--dry-run"]].concat());
    assert!(counted.starts_with("7 rows would be deleted"), "{counted}");
    assert!(node.server.cli(&delete).1.status.success());
    let left = texts(&client, "SELECT id FROM events ORDER BY id").await;
    assert_eq!(left, ["5", "6", "8", "9", "r2", "r3"]);
    assert_eq!(texts(&other, PERSONS).await, RESOLVED);

    let visit = json!([
        {"id": "v1", "event_type": "page", "event_name": "later", "anonymous_id": "a1"},
        {"id": "v2", "event_type": "page", "event_name": "later", "anonymous_id": "a2"},
    ]);
    post(&node.server, "default", "native", &visit);
    let later = "SELECT person_id FROM events WHERE event_name = 'later' ORDER BY id";
    assert_eq!(texts(&client, later).await, ["u2", "a2"]);
    send_example(&node.server, "default");
    assert_eq!(
        texts(&client, later).await,
        ["u1", "u1"],
        "deleted ids can be sent again"
    );

    let refused = client.delete(Deletion::Person("null")).await.unwrap_err();
    assert!(refused.to_string().contains("placeholder"), "{refused}");
    let steps = other.delete(Deletion::Person("a3")).await.unwrap();
    assert_eq!(steps.iter().map(|step| step.rows_removed).sum::<u64>(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_a_person_says_what_stays_and_can_include_their_traces() {
    let node = People::start(&[]);
    let row = |id: &str, trace: &str, more: Value| {
        let mut row = json!({"id": id, "event_type": "trace", "event_name": "op", "trace_id": trace.repeat(32)});
        (row.as_object_mut().unwrap()).extend(more.as_object().unwrap().clone());
        row
    };
    let archived_rows = json!([
        row(
            "request",
            "a",
            json!({"actor_id": "u1", "session_id": "s1"})
        ),
        row(
            "prompt",
            "a",
            json!({"attributes": {"gen_ai.input.messages": "my secret"}})
        ),
        row("kept: user", "c", json!({"actor_id": "u0"})),
        row("kept: visitor", "c", json!({"anonymous_id": "a9"})),
        row("kept: trace", "c", json!({})),
    ]);
    let hot_rows = json!([
        row("before sign-in", "b", json!({"session_id": "s1"})),
        row(
            "line",
            "b",
            json!({"event_type": "log", "error_type": "E", "error_message": "my secret"})
        ),
    ]);
    let (client, other) = (node.client("default").await, node.client("other").await);
    for tenant in ["default", "other"] {
        post(&node.server, tenant, "native", &archived_rows);
    }
    archived(&client).await;
    post(&node.server, "default", "native", &hot_rows);
    post(
        &node.server,
        "default",
        "alias",
        &json!({"previousId": "u0", "userId": "u1"}),
    );

    let delete = |more: &[&str]| {
        let (out, output) =
            (node.server).cli(&[&["lake", "delete", "--tenant", "default"], more].concat());
        out + &String::from_utf8_lossy(&output.stderr)
    };
    let counted = delete(&["--person", "u1", "--dry-run"]);
    for part in [
        "3 rows would be",
        "2 rows of their traces name no person and stay",
        "delete them too: u0",
    ] {
        assert!(counted.contains(part), "{counted}");
    }
    let counted = delete(&["--person", "u1", "--traces", "--dry-run"]);
    assert!(
        counted.contains("5 rows would be") && !counted.contains("their traces"),
        "{counted}"
    );
    assert!(delete(&["--traces"]).contains("--traces needs --person"));
    let errors = || curl::get(&format!("{}/v1/errors", node.server.http)).body;
    assert!(errors().contains("my secret"));
    assert!(delete(&["--person", "u1", "--traces"]).contains("delete them too: u0"));
    let left = texts(&client, "SELECT id FROM events ORDER BY id").await;
    assert_eq!(left, ["kept: trace", "kept: user", "kept: visitor"]);
    assert!(!errors().contains("my secret"));
    assert_eq!(number(&other, "SELECT count(*) FROM events").await, 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn links_are_in_the_lake_and_in_backups() {
    let node = People::start(&[]);
    send_example(&node.server, "default");
    archived(&node.client("default").await).await;
    let root = env!("CARGO_MANIFEST_DIR");
    let duckdb = std::process::Command::new(needs::foreign("readers/bin/python"))
        .arg(format!("{root}/foreign/persons_duckdb.py"))
        .arg(node.lake().join("catalog.db"))
        .arg(format!("{root}/../docs/reference/persons.md"))
        .output()
        .unwrap();
    assert!(duckdb.status.success(), "{duckdb:?}");
    assert_eq!(
        serde_json::from_slice::<Value>(&duckdb.stdout).unwrap(),
        json!(RESOLVED)
    );

    let dir = tempfile::tempdir().unwrap();
    let [backup, restored] = ["backup", "restored"].map(|name| dir.path().join(name));
    let [from, to] = [&backup, &restored].map(|path| path.to_str().unwrap());
    for command in [&["backup", from][..], &["restore", from, "--data-dir", to]] {
        let (_, output) = node.server.cli(command);
        assert!(output.status.success(), "{output:?}");
    }
    let server = Server::start(&restored, &[]);
    assert_eq!(texts(&server.client().await, PERSONS).await, RESOLVED);
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_name_the_placeholders_and_links_beyond_their_limit_are_joined() {
    let node = People::start(&["persons.placeholders=u1"]);
    send_example(&node.server, "default");
    let client = node.client("default").await;
    let persons = "SELECT person_id FROM persons ORDER BY 1";
    assert_eq!(texts(&client, persons).await, ["a2", "null", "u2"]);

    let node = node.restart(&["persons.link_memory=10B"], |_| {});
    let client = node.client("default").await;
    assert_eq!(texts(&client, PERSONS).await, RESOLVED);
    assert_eq!(texts(&client, persons).await, ["a3", "a4", "u1", "u2"]);
    assert_eq!(funnel(&node.server, ""), json!([2, 1]));
    assert!(node.server.log().contains("persons.link_memory"));
    assert_eq!(funnel(&node.server, "unlinked"), json!([3, 1]));
}

#[tokio::test(flavor = "multi_thread")]
async fn sql_has_computed_columns_only_where_it_needs_them() {
    let node = People::start(&[]);
    send_example(&node.server, "default");
    let groups = json!({"batch": [
        {"type": "group", "userId": "u1", "groupId": "old", "timestamp": "2026-01-01T00:00:00Z"},
        {"type": "group", "userId": "u1", "groupId": "g", "traits": {"industry": "tea", "seats": 3}},
        {"type": "group", "userId": "u1", "groupId": "h", "traits": {"industry": "ink"}, "timestamp": "2026-01-02T00:00:00Z"},
        {"type": "track", "event": "Own", "userId": "u1", "context": {"groupId": "h"}},
    ]});
    post(&node.server, "default", "batch", &groups);
    let client = node.client("default").await;
    let cases: [(&str, &[&str]); 11] = [
        (
            "SELECT id FROM events WHERE person.plan = 'pro' AND event_type = 'page' ORDER BY 1",
            &["0", "3", "7"],
        ),
        (
            "SELECT e.person.plan FROM events e WHERE id IN ('2', '6') ORDER BY id",
            &["pro", "-"],
        ),
        (
            "SELECT group.industry FROM events WHERE id = '0' OR event_name = 'Own' ORDER BY timestamp",
            &["tea", "ink"],
        ),
        (
            "SELECT DISTINCT group_id FROM events WHERE group.seats > 2",
            &["g"],
        ),
        (
            "SELECT id FROM events WHERE person_id = 'u2' ORDER BY timestamp DESC LIMIT 1",
            &["6"],
        ),
        (
            "SELECT person_id FROM persons WHERE NOT is_identified ORDER BY 1",
            &["a3", "a4"],
        ),
        (
            "SELECT array_to_string(array_sort(anonymous_ids), ' ') || traits FROM persons WHERE person_id = 'u1'",
            &[r#"a1 a2{"plan":"pro"}"#],
        ),
        (
            "SELECT person_id FROM persons WHERE person_id IN (SELECT person_id FROM events WHERE id = '3')",
            &["u1"],
        ),
        (
            "WITH a AS (SELECT 'u1' AS person_id UNION SELECT 'x') SELECT person_id FROM a WHERE person_id IN (SELECT person_id FROM events)",
            &["u1"],
        ),
        // Statements that were written before these columns existed.
        (
            "SELECT anonymous_id AS person_id FROM events WHERE event_type = 'page' GROUP BY person_id ORDER BY person_id",
            &["a1", "a2", "a3"],
        ),
        (
            "WITH persons AS (SELECT *, actor_id AS person_id FROM events) SELECT person_id FROM persons WHERE id = '8'",
            &["null"],
        ),
    ];
    for (sql, expected) in cases {
        assert_eq!(texts(&client, sql).await, expected, "{sql}");
    }
    let all = client.query("SELECT * FROM events").await.unwrap();
    assert!(all[0].column_by_name("person_id").is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn link_ends_with_its_event_without_a_lake() {
    let node = People::start(&["lake.catalog=none", "hot_max_age=8s"]);
    let client = node.client("acme").await;
    let persons = async || texts(&client, "SELECT person_id FROM events").await;
    for (user, person) in [(Some("u1"), "u1"), (None, "a1")] {
        until("earlier events have expired", async || {
            persons().await.is_empty()
        })
        .await;
        let event = json!([{ "id": person, "event_type": "track", "event_name": "Click", "anonymous_id": "a1", "actor_id": user }]);
        client
            .send("/v1/native", event.to_string().into_bytes())
            .await
            .unwrap()
            .check()
            .unwrap();
        assert_eq!(persons().await, [person]);
    }
}
