//! A node with helpers to fill and query it.

use serde_json::{Value, json};
use watershed_tests::curl::{self, Answer};
use watershed_tests::server::Server;
use watershed_tests::until;

pub(crate) const JSON: &str = "Content-Type: application/json";

pub(crate) struct Node {
    pub(crate) server: Server,
    pub(crate) tier: &'static str,
    _dir: tempfile::TempDir,
}

impl Node {
    /// A node that archives nothing.
    pub(crate) fn hot(settings: &[&str]) -> Self {
        Self::start("hot", "1h", settings)
    }

    /// A node that archives at once.
    pub(crate) fn lake() -> Self {
        Self::lake_with(&[])
    }

    pub(crate) fn lake_with(settings: &[&str]) -> Self {
        Self::start("lake", "200ms", settings)
    }

    fn start(tier: &'static str, flush_interval: &str, settings: &[&str]) -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        let mut flags = vec!["--shards", "1", "--flush-interval", flush_interval];
        flags.extend(settings.iter().flat_map(|setting| ["--set", setting]));
        Self {
            server: Server::start(dir.path(), &flags),
            tier,
            _dir: dir,
        }
    }

    pub(crate) fn post(&self, path: &str, body: &Value) -> Answer {
        curl::post(
            &format!("{}{path}", self.server.http),
            &[JSON],
            body.to_string().as_bytes(),
        )
    }

    pub(crate) fn sql(&self, sql: &str) -> Answer {
        self.post("/v1/sql", &json!({ "sql": sql, "format": "csv" }))
    }

    /// The rows as CSV, sorted and joined by spaces; or the error.
    pub(crate) fn rows(&self, sql: &str) -> String {
        let response = self.sql(sql);
        let mut rows: Vec<_> = response
            .body
            .lines()
            .skip(usize::from(response.status == 200))
            .collect();
        rows.sort_unstable();
        rows.join(" ")
    }

    /// Checks pairs of a statement and its rows, and reports all that differ.
    pub(crate) fn expect_rows(&self, cases: &[(&str, &str)]) {
        let differences = cases.iter().filter_map(|(sql, expected)| {
            let rows = self.rows(sql);
            (rows != *expected)
                .then(|| format!("\n{sql:.300}\n  {rows:.500}\n  expected {expected}"))
        });
        let differences: String = differences.collect();
        assert!(differences.is_empty(), "{}: {differences}", self.tier);
    }

    /// Checks pairs of a statement and a part of its short error message.
    pub(crate) fn expect_errors(&self, status: u16, cases: &[(&str, &str)]) {
        let differences = cases.iter().filter_map(|(sql, part)| {
            let Answer {
                status: got, body, ..
            } = self.sql(sql);
            let is_right = got == status
                && body.contains(part)
                && body.len() < 400
                && !body.contains("DataFusion");
            (!is_right)
                .then(|| format!("\n{sql:.200}\n  {got} {body:.600}\n  expected {status} {part}"))
        });
        let differences: String = differences.collect();
        assert!(differences.is_empty(), "{}: {differences}", self.tier);
    }

    /// Stores track events, and waits until all events are in the node's tier.
    pub(crate) async fn store(&self, events: impl IntoIterator<Item = Value>) {
        let complete = |mut event: Value| {
            event["event_type"] = json!("track");
            event
        };
        let response = self.post("/v1/native", &events.into_iter().map(complete).collect());
        assert_eq!(response.status, 200, "{}", response.body);
        until("the events are in their tier", async || {
            self.rows("SELECT DISTINCT _tier FROM events") == self.tier
        })
        .await;
    }

    /// Stores events with the ids `e0`, `e1`, …
    pub(crate) async fn store_numbered(&self, count: usize) {
        self.store((0..count).map(|n| json!({ "id": format!("e{n}"), "event_name": "a", "duration_ms": n, "trace_id": "ab".repeat(16) }))).await;
    }
}
