//! Error messages and the log.

use std::process::Command;

use serde_json::{Value, json};
use tonic_health::pb::health_client::HealthClient;
use tonic_reflection::pb::v1alpha::ServerReflectionRequest;
use tonic_reflection::pb::v1alpha::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1alpha::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1alpha::server_reflection_response::MessageResponse;
use watershed_test_support::node::Node;
use watershed_tests::otlp::{Exporter, spans};
use watershed_tests::{curl, until};

use crate::limits::{JSON, SELECT, post, start};

const UNSAFE: [char; 7] = [
    '\x1b', '\r', '\x07', '\x08', '\u{9b}', '\u{202e}', '\u{2028}',
];

#[tokio::test(flavor = "multi_thread")]
async fn wrong_port_path_or_method_is_explained() {
    let (_dir, node) = start(&[]);
    for (path, hint) in [
        ("/", "/v1/traces, /v1/metrics and /v1/logs"),
        ("/v1/trace", "mean /v1/traces?"),
        ("/v1/logs/v1/logs", "mean /v1/logs?"),
        ("//v1/metrics", "mean /v1/metrics?"),
    ] {
        for encoding in [JSON, curl::PROTOBUF] {
            let response = post(&node, path, &[encoding], b"");
            assert!(response.body.contains(hint), "{path}: {response:?}");
            assert_eq!(
                response.header("content-type"),
                encoding.strip_prefix("Content-Type: ")
            );
        }
    }
    let response = curl::get(&format!("{}/v1/sql", node.http));
    assert!(
        response.status == 405 && response.body.contains("use POST"),
        "{response:?}"
    );
    let port = |url: &str| format!("port {}", url.rsplit(':').next().unwrap());
    let response = curl::post(&format!("{}/v1/traces", node.grpc), &[JSON], b"{}");
    assert!(
        response.status == 400 && response.body.contains(&port(&node.http)),
        "{response:?}"
    );
    let refused = Exporter::connect(&node.http)
        .await
        .traces(spans(0, 1))
        .await
        .unwrap_err();
    assert!(refused.message().contains(&port(&node.grpc)), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_tenant_header_is_refused() {
    let (_dir, node) = start(&[]);
    let response = post(
        &node,
        "/v1/sql",
        &[JSON, "X-Scope-OrgID: a", "x-scope-orgid: b"],
        SELECT,
    );
    assert!(
        response.status == 400 && response.body.contains("x-scope-orgid is repeated"),
        "{response:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn log_of_a_healthy_start_has_no_warnings_or_colours() {
    let (_dir, mut node) = start(&[]);
    node.stop(crate::limits::DEADLINE).await.unwrap();
    let log = node.log();
    assert!(
        log.contains("INFO")
            && !["WARN", "ERROR", "error=", "\x1b"]
                .iter()
                .any(|text| log.contains(text)),
        "{log}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn log_escapes_text_from_clients() {
    let (_dir, node) = start(&["log=info,sqlparser=debug"]);
    let sql = format!(
        "SELECT CAST('\nFORGED{}' AS INT)",
        String::from_iter(UNSAFE)
    );
    post(
        &node,
        "/v1/sql",
        &[JSON],
        json!({ "sql": sql }).to_string().as_bytes(),
    );
    until("the text is logged", async || node.log().contains("FORGED")).await;
    let log = node.log();
    assert!(
        !log.contains("\nFORGED") && !log.contains(UNSAFE),
        "{log:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn log_in_json_has_only_escaped_json_lines() {
    let dir = tempfile::tempdir().unwrap();
    let odd = dir
        .path()
        .join("odd\u{202e}\u{9b} wsp_3kTq9ZbX0aLm_secretsecretsecretsecret");
    std::fs::create_dir(&odd).unwrap();
    let settings = ["--set=log_format=json", "--set=lake_catalog=none"];
    let mut node = Node::spawn(
        Command::new(watershed_tests::binary()),
        &odd.join("data"),
        &settings,
    )
    .unwrap();
    until("the node is ready", async || {
        node.log().contains("is ready")
    })
    .await;
    node.stop(crate::limits::DEADLINE).await.unwrap();
    assert!(node.log().contains("***") && !node.log().contains("secretsecret"));
    for line in node.log().lines() {
        assert!(
            serde_json::from_str::<Value>(line).is_ok() && !line.contains(UNSAFE),
            "{line:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn services_of_reflection_v1alpha_report_their_health() {
    let (_dir, node) = start(&[]);
    let channel = crate::limits::channel(&node).await;
    let request = ServerReflectionRequest {
        host: String::new(),
        message_request: Some(MessageRequest::ListServices(String::new())),
    };
    let mut reflection = ServerReflectionClient::new(channel.clone());
    let responses = reflection
        .server_reflection_info(futures::stream::iter([request]))
        .await;
    let response = responses
        .unwrap()
        .into_inner()
        .message()
        .await
        .unwrap()
        .unwrap();
    let Some(MessageResponse::ListServicesResponse(list)) = response.message_response else {
        panic!("no list")
    };
    assert!(list.service.len() > 9, "{list:?}");
    for service in list
        .service
        .into_iter()
        .filter(|service| !service.name.contains("reflection"))
    {
        let request = tonic_health::pb::HealthCheckRequest {
            service: service.name,
        };
        let health = HealthClient::new(channel.clone())
            .check(request)
            .await
            .unwrap();
        assert_eq!(health.get_ref().status().as_str_name(), "SERVING");
    }
}
