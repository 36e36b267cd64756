//! The tables that the Iceberg REST API shows to each kind of key.

use serde_json::{Value, json};
use watershed_tests::until;

use crate::access::common::{ADMIN, Node, WITH_ADMIN, http, response, rights, send, status};

const TABLES: &str = "/iceberg/v1/namespaces/watershed/tables";

async fn get(node: &Node, key: &str, path: &str) -> (u16, Value) {
    let response = response(http().get(node.url(path)).bearer_auth(key)).await;
    let status = response.status().as_u16();
    let body = response.bytes().await.expect("a body");
    (status, serde_json::from_slice(&body).expect("JSON"))
}

#[tokio::test]
async fn key_sees_only_the_tables_of_its_tenants() {
    let own = ("WATERSHED_LAKE_OWN_TABLES", "acme,globex,_audit");
    let node = Node::start(&[WITH_ADMIN, own]);
    let all = ["events", "events__5faudit", "events_acme", "events_globex"];
    until("the tables exist", async || {
        get(&node, ADMIN, TABLES).await.1["identifiers"][3].is_object()
    })
    .await;
    for (scope, tenants, visible) in [
        ("admin", "*", &all[..]),
        ("query", "*", &["events", "events_acme", "events_globex"]),
        ("admin", "acme", &["events_acme"]),
        ("query", "acme,globex", &["events_acme", "events_globex"]),
        ("query", "default", &[]),
    ] {
        let key = node.key(rights(scope, tenants)).await;
        let listed = visible.iter();
        let listed = listed.map(|name| json!({ "namespace": ["watershed"], "name": name }));
        let expected = json!({ "identifiers": Value::from_iter(listed) });
        assert_eq!(get(&node, &key, TABLES).await, (200, expected));
        let (_, missing) = get(&node, &key, &format!("{TABLES}/absent")).await;
        for name in all {
            let path = format!("{TABLES}/{name}");
            let (code, table) = get(&node, &key, &path).await;
            let exists = status(http().head(node.url(&path)).bearer_auth(&key)).await;
            if visible.contains(&name) {
                assert_eq!((code, exists, &table["config"]), (200, 204, &json!({})));
                let location = table["metadata"]["location"].as_str().unwrap();
                assert!(location.ends_with(name), "{location}");
            } else {
                let missing = missing.to_string().replace("absent", name);
                assert_eq!((code, exists, table.to_string()), (404, 404, missing));
            }
        }
    }
    for write in [reqwest::Method::POST, reqwest::Method::DELETE] {
        let request = http().request(write, node.url(&format!("{TABLES}/events")));
        assert_eq!(status(request.bearer_auth(ADMIN)).await, 403);
    }
}

#[tokio::test]
async fn deletion_shows_at_once() {
    let node = Node::start(&[WITH_ADMIN, ("WATERSHED_FLUSH_INTERVAL", "1s")]);
    let acme = node.admin("acme");
    assert_eq!(send(&acme).await, tonic::Code::Ok);
    let rows = async || {
        let (_, table) = get(&node, ADMIN, &format!("{TABLES}/events")).await;
        let table = &table["metadata"];
        let mut snapshots = table["snapshots"].as_array().into_iter().flatten();
        let current = snapshots.find(|one| one["snapshot-id"] == table["current-snapshot-id"]);
        current.map(|snapshot| snapshot["summary"]["total-records"].clone())
    };
    until("it is archived", async || rows().await == Some(json!("1"))).await;
    acme.delete_rows(None).await.unwrap();
    let (_, table) = get(&node, ADMIN, &format!("{TABLES}/events")).await;
    let snapshots = table["metadata"]["snapshots"].as_array().unwrap();
    assert!((snapshots.iter()).any(|one| one["summary"]["deleted-records"] == "1"));
}
