//! A value that a rule removes or drops, or a deletion takes, is in no column of any source's rows.

#[path = "../../../crates/sources/tests/sources/examples.rs"]
mod examples;

use arrow::array::AsArray as _;
use arrow::util::display::array_value_to_string;
use futures::StreamExt as _;
use serde_json::json;
use watershed_client::{Client, Deletion};
use watershed_tests::{curl, protobuf, texts};

use crate::lake::people::People;
use examples::{MARKER, examples};

/// Each row as the text of all of its columns.
async fn rows(client: &Client) -> Vec<String> {
    let mut rows = Vec::new();
    for batch in client.query("SELECT * FROM events").await.unwrap() {
        rows.extend((0..batch.num_rows()).map(|at| {
            let texts = batch.columns().iter().map(|column| {
                let bytes =
                    arrow::compute::cast(&column.slice(at, 1), &arrow::datatypes::DataType::Binary);
                match bytes {
                    Ok(bytes) => {
                        String::from_utf8_lossy(bytes.as_binary::<i32>().value(0)).into_owned()
                    }
                    Err(_) => array_value_to_string(column, at).unwrap_or_default(),
                }
            });
            Vec::from_iter(texts).join(" ")
        }));
    }
    rows
}

/// The rows with the text, and the others.
async fn count(client: &Client, text: &str) -> (usize, usize) {
    let rows = rows(client).await;
    let marked = rows.iter().filter(|row| row.contains(text)).count();
    (marked, rows.len() - marked)
}

fn post(node: &People, tenant: &str, path: &str, body: &[u8]) -> u16 {
    let kind = match path {
        "/api/v1/write" => "content-type: application/x-protobuf",
        _ => "content-type: application/json",
    };
    let tenant = format!("x-scope-orgid: {tenant}");
    curl::post(
        &format!("{}{path}", node.server.http),
        &[kind, &tenant],
        body,
    )
    .status
}

/// A tenant gets one marked request of each example, because two would be taken for retries.
async fn delete_markers(step: usize) {
    let node = People::start(&[]);
    let marked = |example: examples::Example| {
        let texts = (example.marked().into_iter()).filter(|(_, sent)| sent.contains(MARKER));
        let bodies = texts.map(|(document, _)| match example.is_protobuf {
            true => protobuf::snappy(&example.body(&document)),
            false => example.body(&document),
        });
        (
            example.path.replace("{project}", "1"),
            Vec::from_iter(bodies),
        )
    };
    let all = Vec::from_iter(
        examples()
            .into_iter()
            .filter(|one| one.path.starts_with('/'))
            .map(marked),
    );
    let rounds = all.iter().map(|(_, bodies)| bodies.len()).max().unwrap();
    let round = async |round: usize| {
        let tenant = format!("round-{round}");
        for (path, bodies) in &all {
            let status = post(&node, &tenant, path, &bodies[round % bodies.len()]);
            assert!(matches!(status, 200 | 204 | 400), "{path}: {status}");
        }
        let client = node.client(&tenant).await;
        let (marked, others) = count(&client, MARKER).await;
        assert!(marked >= 10, "{marked}");
        let (text, from_us, to_us) = (MARKER, None, None);
        client
            .delete(Deletion::Text {
                text,
                from_us,
                to_us,
            })
            .await
            .unwrap();
        assert_eq!(count(&client, MARKER).await, (0, others), "{tenant}");
    };
    let rounds = futures::stream::iter((0..rounds).step_by(step));
    rounds.for_each_concurrent(4, round).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_text_of_any_source_is_in_no_column() {
    delete_markers(16).await;
}

mod long {
    #[tokio::test(flavor = "multi_thread")]
    async fn deleted_text_of_any_field_is_in_no_column() {
        super::delete_markers(1).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_lines_and_fields_leave_all_rows_of_their_invocation() {
    let node = People::start(&[]);
    let client = node.client("acme").await;
    let policy = "rules: [{name: a, where: 'level:debug', drop: true}, {name: b, remove: [http_query, geo_city]}]";
    client.policies().apply(policy).await.unwrap();
    let logs = [
        ("debug", "dropped-line"),
        ("log", "token is hunter2"),
        ("log", "stays"),
    ]
    .map(|(level, text)| json!({"level": level, "message": [text]}));
    let request =
        json!({"url": "https://a.test/cart?removed-query", "cf": {"city": "removed-city"}});
    let item =
        json!({"scriptName": "edge", "outcome": "ok", "logs": logs, "event": {"request": request}});
    assert_eq!(
        post(&node, "acme", "/v1/tail", item.to_string().as_bytes()),
        200
    );

    let flags = [
        "lake", "delete", "--tenant", "acme", "--search", "hunter2", "--since", "1h",
    ];
    let (_, output) = node.server.cli(&flags);
    assert!(output.status.success(), "{output:?}");
    for text in ["dropped-line", "hunter2", "removed-"] {
        assert_eq!(count(&client, text).await, (0, 3), "{text}");
    }
    let left = "SELECT coalesce(log_message, http_url) FROM events ORDER BY event_type";
    assert_eq!(
        texts(&client, left).await,
        ["stays", "https://a.test/cart", "https://a.test/cart"]
    );
}
