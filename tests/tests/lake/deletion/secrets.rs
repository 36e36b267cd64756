//! A leaked secret is erased from every column, and reaches neither the log nor the audit.

use std::io::Write as _;
use std::process::{Command, Stdio};

use serde_json::json;
use watershed_client::{Client, Column, Deletion, schema::Kind};
use watershed_test_support::{assert_contains, walk};
use watershed_tests::server::Server;
use watershed_tests::{binary, texts, until};

use super::{delete, ids, line, removed, send};
use crate::lake::people::People;

const SECRET: &str = "sk_live_4f9Qx";
const ADMIN: &str = "an-admin-key-of-the-settings";

fn text(text: &str) -> Deletion<'_> {
    Deletion::Text {
        text,
        from_us: None,
        to_us: None,
    }
}

/// All that `lake delete --text -` prints for this input.
fn delete_piped(server: &Server, flags: &[&str], input: &str) -> String {
    let mut command = Command::new(binary());
    command.args(["lake", "delete", "--tenant=default", "--text", "-"]);
    command.args(flags).env("WATERSHED_ENDPOINT", &server.grpc);
    command.stdin(Stdio::piped());
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("it starts");
    write!(child.stdin.take().expect("a pipe"), "{input}").expect("it reads");
    format!("{:?}", child.wait_with_output().expect("it ends"))
}

