//! A key grants no more than it has, and a tenant cannot take what the others need.

use std::time::Duration;

use serde_json::Value;
use tonic::Code;
use watershed_client::CreateKeyRequest;

use crate::access::common::{ADMIN, Node, WITH_ADMIN, code, http, id, public, response, rights};

const HOUR_MS: u64 = 3_600_000;

fn limited(scope: &str, tenant: &str, hours: u64, events: u64, bytes: u64) -> CreateKeyRequest {
    CreateKeyRequest {
        expires_in_ms: hours * HOUR_MS,
        events_per_second: events,
        bytes_per_second: bytes,
        ..rights(scope, tenant)
    }
}

#[tokio::test]
async fn create_and_rotate_grant_no_more_than_the_caller_has() {
    let node = Node::start(&[WITH_ADMIN]);
    for tenant in ["acme", "*"] {
        let caller = node.key(limited("admin", tenant, 2, 5, 1_000)).await;
        let keys = node.client(&caller).keys();
        let listed = keys.list().await.unwrap();
        let own = listed.iter().find(|key| key.id == id(&caller)).unwrap();
        assert_eq!(own.created_by, "admin_key");
        for (field, request) in [
            ("expires_in_ms", limited("admin", "acme", 3, 5, 1_000)),
            ("events_per_second", limited("ingest", "acme", 1, 6, 1_000)),
            ("bytes_per_second", limited("ingest", "acme", 1, 5, 1_001)),
        ] {
            let stronger = node.key(request.clone()).await;
            let rotated = keys.rotate(id(&stronger), Duration::ZERO).await;
            for result in [keys.create(request).await, rotated] {
                assert!(result.as_ref().unwrap_err().to_string().contains(field));
                assert_eq!(code(result), Code::PermissionDenied);
            }
        }
        let unlimited = node.key(rights("ingest", "acme")).await;
        assert_eq!(
            code(keys.rotate(id(&unlimited), Duration::ZERO).await),
            Code::PermissionDenied
        );
        let weaker = keys.create(limited("query", "acme", 1, 4, 999)).await;
        assert_eq!(weaker.unwrap().warnings, [""; 0]);

        for created in [
            keys.create(rights("admin", "acme")).await,
            keys.create(public("acme", "*")).await,
            keys.rotate(id(&caller), Duration::ZERO).await,
        ] {
            let created = created.unwrap();
            assert!(created.warnings[0].contains("expires with the calling key"));
            let key = created.key.unwrap();
            assert_eq!(
                (
                    key.expires_at_ms,
                    key.events_per_second,
                    key.bytes_per_second
                ),
                (own.expires_at_ms, 5, 1_000)
            );
            assert_eq!(key.created_by, own.id);
        }
    }
}

#[tokio::test]
async fn default_rate_binds_the_admins_of_tenants_only() {
    let node = Node::start(&[WITH_ADMIN, ("WATERSHED_LIMITS_KEY_EVENTS_PER_SECOND", "10")]);
    for (tenant, expected) in [("acme", Code::PermissionDenied), ("*", Code::Ok)] {
        let keys = node.client(&node.key(rights("admin", tenant)).await).keys();
        let faster = keys.create(limited("ingest", "acme", 0, 11, 0)).await;
        assert_eq!(code(faster), expected);
        let plain = keys.create(rights("ingest", "acme")).await.unwrap();
        assert_eq!(plain.key.unwrap().events_per_second, 0);
    }
    let file = node.file("admin.key");
    std::fs::write(&file, ADMIN).unwrap();
    let list = |format: &[&str]| {
        node.server
            .cli(&[&["keys", "list", "--key-file", &file], format].concat())
            .0
    };
    let listed: Value = serde_json::from_str(&list(&["--json"])).unwrap();
    assert_eq!(listed[1]["created_by"], listed[0]["id"]);
    assert!(list(&[]).lines().nth(1).unwrap().ends_with("admin_key"));
}

#[tokio::test]
async fn admin_key_is_hidden_like_a_stored_key() {
    const KEY: &str = r#"An-"admin"-key\with-quotes"#;
    let node = Node::start(&[("WATERSHED_ADMIN_KEY", KEY)]);
    let admin = node.client(KEY);
    let named = CreateKeyRequest {
        name: format!("my {KEY}"),
        ..rights("query", "a")
    };
    for request in [named, rights(KEY, "a")] {
        let message = admin.keys().create(request).await.unwrap_err().to_string();
        assert!(
            message.contains("***") && !message.contains("with-quotes"),
            "{message}"
        );
    }
    admin.delete_rows(Some(KEY)).await.unwrap();
    let audit = admin.with_tenant("_audit").unwrap();
    let rows = audit.query("SELECT * FROM events").await.unwrap();
    let rows = arrow::util::pretty::pretty_format_batches(&rows)
        .unwrap()
        .to_string();
    assert!(
        rows.contains(r#""actor":"***""#) && !rows.contains("with-quotes"),
        "{rows}"
    );
}

#[tokio::test]
async fn tenant_with_all_subscriptions_leaves_some_to_the_others() {
    let node = Node::start(&[("WATERSHED_STREAMS_MAX", "5")]);
    let mut open = Vec::new();
    for (tenant, count) in [("acme", 5), ("globex", 2), ("initech", 1)] {
        for number in 0..=count {
            let stream = http()
                .get(node.url("/v1/stream"))
                .query(&[("tenant", tenant)]);
            let stream = response(stream).await;
            assert_eq!(
                stream.status(),
                if number < count { 200 } else { 429 },
                "{tenant}"
            );
            open.push(stream);
        }
    }
}
