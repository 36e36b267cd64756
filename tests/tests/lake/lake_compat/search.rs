//! Searches over the real hot tier, and their deadline over HTTP.

use serde_json::{Value, json};
use watershed_tests::server::Server;
use watershed_tests::{curl, needs, texts};

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn search_reads_few_pages_and_reports_its_deadline() {
        let dir = tempfile::tempdir().unwrap();
        let settings = [
            ("WATERSHED_FLUSH_INTERVAL", "1h"),
            ("FAILPOINTS", "hot_tier::page=return(1400)"),
        ];
        let node = Server::start_with(dir.path(), &[], &settings).unwrap();
        for minute in 10..50 {
            let event = |n| json!({"id": format!("{minute}-{n}"), "event_type": "track", "event_name": "x", "timestamp": format!("2026-01-01T00:{minute}:00.{n:06}Z")});
            let body = Value::from_iter((0..512).map(event)).to_string();
            let response = curl::post(
                &format!("{}/v1/native", node.http),
                &["content-type: application/json"],
                body.as_bytes(),
            );
            assert!(response.status < 300, "{response:?}");
        }
        let newest = "SELECT id FROM events ORDER BY timestamp DESC LIMIT 2";
        assert_eq!(
            texts(&node.client().await, newest).await,
            ["49-511", "49-510"]
        );
        assert_eq!(node.metric("watershed_query_pages_total"), 2.0);

        // Ten runs of batches need five rounds of pages, and the search stops after four and a half.
        let sql = newest.replace("ORDER", "WHERE id LIKE '49-511%' ORDER");
        for format in ["json", "ndjson"] {
            let request = json!({"sql": sql, "format": format, "deadline_ms": 8_000}).to_string();
            let output = needs::program("curl")
                .args([
                    "-s",
                    "--noproxy",
                    "*",
                    "-d",
                    &request,
                    &format!("{}/v1/sql", node.http),
                ])
                .output();
            let body = String::from_utf8(output.unwrap().stdout).unwrap();
            assert!(body.contains("searched back to 2026-01-01T00:"), "{body}");
            assert_eq!(
                body.starts_with("{\"id\":\"49-511\"}\n{\"_error\""),
                format == "ndjson",
                "{body}"
            );
        }
    }
}
