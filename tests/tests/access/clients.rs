//! Real exporters, Segment's library and Chromium, with keys, with and without TLS.

use std::process::Command;

use serde_json::json;
use watershed_tests::{browser, needs, number};

use crate::access::common::{ADMIN, COUNT, Node, Transport, WITH_ADMIN, rights};

/// Runs a sender with a key for a tenant of its own; returns the number of events of that tenant.
async fn stored_by(node: &Node, tenant: &str, script: &str, arguments: &[&str]) -> i64 {
    let key = node.key(rights("ingest", tenant)).await;
    let mut command = if script.ends_with(".py") {
        Command::new(needs::foreign("python/bin/python"))
    } else {
        needs::program("node")
    };
    command
        .current_dir(needs::foreign("node"))
        .arg(format!("{}/foreign/{script}", env!("CARGO_MANIFEST_DIR")))
        .args(arguments)
        .env(
            "OTEL_EXPORTER_OTLP_HEADERS",
            format!("authorization=Bearer%20{key}"),
        )
        .env("SEGMENT_WRITE_KEY", key);
    if node.server.http.starts_with("https") {
        command.env("OTEL_EXPORTER_OTLP_CERTIFICATE", node.file("ca.pem"));
        // In Python, these would override that certificate.
        command
            .env_remove("REQUESTS_CA_BUNDLE")
            .env_remove("CURL_CA_BUNDLE");
        command.env("NODE_EXTRA_CA_CERTS", node.file("ca.pem"));
    }
    let output = command.output().expect("run `cargo xtask prepare`");
    assert!(output.status.success(), "{output:?}");
    number(&node.admin(tenant), COUNT).await
}

#[tokio::test]
async fn exporters_and_segment_send_with_a_key() {
    for transport in [Transport::Plain, Transport::Tls] {
        let node = Node::start_with(transport, &[WITH_ADMIN]);
        for (protocol, endpoint) in [("grpc", &node.server.grpc), ("http", &node.server.http)] {
            // Python sends six spans, three logs and two metrics.
            for (script, expected) in [("send_otlp.py", 11), ("send_otlp.mjs", 3)] {
                let tenant = format!("{script}-{protocol}");
                // Node.js refuses an IP address as the server name, and its gRPC library passes one.
                let endpoint = &match (script, protocol) {
                    ("send_otlp.mjs", "grpc") => {
                        endpoint.replace("https://127.0.0.1", "https://localhost")
                    }
                    _ => endpoint.clone(),
                };
                let stored = stored_by(&node, &tenant, script, &[protocol, endpoint, "3"]).await;
                assert_eq!(stored, expected, "{tenant} to {endpoint}");
            }
        }
        assert_eq!(
            stored_by(&node, "segment", "send_segment.mjs", &[&node.server.http]).await,
            6
        );
    }
}

#[tokio::test]
async fn snippet_works_only_from_the_allowed_origin() {
    for transport in [Transport::Plain, Transport::Tls] {
        let node = Node::start_with(transport, &[WITH_ADMIN]);
        let settings = json!({
            "binary": watershed_tests::binary(),
            "grpc": node.server.grpc,
            "http": node.server.http,
            "adminKey": ADMIN,
            "certificates": node.dir.path(),
        });
        let seen = browser::run("access.mjs", &[&settings.to_string()]);
        assert_eq!(
            seen,
            json!({ "allowed": 200, "foreign": 403, "socket": "connected", "socketWithWrongKey": "refused" })
        );
        let pages = "SELECT count(*) FROM events WHERE event_type = 'page'";
        assert_eq!(number(&node.admin("shop"), pages).await, 1);
    }
}
