//! A deployment that archives only when it is asked to, and a query key for the tenant.

use serde_json::{Value, json};
use tempfile::TempDir;
use watershed_client::{Client, CreateKeyRequest};
use watershed_tests::cluster::Cluster;
use watershed_tests::server::Server;
use watershed_tests::{answered, number, until};

use crate::tenants::events::{self, OTHERS, SECRET, Stage, TENANT};

pub(crate) const ADMIN: &str = "the-admin-key-of-a-test";
const SETTINGS: [(&str, &str); 7] = [
    ("WATERSHED_PG_ADDR", "127.0.0.1:0"),
    ("WATERSHED_ADMIN_KEY", ADMIN),
    ("WATERSHED_AUTH", "on"),
    ("WATERSHED_FLUSH_INTERVAL", "1h"),
    ("WATERSHED_LAKE_OWN_TABLES", "apart"),
    // Streams read archived events from the lake.
    ("WATERSHED_HOT_RETENTION", "1s"),
    ("FAILPOINTS", "trim::without_dedupe_window=return"),
];

pub(crate) struct World {
    pub(crate) nodes: Vec<Server>,
    pub(crate) key: String,
    /// A position of `wait_for` before the first event.
    pub(crate) position: String,
    pub(crate) stage: Stage,
    pub(crate) http: reqwest::Client,
    pub(crate) dir: TempDir,
}

impl World {
    pub(crate) async fn three_nodes(more: &[(&'static str, &'static str)]) -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        Self::of(
            Cluster::start_with(dir.path(), 3, &[&SETTINGS, more].concat()).nodes,
            dir,
        )
        .await
    }

    pub(crate) async fn one_node(more: &[(&str, &str)]) -> Self {
        let (dir, settings) = (
            tempfile::tempdir().expect("a folder"),
            [&SETTINGS, more].concat(),
        );
        let node = Server::start_with(dir.path(), &["--shards", "1"], &settings);
        Self::of(vec![node], dir).await
    }

    async fn of(nodes: Vec<Option<Server>>, dir: TempDir) -> Self {
        let http = reqwest::Client::builder()
            .no_proxy()
            .tls_built_in_root_certs(false);
        let mut world = Self {
            nodes: nodes
                .into_iter()
                .map(|node| node.expect("starts"))
                .collect(),
            key: String::new(),
            position: String::new(),
            stage: Stage::First,
            http: http.build().expect("a client"),
            dir,
        };
        world.key = world.create_key("query", TENANT).await;
        world.position = crate::tenants::mcp::position(&world).await;
        world
    }

    pub(crate) async fn create_key(&self, scope: &str, tenant: &str) -> String {
        let request = CreateKeyRequest {
            scopes: vec![scope.to_owned()],
            tenants: vec![tenant.to_owned()],
            ..CreateKeyRequest::default()
        };
        let keys = self.admin(TENANT).keys();
        answered(async || keys.create(request.clone()).await)
            .await
            .secret
    }

    pub(crate) fn client(&self, node: usize, key: &str) -> Client {
        let builder = Client::builder(&self.nodes[node % self.nodes.len()].grpc);
        builder.key(key).connect_lazy().expect("valid settings")
    }

    pub(crate) fn admin(&self, tenant: &str) -> Client {
        self.client(0, ADMIN).with_tenant(tenant).expect("a name")
    }

    pub(crate) async fn send(&self, tenant: &str, events: &Value) {
        let (client, body) = (self.admin(tenant), events.to_string().into_bytes());
        let sent = answered(async || client.send("/v1/native", body.clone()).await).await;
        sent.check().expect("all are accepted");
    }

    pub(crate) async fn send_own(&mut self, stage: Stage) {
        self.send(TENANT, &events::own(stage)).await;
        self.save_search(TENANT, "stage", stage, "mine").await;
        self.stage = stage;
    }

    pub(crate) async fn send_others(&self, stage: Stage) {
        for tenant in OTHERS {
            self.send(tenant, &events::others(stage)).await;
            for name in ["stage", "only theirs"] {
                self.save_search(tenant, name, stage, SECRET).await;
            }
        }
    }

    async fn save_search(&self, tenant: &str, name: &str, stage: Stage, search: &str) {
        let (name, value) = (
            format!("{name} {}", stage as u8),
            json!({ "search": search }),
        );
        let objects = self.admin(tenant).objects();
        answered(async || objects.put("search", &name, 0, value.to_string()).await).await;
    }

    /// Returns when the tenant's events are in the lake, and in no node's hot tier.
    pub(crate) async fn archive(&self) {
        let admin = self.admin(TENANT);
        // A deletion archives everything first.
        answered(async || admin.delete_rows(Some("no such actor")).await).await;
        let hot = "SELECT count(*) FROM events WHERE _tier = 'hot'";
        assert_eq!(number(&admin, hot).await, 0);
        for node in 0..self.nodes.len() {
            let client = self.client(node, ADMIN);
            until("the hot tier is trimmed", async || {
                let shards = answered(async || client.status().await).await.shards;
                shards
                    .iter()
                    .all(|shard| shard.trimmed_seq >= shard.archived_seq)
            })
            .await;
        }
    }

    /// Checks that a file has rows of the tenant and of others. Only others have events at midnight,
    /// and they have 40 in each hour.
    pub(crate) async fn expect_shared_files(&self) {
        let admin = self.admin(TENANT);
        let shard = number(&admin, "SELECT max(_shard)::BIGINT FROM events").await;
        let midnight_us = 1_740_787_200_000_000;
        let files = admin.lake().files(0, "", 0).await.expect("lists").files;
        let is_shared = |file: &watershed_schema::proto::LakeFile| {
            let shards = file.shards.expect("has bounds");
            (shards.from..=shards.to).contains(&shard)
                && file.times_us.is_some_and(|times| times.from == midnight_us)
                && !file.rows.is_multiple_of(40)
        };
        assert!(files.iter().any(is_shared), "{files:?}");
    }
}
