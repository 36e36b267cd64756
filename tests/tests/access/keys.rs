//! Creating keys, sending them, and their tenants, origins and quotas.

use std::time::Duration;

use serde_json::{Value, json};
use tonic::Code;
use watershed_client::CreateKeyRequest;
use watershed_tests::{curl, number};

use crate::access::common::{
    ADMIN, COUNT, Node, WITH_ADMIN, code, http, id, public, response, rights, send, status,
};

#[tokio::test]
async fn key_is_accepted_in_every_place_and_never_stored() {
    let node = Node::start(&[WITH_ADMIN]);
    let key = node.key(rights("ingest,query", "acme")).await;
    let event = |id: &str| json!({ "userId": "u", "event": "e", "messageId": id }).to_string();
    let with_key = |id: &str| {
        json!({ "userId": "u", "event": "e", "messageId": id, "writeKey": key }).to_string()
    };
    let requests = [
        node.track()
            .body(event("1"))
            .header("authorization", format!("bEARER {key}")),
        node.track().body(event("2")).basic_auth("user", Some(&key)),
        node.track().body(event("3")).basic_auth(&key, Some("")),
        node.track()
            .body(event("4"))
            .header("x-api-key", &key)
            .bearer_auth("for-a-proxy"),
        node.track().body(event("5")).query(&[("key", &key)]),
        node.track().body(with_key("6")),
        node.track()
            .body(curl::gzip(with_key("7").as_bytes()))
            .header("content-encoding", "gzip"),
    ];
    for (at, request) in requests.into_iter().enumerate() {
        assert_eq!(status(request).await, 200, "request {at}");
    }
    assert_eq!(number(&node.admin("acme"), COUNT).await, 7);
    assert_eq!(number(&node.admin("default"), COUNT).await, 0);
    let stream = || http().get(node.url("/v1/stream"));
    assert_eq!(status(stream().query(&[("key", &key)])).await, 401);
    let other = [("tenant", "acme"), ("tenant", "other")];
    assert_eq!(status(stream().bearer_auth(&key).query(&other)).await, 403);
    for tenant in ["acme", "_audit"] {
        let rows = node
            .admin(tenant)
            .query("SELECT * FROM events")
            .await
            .unwrap();
        let rows = arrow::util::pretty::pretty_format_batches(&rows).unwrap();
        assert!(!rows.to_string().contains(&key[16..]));
    }
    let is_on_disk = |text: &str| {
        let mut grep = std::process::Command::new("grep");
        grep.args(["-rqF", text, &node.file("data")])
            .status()
            .unwrap()
            .success()
    };
    assert!(is_on_disk(id(&key)) && !is_on_disk(&key[16..]) && !is_on_disk(ADMIN));
    assert!(!format!("{:?} {:?}", node.client(&key), node.builder(&key)).contains(&key));
}

#[tokio::test]
async fn key_is_confined_to_its_tenants() {
    let node = Node::start(&[WITH_ADMIN]);
    let several = node.key(rights("ingest", "a,b")).await;
    assert_eq!(send(&node.client(&several)).await, Code::PermissionDenied);
    for (tenant, expected) in [("b", 200), ("c", 403), ("not valid", 400)] {
        let request = node
            .track()
            .bearer_auth(&several)
            .header("x-scope-orgid", tenant);
        assert_eq!(status(request).await, expected, "{tenant}");
    }
    assert_eq!(number(&node.admin("b"), COUNT).await, 1);
    let keys = node.client(&node.key(rights("admin", "a")).await).keys();
    keys.create(rights("query", "a")).await.unwrap();
    for tenants in ["b", "a,b", "*", "_audit"] {
        assert_eq!(
            code(keys.create(rights("admin", tenants)).await),
            Code::PermissionDenied
        );
    }
    assert_eq!(keys.list().await.unwrap().len(), 2);
    assert_eq!(code(keys.revoke(id(&several)).await), Code::NotFound);
    assert_eq!(
        code(keys.rotate(id(&several), Duration::ZERO).await),
        Code::NotFound
    );
}

#[tokio::test]
async fn create_names_the_invalid_field() {
    let node = Node::start(&[WITH_ADMIN]);
    let named = |name: String| CreateKeyRequest {
        name,
        ..rights("query", "a")
    };
    let key = node.key(named("Zoë's \"shop\"".into())).await;
    for (field, request) in [
        ("scopes", CreateKeyRequest::default()),
        ("scopes", rights("write", "a")),
        ("tenants", rights("query", &key)),
        ("tenants", rights("query", "a,*")),
        ("tenants", rights("ingest", "_audit")),
        ("tenants", rights("query", &"a,".repeat(5_000))),
        ("origins", public("a", "shop.example")),
        ("origins", public("*", "*")),
        (
            "origins",
            CreateKeyRequest {
                scopes: vec!["query".into()],
                ..public("a", "*")
            },
        ),
        ("name", named("\u{1b}[2J".into())),
        ("name", named("n".repeat(129))),
        ("name", named(key.clone())),
        (
            "expires_in_ms",
            CreateKeyRequest {
                expires_in_ms: u64::MAX,
                ..rights("query", "a")
            },
        ),
    ] {
        let result = node.client(ADMIN).keys().create(request).await;
        let message = result.as_ref().unwrap_err().to_string();
        assert!(
            message.contains(field) && !message.contains(&key),
            "{message}"
        );
        assert_eq!(code(result), Code::InvalidArgument);
    }
}

