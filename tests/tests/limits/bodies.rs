//! Slow, unfinished, large and deeply nested request bodies.

use std::time::Duration;

use futures::future::join_all;
use tokio::io::AsyncWriteExt as _;
use tonic::Code;
use tonic_types::StatusExt as _;
use watershed_chaos::misuse::clients::{post_head, send, unfinished_export};
use watershed_tests::otlp::{Exporter, spans};
use watershed_tests::{curl, until};

use crate::limits::{JSON, channel, memory, post, read_until, soon, start};

#[tokio::test(flavor = "multi_thread")]
async fn slow_and_chunked_uploads_do_not_block_others() {
    let (_dir, node) = start(&[]);
    let declared = post_head("/v1/traces", 16 << 20) + "{";
    let _slow = join_all((0..8).map(|_| send(&node.http, declared.as_bytes()))).await;
    let chunked = post_head("/v1/traces", 0)
        .replace("Content-Length: 0", "Transfer-Encoding: chunked")
        + "2\r\n{}\r\n";
    let uploads = join_all((0..32).map(|_| send(&node.http, chunked.as_bytes()))).await;
    Exporter::connect(&node.grpc)
        .await
        .traces(spans(0, 10))
        .await
        .unwrap();
    for mut upload in uploads.into_iter().map(Result::unwrap) {
        upload.write_all(b"0\r\n\r\n").await.unwrap();
        let response = read_until(&mut upload, Some("}")).await;
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn body_below_the_minimum_rate_gets_408() {
    let (_dir, node) = start(&["connections_body_timeout=1s"]);
    let head = post_head("/v1/sql", 500_000) + &" ".repeat(400_000);
    let mut socket = send(&node.http, head.as_bytes()).await.unwrap();
    soon(async {
        while tokio::time::timeout(Duration::from_millis(100), socket.peek(&mut [0]))
            .await
            .is_err()
        {
            socket.write_all(b" ").await.unwrap();
        }
    })
    .await;
    let response = read_until(&mut socket, None).await;
    assert!(
        response.starts_with("HTTP/1.1 408") && response.contains("body_min_rate"),
        "{response}"
    );
    let status = soon(unfinished_export(channel(&node).await, 0))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(status.code(), Code::DeadlineExceeded, "{status}");
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_otlp_body_gets_a_status_that_exporters_retry() {
    let (_dir, node) = start(&["connections_body_timeout=1s"]);
    let stalled = async |path| {
        let head = post_head(path, 1_000) + "{";
        let mut socket = send(&node.http, head.as_bytes()).await.unwrap();
        read_until(&mut socket, None).await
    };
    for response in join_all(["/v1/traces", "/v1/metrics", "/v1/logs"].map(stalled)).await {
        assert!(
            response.starts_with("HTTP/1.1 503") && response.contains("retry-after: 1"),
            "{response}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unfinished_grpc_messages_stay_within_the_budget() {
    let (_dir, node) = start(&["memory_budget=32MiB", "connections_body_timeout=3s"]);
    let (channel, before) = (channel(&node).await, node.peak_memory_mib().unwrap());
    let calls = tokio::spawn(join_all(
        (0..40).map(|_| unfinished_export(channel.clone(), 4 << 20)),
    ));
    until("messages are counted", async || {
        memory(&node, "ingest") > 8 << 20
    })
    .await;
    Exporter::connect(&node.grpc)
        .await
        .traces(spans(0, 10))
        .await
        .unwrap();
    let mut statuses = soon(calls).await.unwrap().into_iter().flatten().flatten();
    assert!(
        statuses.any(|status| status.code() == Code::ResourceExhausted
            && status.get_details_retry_info().is_some())
    );
    let growth = node.peak_memory_mib().unwrap() - before;
    assert!(growth < 100, "{growth} MiB for 160 MiB of messages");
    until("the memory is free", async || memory(&node, "ingest") == 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn oversized_upload_can_finish_and_read_its_413() {
    let (_dir, node) = start(&[]);
    let request = post_head("/v1/traces", 65 << 20) + &" ".repeat(65 << 20);
    let mut socket = send(&node.http, request.as_bytes())
        .await
        .expect("no broken pipe");
    let response = read_until(&mut socket, None).await;
    assert!(
        response.starts_with("HTTP/1.1 413") && response.contains("limits.request_size"),
        "{response}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn request_size_is_exact_in_every_transfer_encoding() {
    let (_dir, node) = start(&["limits_request_size=200KiB"]);
    for (bytes, status) in [(200 << 10, 200), ((200 << 10) + 1, 413)] {
        let body = format!("{{{}}}", " ".repeat(bytes - 2)).into_bytes();
        for (header, body) in [
            ("Accept: */*", &body),
            ("Transfer-Encoding: chunked", &body),
            ("Content-Encoding: GZIP", &curl::gzip(&body)),
        ] {
            assert_eq!(
                post(&node, "/v1/logs", &[JSON, header], body).status,
                status,
                "{header}"
            );
        }
    }
    let refused = Exporter::connect(&node.grpc)
        .await
        .traces(spans(0, 3_000))
        .await
        .unwrap_err();
    assert_eq!(refused.code(), Code::ResourceExhausted, "{refused}");
    assert!(refused.get_details_retry_info().is_none());
    let client = watershed_client::Client::connect(&node.grpc).await.unwrap();
    let refused = soon(client.send("/v1/track", vec![b' '; 300 << 10]))
        .await
        .unwrap_err();
    assert!(!refused.is_retryable(), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn deeply_nested_json_is_refused() {
    let (_dir, node) = start(&[]);
    for (path, key) in [
        ("/v1/sql", "params"),
        ("/v1/analytics/track", "filters"),
        ("/v1/traces", "resourceSpans"),
        ("/v1/logs", "unknown"),
        ("/v1/track", "properties"),
    ] {
        for open in ["[", "{\"a\":"] {
            let body = format!("{{\"{key}\":{}", open.repeat(50_000));
            assert_eq!(
                post(&node, path, &[JSON], body.as_bytes()).status,
                400,
                "{path}"
            );
        }
    }
}

#[test]
fn deeply_nested_toml_is_refused() {
    let dotted = ["a"; 79].join(".");
    for text in [
        format!("a = {}", "[".repeat(100_000)),
        format!("{}a = 1", "a.".repeat(100_000)),
        format!(
            "a = {}1{}",
            format!("{{{dotted} = ").repeat(79),
            "}".repeat(79)
        ),
    ] {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        let output = std::process::Command::new(watershed_tests::binary())
            .args(["config", "--config"])
            .arg(file.path())
            .output()
            .unwrap();
        assert!(
            output.status.code().is_some_and(|code| code != 0),
            "{}",
            output.status
        );
        assert!(
            output.stderr.len() < 1_000,
            "{} bytes of message",
            output.stderr.len()
        );
    }
}