#[tokio::test(flavor = "multi_thread")]
async fn search_names_where_its_text_stays_and_text_takes_all_without_a_record() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(
        &dir.path().join("data"),
        &["--set", &format!("admin_key={ADMIN}")],
    );
    let admin = Client::builder(&server.grpc)
        .key(ADMIN)
        .connect_lazy()
        .unwrap();
    let (client, other) = (
        admin.clone().with_tenant("default").unwrap(),
        admin.clone().with_tenant("other").unwrap(),
    );
    let ahead = chrono::Utc::now() + chrono::Duration::minutes(2);
    let events = [
        line(
            "message",
            &json!({ "log_message": format!("key {SECRET}") }),
        ),
        line("attribute", &json!({ "attributes": { "header": SECRET } })),
        line("query", &json!({ "http_query": format!("?q={SECRET}") })),
        line(
            "statement",
            &json!({ "db_statement": format!("SELECT '{SECRET}'") }),
        ),
        line(
            "breadcrumb",
            &json!({ "data": { "breadcrumbs": [{ "message": SECRET }] } }),
        ),
        line(
            "ahead",
            &json!({ "log_message": SECRET, "timestamp": ahead.to_rfc3339() }),
        ),
        line(
            "kept",
            &json!({ "log_message": "skXliveX4f9Qx sk_live_4f9Q" }),
        ),
    ];
    send(&client, events.clone()).await;
    send(&other, events).await;
    let key_file = dir.path().join("key");
    std::fs::write(&key_file, ADMIN).unwrap();
    let key = format!("--key-file={}", key_file.display());
    let (_, printed) = delete(&server, &[&key, "--search", SECRET, "--since=30d"]);
    assert_contains(&printed, "\t1 rows removed");
    assert_contains(
        &printed,
        "columns: attributes (1), data (1), db_statement (1), http_query (1), log_message (1);",
    );

    let (_, printed) = delete(&server, &[&key, "--dry-run", "--text=a text "]);
    assert_contains(&printed, "ends with white space");

    let search = format!("{SECRET}:1");
    let refused = client
        .delete(Deletion::Matching {
            search: &search,
            from_us: 0,
            to_us: 1,
        })
        .await;
    assert_contains(&refused.unwrap_err().to_string(), SECRET);
    client.delete(text(&SECRET.repeat(400))).await.unwrap_err();

    // As from a file that was saved on Windows.
    let printed = delete_piped(&server, &[&key], &format!("\u{feff}{SECRET}\r\n\r\n"));
    assert!(
        printed.contains("5 rows removed") && printed.contains("log: ***"),
        "{printed}"
    );
    assert_eq!(ids(&client).await, ["kept"]);
    assert_eq!(ids(&other).await.len(), 7);

    let sql = "SELECT concat_ws(' ', event_name, outcome, outcome_reason, data) FROM events";
    let audit = texts(&admin.with_tenant("_audit").unwrap(), sql).await;
    let refusals = audit
        .iter()
        .filter(|event| event.starts_with("rows.deleted error"));
    assert_eq!(refusals.count(), 2, "{audit:?}");
    for record in [printed, audit.concat(), server.log()] {
        assert!(!record.contains("4f9Qx"), "{record}");
    }
    let jobs = walk(dir.path()).into_iter();
    assert_eq!(
        jobs.filter(|path| path.is_file() && path.to_string_lossy().contains("_deletions"))
            .count(),
        0
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn text_is_found_in_every_column_and_in_its_encodings() {
    let node = People::start(&[]);
    let client = node.client("default").await;
    // The node fills these itself.
    let own = [
        Column::Id,
        Column::Ns,
        Column::EventType,
        Column::BatchId,
        Column::Day,
        Column::EventSource,
        Column::MetricSeries,
        Column::Visibility,
    ];
    let columns = Column::ALL.iter().filter(|column| !own.contains(column));
    let events = Vec::from_iter(columns.filter_map(|column| {
        let value = match column.kind() {
            Kind::Text => json!("a sk4f9 b"),
            Kind::Json | Kind::Payload | Kind::Bytes => json!({ "a": ["sk4f9"] }),
            _ => return None,
        };
        Some(line(column.name(), &json!({ column.name(): value })))
    }));
    assert!(events.len() > 100);
    send(&client, events).await;
    let secret = "p+w/\"ü 'x\\\n%_";
    let forms = [
        json!({ "log_message": secret }),
        json!({ "attributes": { "password": secret } }),
        json!({ "data": { "line": json!({ "password": secret }).to_string() } }),
        json!({ "log_message": r#"{"password":"p+w\/\"\u00FC \u0027x\\\n%_"}"# }),
        json!({ "http_url": "https://shop.example/?q=p%2Bw%2F%22%C3%BC%20'x%5C%0A%25_" }),
        json!({ "http_query": "?q=p%2bw/%22%c3%bc+%27x%5c%0a%25_" }),
    ];
    let others = [
        secret.to_uppercase(),
        secret.replace('+', ""),
        secret.replace('_', "y"),
        secret.replace('%', "abc"),
    ];
    send(
        &client,
        forms
            .iter()
            .zip(0..)
            .map(|(more, n)| line(&format!("form{n}"), more)),
    )
    .await;
    send(
        &client,
        others
            .iter()
            .zip(0..)
            .map(|(text, n)| line(&format!("kept{n}"), &json!({ "log_message": text }))),
    )
    .await;
    assert_eq!(removed(&client.delete(text(secret)).await.unwrap()), 6);
    client.delete(text("sk4f9")).await.unwrap();
    assert_eq!(ids(&client).await, ["kept0", "kept1", "kept2", "kept3"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn preview_of_a_text_counts_its_columns() {
    let node = People::start(&[]);
    let spans = (0..4).map(|n| json!({ "trace_id": format!("482913{n:026}") }));
    let others = ["code 482913", "code 482914"].map(|text| json!({ "log_message": text }));
    let events = spans.chain(others).zip(0..);
    let events = Vec::from_iter(events.map(|(more, n)| line(&format!("e{n}"), &more)));
    send(&node.client("default").await, events).await;
    let of_other = line("e", &json!({ "db_statement": "482913" }));
    send(&node.client("other").await, [of_other]).await;
    // A generated id has these digits with a chance of less than one in 100 000.
    let (_, printed) = delete(&node.server, &["--dry-run", "--text=482913"]);
    assert_contains(&printed, "5 rows would be deleted");
    assert_contains(
        &printed,
        "the text is in these columns: log_message (1), trace_id (4)\n",
    );
    let (_, printed) = delete(&node.server, &["--dry-run", "--text=absent"]);
    assert!(printed.starts_with("0 rows would be"), "{printed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn line_break_in_a_piped_text_is_mentioned() {
    let node = People::start(&[]);
    let client = node.client("default").await;
    let leaks = ["sk_one", "sk_two"].map(|id| line(id, &json!({})));
    send(&client, leaks).await;
    let printed = delete_piped(&node.server, &[], "sk_one\nsk_two\n");
    assert_contains(&printed, "the text has a line break");
    assert_eq!(ids(&client).await.len(), 2);
    let printed = delete_piped(&node.server, &[], "sk_one\n");
    assert!(!printed.contains("line break"), "{printed}");
    assert_eq!(ids(&client).await, ["sk_two"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn text_leaves_dead_letters() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["--flush-interval=1s", "--set=archive_attempts=1"];
    let server = Server::start_with(
        dir.path(),
        &flags,
        &[("FAILPOINTS", "lake::refused=return")],
    )
    .unwrap();
    let events = [
        line("before", &json!({ "actor_id": "ann" })),
        line("leak", &json!({ "attributes": { "key": SECRET } })),
        line("then", &json!({})),
    ];
    let client = server.client().await;
    send(&client, events.clone()).await;
    send(
        &client.clone().with_tenant("other").unwrap(),
        events.clone(),
    )
    .await;
    until("all rows are given up", async || {
        let all = client.dead_letters().await.unwrap();
        all.iter().map(|one| one.rows).sum::<u64>() == 6 && ids(&client).await.is_empty()
    })
    .await;
    server.kill();

    let server = Server::start(dir.path(), &flags);
    let client = server.client().await;
    let of_ann = client
        .preview_deletion(Deletion::Actor("ann"))
        .await
        .unwrap();
    assert_eq!(of_ann.unmatched_ids.len(), 0);
    assert_eq!(
        client
            .count_deleted_by(text(SECRET))
            .await
            .unwrap()
            .dead_letter_rows,
        1
    );
    assert_eq!(removed(&client.delete(text(SECRET)).await.unwrap()), 1);
    client.replay_dead_letters(Vec::new()).await.unwrap();
    assert_eq!(ids(&client).await, ["before", "then"]);
    assert_eq!(send(&client, events).await, 1);
    assert_eq!(ids(&client.with_tenant("other").unwrap()).await.len(), 3);
}
