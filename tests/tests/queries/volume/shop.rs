//! A node with hours of traces, logs and visits in settled files.

use std::ops::Range;

use chrono::{DateTime, SecondsFormat, Utc};
use serde_json::{Value, json};
use watershed_tests::server::Server;
use watershed_tests::{curl, until};
use xxhash_rust::xxh3::xxh3_128;

use crate::queries::node::JSON;

pub(super) const VISITS_PER_HOUR: i64 = 300;
pub(crate) const FLUSHING: &str = "flush_interval=1s";

pub(crate) struct Shop {
    pub(super) server: Server,
    slice_rows: usize,
    /// Files settle five minutes after the end of their hour.
    end_s: i64,
    dir: tempfile::TempDir,
}

pub(super) struct Visit {
    pub(super) number: i64,
    pub(super) at_s: i64,
    pub(super) trace: String,
}

pub(super) fn time(at_s: i64) -> String {
    let at = DateTime::from_timestamp(at_s, 0).expect("a time");
    at.to_rfc3339_opts(SecondsFormat::Secs, true)
}

impl Visit {
    pub(super) fn event(&self, kind: &str, name: &str, mut more: Value) -> Value {
        let shared = json!({ "event_type": kind, "event_name": name, "timestamp": time(self.at_s), "trace_id": self.trace });
        for (key, value) in shared.as_object().expect("an object") {
            more.as_object_mut()
                .expect("an object")
                .entry(key)
                .or_insert(value.clone());
        }
        more
    }

    pub(super) fn span_id(&self, depth: i64) -> String {
        format!("{:015x}{depth}", self.number + 1)
    }

    /// `web` calls `api`, which asks a database. A log line and a product event follow these three spans.
    pub(super) fn events(&self) -> Vec<Value> {
        let (n, user) = (self.number, format!("user{}x", self.number));
        let span = |depth, service: &str, kind| {
            let parent = (depth > 0).then(|| self.span_id(depth - 1));
            let fields = json!({
                "span_id": self.span_id(depth), "parent_id": parent, "service_name": service, "data": { "kind": kind },
                "duration_ms": 10 + n % 50, "actor_id": (depth == 0).then_some(&user),
                "db_system": (depth == 2).then_some("postgresql"), "service_version": "1",
                "attributes": (depth == 2).then(|| json!({ "replica": format!("r{}", n % 7) })),
            });
            self.event("trace", "GET /", fields)
        };
        let line = json!({ "service_name": "api", "log_level": "info", "log_message": format!("loaded cart {n}") });
        let step = json!({ "actor_id": user, "session_id": format!("s{n}"), "trace_id": null });
        vec![
            span(0, "web", 2),
            span(1, "api", 2),
            span(2, "api", 3),
            self.event("log", "log", line),
            self.event("track", "Viewed", step),
        ]
    }
}

fn start(dir: &tempfile::TempDir, slice_rows: usize, more: &[&str]) -> Server {
    let slices = format!("lake.slice_rows={slice_rows}");
    let settings = [
        "shards=1",
        "lake.partition_max=hour",
        "lake.compaction=false",
        &slices,
    ];
    Server::start(
        dir.path(),
        &Vec::from_iter(settings.iter().chain(more).flat_map(|one| ["--set", *one])),
    )
}

impl Shop {
    pub(crate) fn new(slice_rows: usize, settings: &[&str]) -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        let end_s = (Utc::now().timestamp() - 360) / 3_600 * 3_600;
        Self {
            server: start(&dir, slice_rows, settings),
            slice_rows,
            end_s,
            dir,
        }
    }

    pub(super) fn restart(self, settings: &[&str]) -> Self {
        self.server.terminate();
        assert!(self.server.ended().success());
        Self {
            server: start(&self.dir, self.slice_rows, settings),
            ..self
        }
    }

    /// Hours and visits are numbered back in time.
    pub(super) fn visits(&self, hours: Range<i64>) -> Vec<Visit> {
        let all =
            (hours.start * VISITS_PER_HOUR..hours.end * VISITS_PER_HOUR).map(|number| Visit {
                number,
                at_s: self.end_s - (number + 1) * 3_600 / VISITS_PER_HOUR,
                trace: format!("{:032x}", xxh3_128(&number.to_le_bytes())),
            });
        all.collect()
    }

    pub(super) fn store(&self, tenant: &str, events: &[Value]) {
        let (url, tenant) = (
            format!("{}/v1/native", self.server.http),
            format!("X-Scope-OrgID: {tenant}"),
        );
        for some in events.chunks(5_000) {
            let body = curl::post(
                &url,
                &[JSON, &tenant],
                &serde_json::to_vec(some).expect("JSON"),
            )
            .body;
            assert_eq!(
                serde_json::from_str::<Value>(&body).expect(&body)["accepted"],
                some.len(),
                "{body}"
            );
        }
    }

    /// Stores the events in two flushes, because a small file is settled only by a merge.
    pub(crate) async fn store_settled(&self, events: Vec<Value>) {
        let mut random = fastrand::Rng::with_seed(1);
        let halves: (Vec<_>, Vec<_>) = events.into_iter().partition(|_| random.bool());
        for half in [halves.0, halves.1] {
            self.store("default", &half);
            until("all events are archived", async || {
                let shard = &self.json("/v1/status")["shards"][0];
                shard["archived_seq"] == shard["tail_seq"]
            })
            .await;
        }
        self.run(&["lake", "maintain"]);
    }

    pub(super) fn run(&self, arguments: &[&str]) {
        let (_, output) = self.server.cli(arguments);
        assert!(output.status.success(), "{output:?}");
    }

    /// Sends a path, or posts the JSON after it. `$from` and `$to` are the ends of the day.
    pub(super) fn ask(&self, request: &str) -> String {
        let mut request = request.replace("$day", "from=$from&to=$to");
        for (name, at_s) in [("$from", self.end_s - 86_400), ("$to", self.end_s)] {
            for (unit, factor) in [("_us", 1_000_000), ("_ms", 1_000)] {
                request = request.replace(&format!("{name}{unit}"), &(at_s * factor).to_string());
            }
            request = request.replace(name, &time(at_s));
        }
        let response = match request.split_once(' ') {
            Some((path, body)) => curl::post(
                &format!("{}{path}", self.server.http),
                &[JSON],
                body.as_bytes(),
            ),
            None => curl::get(&format!("{}{request}", self.server.http)),
        };
        assert_eq!(response.status, 200, "{request}: {}", response.body);
        response.body
    }

    pub(crate) fn json(&self, request: &str) -> Value {
        serde_json::from_str(&self.ask(request)).expect("JSON")
    }
}
