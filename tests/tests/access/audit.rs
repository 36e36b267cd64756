//! Audit events: their content, their readers and their retention.

use serde_json::Value;
use tonic::Code;
use watershed_client::services::lake_service_client::LakeServiceClient;
use watershed_schema::proto::PurgeDeadLettersRequest;
use watershed_tests::{number, texts, until};

use crate::access::common::{ADMIN, COUNT, Node, WITH_ADMIN, code, id, rights, send, status};

#[tokio::test]
async fn events_name_the_caller_and_the_subject() {
    let node = Node::start(&[WITH_ADMIN]);
    let (admin, key) = (node.client(ADMIN), node.key(rights("admin", "acme")).await);
    assert_eq!(send(&node.client(&key)).await, Code::Ok);
    node.client(&key).delete_rows(Some("u")).await.unwrap();
    admin.keys().revoke(id(&key)).await.unwrap();
    admin.cluster().drain(9).await.unwrap_err();
    let purge = PurgeDeadLettersRequest {
        names: vec!["*".into()],
    };
    LakeServiceClient::new(admin.transport())
        .purge_dead_letters(purge)
        .await
        .unwrap();
    for _ in 0..25 {
        assert_eq!(status(node.track().bearer_auth(&key)).await, 401);
    }
    let node = node.restart(&[WITH_ADMIN]);
    let audit = node.admin("_audit");
    let column = async |column| {
        texts(
            &audit,
            &format!("SELECT {column} FROM events ORDER BY timestamp"),
        )
        .await
    };
    let id = id(&key);
    assert_eq!(
        column("event_name || ' ' || actor_id || ' ' || outcome").await,
        [
            "key.created admin_key success",
            &format!("deletion.started {id} success"),
            &format!("rows.deleted {id} success"),
            "key.revoked admin_key success",
            "node.drained admin_key error",
            "dead_letters.purged admin_key success",
            &format!("access.denied {id} error"),
        ]
    );
    let data: Vec<Value> = column("data")
        .await
        .iter()
        .map(|text| text.parse().unwrap())
        .collect();
    assert!(
        data.iter().all(|data| data["client"] == "127.0.0.1"),
        "{data:?}"
    );
    assert!(
        data[0]["key_id"] == id && data[3]["key_id"] == id,
        "{data:?}"
    );
    assert!(
        data[1]["tenant"] == "acme" && data[2]["actor"] == "u" && data[2]["rows"] == 1,
        "{data:?}"
    );
    assert!(data[4]["node"] == 9 && data[6]["count"] == 25, "{data:?}");

    assert_eq!(send(&audit).await, Code::PermissionDenied);
    assert_eq!(code(audit.delete_rows(None).await), Code::PermissionDenied);
    for request in [rights("query", "*"), rights("admin", "acme")] {
        let client = node
            .client(&node.key(request).await)
            .with_tenant("_audit")
            .unwrap();
        assert_eq!(code(client.query(COUNT).await), Code::PermissionDenied);
    }
}

#[tokio::test]
async fn retention_is_separate_from_that_of_tenants() {
    let node = Node::start(&[WITH_ADMIN]);
    let key = node.key(rights("ingest", "acme")).await;
    assert_eq!(send(&node.client(&key)).await, Code::Ok);
    let often = ("WATERSHED_LAKE_RETENTION_INTERVAL", "1s");
    let created = "SELECT count(*) FROM events WHERE event_name = 'key.created'";
    let node = node.restart(&[WITH_ADMIN, ("WATERSHED_LAKE_RETENTION", "1s"), often]);
    until("the tenant's event is deleted", async || {
        number(&node.admin("acme"), COUNT).await == 0
    })
    .await;
    assert_eq!(number(&node.admin("_audit"), created).await, 1);
    let node = node.restart(&[WITH_ADMIN, ("WATERSHED_AUDIT_RETENTION", "1s"), often]);
    until("the audit event is deleted", async || {
        number(&node.admin("_audit"), created).await == 0
    })
    .await;
}
