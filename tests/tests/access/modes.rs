//! `auth = auto | on | off`, the admin key, and the warnings about an open node.

use std::process::Command;

use tonic::Code;
use watershed_tests::server::Server;

use crate::access::common::{
    ADMIN, Node, WITH_ADMIN, create, http, id, response, rights, send, status,
};

#[tokio::test]
async fn first_key_closes_the_node_and_the_admin_key_gets_back_in() {
    let node = Node::start(&[]);
    assert_eq!(
        status(node.track().basic_auth("any-write-key", Some(""))).await,
        200
    );
    let stream = http()
        .get(node.url("/v1/stream?tenant=b"))
        .header("x-scope-orgid", "a");
    assert_eq!(status(stream).await, 400);
    let key = create(&node.server.client().await, rights("admin", "*")).await;
    assert_eq!(status(node.track()).await, 401);
    node.client(&key).keys().revoke(id(&key)).await.unwrap();
    let node = node.restart(&[]);
    assert_eq!(status(node.track()).await, 401);
    let file = node.file("admin.key");
    std::fs::write(&file, format!("{ADMIN}\n")).unwrap();
    let node = node.restart(&[
        ("WATERSHED_ADMIN_KEY_FILE", &file),
        ("WATERSHED_METRICS_PUBLIC", "false"),
    ]);
    assert_eq!(send(&node.client(ADMIN)).await, Code::Ok);
    assert_eq!(send(&node.client(&key)).await, Code::Unauthenticated);
    let metrics = || http().get(node.url("/metrics"));
    assert_eq!(status(metrics()).await, 401);
    for (tenant, expected) in [("acme", 403), ("*", 200)] {
        let key = node.key(rights("query", tenant)).await;
        assert_eq!(status(metrics().bearer_auth(key)).await, expected);
    }
    let node = node.restart(&[WITH_ADMIN, ("WATERSHED_AUTH", "off")]);
    assert_eq!(status(node.track()).await, 200);
}

#[tokio::test]
async fn on_without_keys_refuses_and_explains() {
    let node = Node::start(&[
        ("WATERSHED_AUTH", "on"),
        ("WATERSHED_KEY", "of-the-command-line"),
    ]);
    assert_eq!(status(node.track()).await, 401);
    let ready = response(http().get(node.url("/readyz")))
        .await
        .text()
        .await
        .unwrap();
    assert!(ready.contains("set admin_key_file"), "{ready}");
}

#[test]
fn unusable_settings_prevent_the_start() {
    let dir = tempfile::tempdir().unwrap();
    for setting in [
        "admin_key=short",
        "admin_key_file=/dev/null",
        "auth=yes",
        "tls_key_file=k",
        "tls_client_ca_file=c",
    ] {
        assert!(
            Server::start_with(dir.path(), &["--set", setting], &[]).is_none(),
            "{setting}"
        );
    }
}

/// The node listens on all addresses of a network namespace that has only loopback.
#[test]
fn exposed_node_warns_until_it_has_a_key_and_logs_no_key() {
    const SCRIPT: &str = r#"
        ip link set lo up
        timeout 120 "$0" serve 2>log & node=$!
        trap 'kill $node; wait' EXIT
        until grep -q OTEL_EXPORTER log; do kill -0 $node; sleep 0.1; done
        curl -s --noproxy '*' 127.0.0.1:4318/readyz >ready-open
        "$0" doctor >doctor-open || true
        "$0" keys create --tenant '*' --scope admin >key
        "$0" query --key-file key "SELECT 1 FROM \"$(cat key)\"" || true
        "$0" keys revoke --key-file key "$(cat key)"
        curl -s --noproxy '*' 127.0.0.1:4318/readyz >ready-closed
        "$0" doctor >doctor-closed || true
    "#;
    let dir = tempfile::tempdir().unwrap();
    let output = Command::new("unshare")
        .args(["--net", "--map-root-user", "sh", "-ec", SCRIPT])
        .arg(watershed_tests::binary())
        .env("WATERSHED_HTTP_ADDR", "0.0.0.0:4318")
        .env("WATERSHED_LOG", "info,watershed=debug")
        .current_dir(&dir)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let read = |name| std::fs::read_to_string(dir.path().join(name)).unwrap();
    let (log, key) = (read("log"), read("key"));
    assert!(log.contains(id(&key)) && !log.contains(key.trim()), "{log}");
    for name in [
        "log",
        "ready-open",
        "ready-closed",
        "doctor-open",
        "doctor-closed",
    ] {
        let text = read(name);
        assert_eq!(
            text.contains("open without authentication"),
            !name.ends_with("closed"),
            "{name}: {text}"
        );
    }
}
