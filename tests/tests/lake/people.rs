//! A node with events of named people, and PyIceberg on its lake.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};

use serde_json::{Value, json};
use tempfile::TempDir;
use watershed_client::Client;
use watershed_tests::server::Server;
use watershed_tests::{curl, number, pyiceberg, until};

pub(crate) struct People {
    pub(crate) server: Server,
    pub(crate) dir: TempDir,
    sent: AtomicU32,
}

impl People {
    /// The settings are `NAME=VALUE`.
    pub(crate) fn start(settings: &[&str]) -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        Self {
            server: serve(dir.path(), settings),
            dir,
            sent: AtomicU32::new(0),
        }
    }

    /// Stops the node, runs `meanwhile` on its lake, and starts it again.
    pub(crate) fn restart(self, settings: &[&str], meanwhile: impl FnOnce(&Path)) -> Self {
        let lake = self.lake();
        self.server.terminate();
        assert!(self.server.ended().success());
        meanwhile(&lake);
        Self {
            server: serve(self.dir.path(), settings),
            ..self
        }
    }

    pub(crate) fn lake(&self) -> PathBuf {
        self.dir.path().join("lake")
    }

    pub(crate) async fn client(&self, tenant: &str) -> Client {
        let client = self.server.client().await;
        client.with_tenant(tenant).expect("a name")
    }

    /// Sends one event for each actor; `actor_name` is the id with `name-` before it.
    pub(crate) fn send(&self, tenant: &str, actors: &[&str]) {
        let event = |actor: &&str| {
            json!({
                "id": self.sent.fetch_add(1, Ordering::Relaxed).to_string(),
                "event_type": "track", "event_name": "Click", "timestamp": "2026-01-01T00:00:00Z",
                "actor_id": actor, "actor_name": format!("name-{actor}"), "session_id": "session",
                "properties": { *actor: 1 },
            })
        };
        let answer = curl::post(
            &format!("{}/v1/native", self.server.http),
            &[
                "content-type: application/json",
                &format!("x-scope-orgid: {tenant}"),
            ],
            Value::from_iter(actors.iter().map(event))
                .to_string()
                .as_bytes(),
        );
        assert_eq!(answer.status, 200, "{}", answer.body);
    }

    /// Sends the events and waits until they are in the lake.
    pub(crate) async fn archive(&self, tenant: &str, actors: &[&str]) {
        self.send(tenant, actors);
        let client = self.client(tenant).await;
        until("everything is archived", async || {
            number(&client, "SELECT count(*) FROM events WHERE _tier = 'hot'").await == 0
        })
        .await;
    }

    /// Deletes an actor and returns the number of rows.
    pub(crate) async fn delete(&self, tenant: &str, actor: &str) -> u64 {
        let client = self.client(tenant).await;
        let steps = client.delete_rows(Some(actor)).await.expect("deletes");
        assert!(steps.iter().all(|step| step.failed.is_empty()), "{steps:?}");
        steps.iter().map(|step| step.rows_removed).sum()
    }

    /// Runs maintenance, which must merge files.
    pub(crate) async fn compact(&self) {
        let client = self.server.client().await;
        let steps = client.maintain(false).await.expect("maintains");
        assert!(steps.iter().all(|step| step.failed.is_empty()), "{steps:?}");
        assert!(steps.iter().any(|step| step.files_added > 0), "{steps:?}");
    }

    pub(crate) fn other_engine(&self, step: &str) -> Value {
        other_engine(&self.lake(), step)
    }
}

/// Runs a step of `change_lake.py`.
pub(crate) fn other_engine(lake: &Path, step: &str) -> Value {
    pyiceberg::run("change_lake.py", [lake.as_os_str(), step.as_ref()])
}

fn serve(dir: &Path, settings: &[&str]) -> Server {
    let defaults = ["flush_interval=1s", "lake.compaction=false"];
    let all = defaults.iter().chain(settings);
    Server::start(dir, &Vec::from_iter(all.flat_map(|one| ["--set", one])))
}