#[tokio::test]
async fn command_line_creates_rotates_and_revokes() {
    let node = Node::start(&[WITH_ADMIN]);
    let file = node.file("admin.key");
    std::fs::write(&file, format!("{ADMIN}\n")).unwrap();
    let keys = |arguments: &str| {
        let arguments: Vec<_> = ["keys"]
            .into_iter()
            .chain(arguments.split(' '))
            .chain(["--key-file", &file])
            .collect();
        let (printed, output) = node.server.cli(&arguments);
        assert!(output.status.success(), "{output:?}");
        printed.trim().to_owned()
    };
    let first = keys("create --tenant acme --scope ingest --expires 90d --name shop");
    let second = keys(&format!("rotate {} --overlap 24h", id(&first)));
    let third = keys(&format!("rotate {} --overlap 0s", id(&second)));
    assert_eq!(send(&node.client(&first)).await, Code::Ok);
    assert_eq!(send(&node.client(&second)).await, Code::Unauthenticated);
    assert_eq!(send(&node.client(&third)).await, Code::Ok);
    let admin = node.client(ADMIN).keys();
    assert_eq!(
        code(admin.rotate(id(&first), Duration::ZERO).await),
        Code::FailedPrecondition
    );
    let listed = admin.list().await.unwrap();
    assert_eq!(
        listed[0].expires_at_ms - listed[1].created_at_ms,
        86_400_000
    );
    assert_eq!(
        listed[2].expires_at_ms - listed[2].created_at_ms,
        90 * 86_400_000
    );
    keys(&format!("revoke {}", id(&third)));
    assert_eq!(send(&node.client(&third)).await, Code::Unauthenticated);
    let listed: Value = serde_json::from_str(&keys("list --json")).unwrap();
    for (at, state) in ["rotated", "expired", "revoked"].into_iter().enumerate() {
        assert_eq!(listed[at]["state"], state);
        assert_eq!(listed[at]["last_used_at"].is_null(), state == "expired");
    }
    let table = keys("list");
    assert!(
        table.contains(id(&first)) && !table.contains(&first),
        "{table}"
    );
}

#[tokio::test]
async fn public_key_needs_its_origin_and_a_browser_endpoint() {
    let node = Node::start(&[WITH_ADMIN]);
    let key = node.key(public("acme", "https://shop.example")).await;
    assert!(key.starts_with("wsp_"));
    for (origin, expected) in [
        ("https://shop.example", 200),
        ("https://other.example", 403),
    ] {
        let response = response(node.track().bearer_auth(&key).header("origin", origin)).await;
        assert_eq!(response.status(), expected);
        assert_eq!(response.headers()["access-control-allow-origin"], origin);
    }
    assert_eq!(status(node.track().bearer_auth(&key)).await, 403);
    let preflight = curl::options(
        &node.url("/v1/track"),
        &[
            "origin: https://shop.example",
            "access-control-request-method: POST",
        ],
    );
    assert!(preflight.status < 300 && preflight.header("access-control-allow-methods").is_some());
    let anywhere = node.key(public("acme", "*")).await;
    assert_eq!(status(node.track().bearer_auth(&anywhere)).await, 200);
    assert_eq!(
        status(http().post(node.url("/v1/cdc")).bearer_auth(&anywhere)).await,
        403
    );
    assert_eq!(send(&node.client(&anywhere)).await, Code::PermissionDenied);
}

#[tokio::test]
async fn quota_limits_one_key_and_not_its_tenant() {
    let node = Node::start(&[
        WITH_ADMIN,
        ("WATERSHED_LIMITS_PUBLIC_KEY_EVENTS_PER_SECOND", "1"),
    ]);
    let event =
        |id| json!({ "type": "track", "userId": "u", "event": "e", "messageId": format!("m{id}") });
    let batch = json!({ "batch": (0..100).map(event).collect::<Vec<_>>() });
    for request in [
        public("acme", "*"),
        CreateKeyRequest {
            events_per_second: 1,
            ..rights("ingest", "acme")
        },
        CreateKeyRequest {
            bytes_per_second: 10,
            ..rights("ingest", "acme")
        },
    ] {
        let key = node.key(request).await;
        let post = || {
            http()
                .post(node.url("/v1/batch"))
                .bearer_auth(&key)
                .json(&batch)
        };
        assert_eq!(status(post()).await, 200);
        let refused = response(post()).await;
        assert_eq!(refused.status(), 429);
        assert!(refused.headers().contains_key("retry-after"));
        let message = refused.text().await.unwrap();
        assert!(
            message.contains("API key") && message.contains(id(&key)),
            "{message}"
        );
    }
}
