//! Access from web pages.

use serde_json::json;
use watershed_tests::{browser, curl};

use crate::limits::{JSON, SELECT, post, start};

#[tokio::test(flavor = "multi_thread")]
async fn chromium_reads_only_from_allowed_origins() {
    let (_dir, node) = start(&[]);
    let seen = browser::run("origins.mjs", &[&node.http]);
    let all = |is_read: bool| json!({ "events": is_read, "socket": is_read, "sql": is_read });
    assert_eq!(
        seen,
        json!({ "loopback": all(true), "foreign": all(false), "rebound": all(false) })
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn origin_and_host_are_checked_exactly() {
    let (_dir, node) = start(&[
        "http_allowed_origins=https://App.example/",
        "http_allowed_hosts=proxy.example",
    ]);
    for (header, status) in [
        ("Origin: https://app.example", 200),
        ("Origin: http://[::1]:5173", 200),
        ("Origin: http://app.example", 403),
        ("Origin: https://app.example:444", 403),
        ("Origin: https://app.example.other.example", 403),
        ("Origin: http://localhost.other.example", 403),
        ("Origin: http://127.0.0.1.other.example", 403),
        ("Origin: null", 403),
        ("Host: PROXY.example:8080", 200),
        ("Host: [::1]:4318", 200),
        ("Host: other.example", 403),
    ] {
        let response = post(&node, "/v1/sql", &[JSON, header], SELECT);
        assert_eq!(response.status, status, "{header}: {response:?}");
        assert_eq!(
            response.header("access-control-allow-origin"),
            header.strip_prefix("Origin: ").filter(|_| status == 200)
        );
        assert_eq!(response.body.contains("http.allowed_"), status == 403);
        assert_eq!(
            curl::get_with(&format!("{}/metrics", node.http), &[header]).status,
            status
        );
        assert_eq!(
            post(&node, "/v1/traces", &[JSON, header], b"{}").status,
            200,
            "{header}"
        );
    }
    for (path, header, status) in [
        ("/console/main.js", "Origin: https://other.example", 200),
        ("/console/", "Host: other.example", 200),
        ("/v1/keys", "Origin: https://app.example", 200),
        ("/v1/keys", "Origin: http://[::1]:5173", 403),
        ("/v1/keys", "Host: other.example", 403),
    ] {
        let response = curl::get_with(&format!("{}{path}", node.http), &[header]);
        assert_eq!(response.status, status, "{path} {header}");
    }
    let text = "Content-Type: text/plain";
    assert_eq!(post(&node, "/v1/sql", &[text], SELECT).status, 200);
    assert_eq!(
        post(
            &node,
            "/v1/sql",
            &[text, "Origin: https://app.example"],
            SELECT
        )
        .status,
        415
    );
}
