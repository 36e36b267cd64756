//! Headers, responses and sizes on a running node.

use watershed_tests::server::Server;
use watershed_tests::{curl, number};

fn logs(records: &str) -> String {
    format!(r#"{{"resourceLogs":[{{"scopeLogs":[{{"logRecords":[{records}]}}]}}]}}"#)
}

#[tokio::test(flavor = "multi_thread")]
async fn idempotency_key_marks_a_retry() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &[]);
    let client = server.client().await;
    for (header, rows) in [
        ("x: 1", 1),
        ("x: 1", 2),
        ("Idempotency-Key: a", 3),
        ("Idempotency-Key: \"a\"", 3),
        ("Idempotency-Key: b", 4),
    ] {
        for (path, body) in [
            ("track", r#"{"event":"e","userId":"u"}"#),
            ("logs", &logs("{}")),
        ] {
            let response = curl::post(
                &format!("{}/v1/{path}", server.http),
                &[header, "Content-Type: Application/JSON; Charset=UTF-8"],
                body.as_bytes(),
            );
            assert_eq!(response.status, 200, "{}", response.body);
        }
        assert_eq!(
            number(&client, "SELECT count(*) FROM events").await,
            2 * rows,
            "{header}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn modified_input_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start_with(
        dir.path(),
        &[],
        &[("WATERSHED_LIMITS_ATTRIBUTE_SIZE", "1KiB")],
    )
    .unwrap();
    let post = |path: &str, body: &str| {
        curl::post(
            &format!("{}{path}", server.http),
            &["content-type: application/json"],
            body.as_bytes(),
        )
        .body
    };
    let long = logs(&format!(
        r#"{{"attributes":[{{"key":"prompt","value":{{"stringValue":"{}"}}}}]}}"#,
        "x".repeat(1025)
    ));
    let response = post("/v1/logs", &long);
    assert!(
        response.contains(r#"\"prompt\" from 1025 to 1024 bytes"#),
        "{response}"
    );
    assert_eq!(
        server.metric(r#"watershed_ingest_warnings_total{signal="logs",kind="truncated_value"}"#),
        1.0
    );

    let future = r#"{"verb":"v","timestamp":"2999-01-01T00:00:00Z"}"#;
    let response = post("/v1/events", future);
    assert!(
        response.contains(r#""warnings":["1 timestamps more than 24 h"#),
        "{response}"
    );
    let published = server
        .client()
        .await
        .send("/v1/events", future.into())
        .await
        .unwrap();
    assert!(
        published.reasons[0].starts_with("warning: 1 timestamps"),
        "{published:?}"
    );
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn request_of_63_mib_is_stored_completely() {
        let dir = tempfile::tempdir().unwrap();
        let server = Server::start(dir.path(), &[]);
        let record = format!(r#"{{"body":{{"stringValue":"{}"}}}}"#, "x".repeat(64 << 10));
        let request = logs(&vec![record; 63 * 16].join(","));
        let response = curl::post(
            &format!("{}/v1/logs", server.http),
            &["content-type: application/json", "expect:"],
            request.as_bytes(),
        );
        assert_eq!((response.status, &*response.body), (200, "{}"));
        assert_eq!(
            number(
                &server.client().await,
                "SELECT count(DISTINCT id) FROM events"
            )
            .await,
            63 * 16
        );
    }
}
