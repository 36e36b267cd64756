//! Dashboards, searches, rules and silences: their scopes, their tenant, and deleted persons.

use serde_json::{Value, json};
use watershed_client::{Client, CreateKeyRequest};
use watershed_tests::curl;
use watershed_tests::server::Server;
use watershed_tests::{number, texts, until};

const ADMIN: &str = "the-admin-key-of-a-test";
const JSON: &str = "content-type: application/json";

fn rules(search: &str) -> Value {
    let rule = json!({ "alert": "Own", "search": search, "by": "actor_id", "window": "1h" });
    json!({ "groups": [{ "name": "own", "interval": "1s", "rules": [rule] }] })
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_need_edit_are_audited_and_stay_in_their_tenant() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &[&format!("--set=admin_key={ADMIN}")]);
    let admin = Client::builder(&server.grpc)
        .key(ADMIN)
        .tenant("_audit")
        .connect()
        .await
        .unwrap();
    let key = async |tenant: &str, scope: &str| {
        let request = CreateKeyRequest {
            scopes: vec![scope.to_owned()],
            tenants: vec![tenant.to_owned()],
            ..CreateKeyRequest::default()
        };
        format!(
            "authorization: Bearer {}",
            admin.keys().create(request).await.unwrap().secret
        )
    };
    let (editor, reader, stranger) = (
        key("acme", "edit").await,
        key("acme", "query").await,
        key("globex", "admin").await,
    );
    let url = |path: &str| format!("{}/{path}", server.http);
    let silence = json!({ "matchers": "{a=\"secret\"}", "ends_at_ms": 4_000_000_000_000_i64 });
    let changes = [
        ("dashboards", "/own", json!({ "title": "secret" })),
        ("searches", "/own", json!({ "search": "secret" })),
        ("silences", "/own", silence),
        ("rules", "", rules("secret")),
    ];
    for (kind, name, body) in &changes {
        let (path, acme) = (url(&format!("v1/{kind}{name}")), "x-scope-orgid: acme");
        let change =
            |key: &str| curl::post(&path, &[JSON, key, acme], body.to_string().as_bytes()).status;
        assert_eq!(
            [&reader, &stranger, &editor].map(|key| change(key)),
            [403, 403, 200],
            "{kind}"
        );
        let list = |headers: &[&str]| curl::get_with(&url(&format!("v1/{kind}")), headers);
        let (own, other) = (list(&[&reader]), list(&[&stranger]));
        assert!(
            own.body.contains("secret") && other.status == 200 && !other.body.contains("own"),
            "{own:?} {other:?}"
        );
        assert_eq!(
            [list(&[&stranger, acme]).status, list(&[&editor]).status],
            [403, 403]
        );
        let listed: Value = serde_json::from_str(&own.body).unwrap();
        let version = &listed[kind.replace("rules", "groups")][0]["version"];
        let delete = url(&format!("v1/{kind}/own/delete?version={version}"));
        assert_eq!(curl::post(&delete, &[JSON, &stranger], b"{}").status, 404);
    }
    assert_eq!(
        curl::get_with(&url("v1/dashboards/own"), &[&stranger]).status,
        404
    );
    let listed = |key| {
        curl::get_with(&url("prometheus/api/v1/rules"), &[key])
            .body
            .contains("secret")
    };
    assert_eq!([listed(&reader), listed(&stranger)], [true, false]);
    let audited = "SELECT coalesce(data.kind, 'rules') FROM events WHERE data LIKE '%\"own\"%' AND outcome <> 'error' ORDER BY 1";
    until("the changes are audited", async || {
        texts(&admin, audited).await == ["dashboard", "rules", "search", "silence"]
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_person_leaves_panels_alerts_and_their_history() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &[]);
    let post = |path: &str, body: Value| {
        curl::post(
            &(server.http.clone() + path),
            &[JSON],
            body.to_string().as_bytes(),
        )
        .body
    };
    let event = |actor| json!({ "event_type": "track", "event_name": "Buy", "actor_id": actor });
    post(
        "/v1/native",
        json!([event("person-gone"), event("person-kept")]),
    );
    post("/v1/rules", rules("event_name:Buy"));
    let client = server.client().await;
    let history = "SELECT count(*) FROM events WHERE event_name = 'watershed.alert' AND labels LIKE '%person-gone%'";
    until("the alert is in the history", async || {
        number(&client, history).await == 1
    })
    .await;
    let shown = |actor: &str| {
        let panels = json!({ "panels": [{ "display": "table", "query": { "search": "event_name:Buy", "by": "actor_id" } }] });
        let listed = curl::get(&format!("{}/v1/rules", server.http)).body;
        [
            post("/v1/panels", panels),
            listed,
            post("/v1/rules/test?since=5m", rules("event_name:Buy")),
        ]
        .map(|body| body.contains(actor))
    };
    until("all show the person", async || {
        shown("person-gone") == [true; 3]
    })
    .await;
    let (_, output) = server.cli(&["lake", "delete", "--tenant=default", "--person=person-gone"]);
    assert!(output.status.success(), "{output:?}");
    until("none shows the person", async || {
        shown("person-gone") == [false; 3]
    })
    .await;
    assert_eq!(shown("person-kept"), [true; 3]);
    let ends = "SELECT count(*) FROM events WHERE attributes.state = 'resolved'";
    until("the end is in the history", async || {
        number(&client, ends).await == 1
    })
    .await;
    let traces = "SELECT count(*) FROM events WHERE concat(actor_id, labels, attributes, data) LIKE '%person-gone%'";
    assert_eq!(number(&client, traces).await, 0);
}
