//! A node with keys, which archives only when rows are deleted.

use serde_json::Value;
use watershed_client::{Client, CreateKeyRequest};
use watershed_tests::answered;
use watershed_tests::server::Server;

pub(crate) const ADMIN: &str = "the-admin-key-of-a-test";

pub(crate) struct Node {
    pub(crate) server: Server,
    /// A query key of the tenant `acme`.
    pub(crate) key: String,
    _dir: tempfile::TempDir,
}

impl Node {
    pub(crate) async fn start(settings: &[(&str, &str)]) -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        let own = [
            ("WATERSHED_ADMIN_KEY", ADMIN),
            ("WATERSHED_AUTH", "on"),
            ("WATERSHED_FLUSH_INTERVAL", "1h"),
        ];
        let server = Server::start_with(dir.path(), &["--shards", "1"], &[&own, settings].concat());
        let mut node = Self {
            server: server.expect("starts"),
            key: String::new(),
            _dir: dir,
        };
        let request = CreateKeyRequest {
            scopes: vec!["query".to_owned()],
            tenants: vec!["acme".to_owned()],
            ..CreateKeyRequest::default()
        };
        let keys = node.admin().keys();
        node.key = answered(async || keys.create(request.clone()).await)
            .await
            .secret;
        node
    }

    /// An admin's client for `acme`.
    pub(crate) fn admin(&self) -> Client {
        let client = Client::builder(&self.server.grpc).key(ADMIN).connect_lazy();
        (client.expect("valid settings").with_tenant("acme")).expect("a name")
    }

    pub(crate) fn send(&self, path: &str, body: &Value) {
        let key = format!("Authorization: Bearer {ADMIN}");
        let headers = [
            &key,
            "X-Scope-OrgID: acme",
            "Content-Type: application/json",
        ];
        let url = format!("{}{path}", self.server.http);
        let response = watershed_tests::curl::post(&url, &headers, body.to_string().as_bytes());
        assert_eq!(response.status, 200, "{}", response.body);
    }

    /// Archives all events, and deletes those of one actor.
    pub(crate) async fn erase(&self, actor: &str) {
        let admin = self.admin();
        answered(async || admin.delete_rows(Some(actor)).await).await;
    }
}
