//! A node with rules: its input, the states of its rules, and their transitions.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tempfile::TempDir;
use watershed_client::Client;
use watershed_schema::proto::RuleStatus;
use watershed_tests::curl::{self, Answer};
use watershed_tests::protobuf::{fixed, message, pair, snappy, uint};
use watershed_tests::server::Server;
use watershed_tests::{answered, until};

pub(crate) type Labels = BTreeMap<String, String>;

/// The value with which Prometheus ends a series.
pub(crate) const STALE: f64 = f64::from_bits(0x7ff0_0000_0000_0002);

pub(crate) fn now_ms() -> i64 {
    chrono::Utc::now().timestamp_millis()
}

pub(crate) fn time(ms: i64) -> String {
    let time = chrono::DateTime::from_timestamp_millis(ms).unwrap();
    time.to_rfc3339_opts(chrono::SecondsFormat::AutoSi, true)
}

/// A file with one group, which is evaluated at each whole second.
pub(crate) fn group(name: &str, rules: &[Value]) -> String {
    json!({ "groups": [{ "name": name, "interval": "1s", "rules": rules }] }).to_string()
}

/// A rule with an alert for each tank that [`Node::toggle`] has named an odd number of times.
pub(crate) fn leak(name: &str, more: Value) -> Value {
    let sql =
        "SELECT resource_id, count(*) AS value FROM events GROUP BY 1 HAVING count(*) % 2 = 1";
    with(json!({ "alert": name, "sql": sql, "window": "1h" }), more)
}

/// The members of both objects.
pub(crate) fn with(mut object: Value, mut more: Value) -> Value {
    let members = object.as_object_mut().unwrap();
    members.append(more.as_object_mut().unwrap());
    object
}

#[track_caller]
pub(crate) fn parsed(response: &Answer) -> Value {
    assert_eq!(response.status, 200, "{}", response.body);
    serde_json::from_str(&response.body).unwrap()
}

/// An event `watershed.alert`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Transition {
    pub(crate) at_ms: i64,
    pub(crate) group: String,
    pub(crate) rule: String,
    pub(crate) labels: Labels,
    pub(crate) state: String,
    pub(crate) reason: String,
    /// JSON with the value, the annotations and the link.
    data: Option<String>,
}

impl Transition {
    pub(crate) fn data(&self) -> Value {
        serde_json::from_str(self.data.as_deref().unwrap_or("null")).unwrap()
    }
}

/// All transitions of the client's tenant, oldest first.
pub(crate) async fn transitions(client: &Client) -> Vec<Transition> {
    let sql = "SELECT CAST(timestamp AS BIGINT) / 1000 AS at_ms, attributes, labels, data
        FROM events WHERE event_name = 'watershed.alert'";
    // Callers poll, and must leave the processor to the rules.
    tokio::time::sleep(std::time::Duration::from_millis(250)).await;
    let rows: Vec<(i64, String, Option<String>, Option<String>)> =
        answered(async || client.query_as(sql, ()).await).await;
    let mut all = Vec::from_iter(rows.into_iter().map(|(at_ms, attributes, labels, data)| {
        let mut attributes: Labels = serde_json::from_str(&attributes).unwrap();
        let mut take = |name| attributes.remove(name).unwrap_or_default();
        Transition {
            at_ms,
            group: take("group"),
            rule: take("rule"),
            labels: serde_json::from_str(labels.as_deref().unwrap_or("{}")).unwrap(),
            state: take("state"),
            reason: take("reason"),
            data,
        }
    }));
    all.sort();
    all
}

pub(crate) async fn send(client: &Client, events: &[Value]) {
    let body = serde_json::to_vec(events).unwrap();
    let published = answered(async || client.send("/v1/native", body.clone()).await).await;
    assert_eq!(published.check().unwrap(), events.len() as u64);
}

/// A series of remote write with a point for each value, from `start_ms` on.
pub(crate) fn series(labels: &Labels, start_ms: i64, step_ms: i64, all: &[Option<f64>]) -> Vec<u8> {
    let labels = labels.iter().map(|(name, value)| pair(name, value));
    let points = all.iter().zip(0..).filter_map(|(value, step)| {
        let ms = (start_ms + step * step_ms).cast_unsigned();
        value.map(|value| message(2, &[fixed(1, value.to_bits()), uint(2, ms)]))
    });
    let parts = labels.map(|label| message(1, &[label])).chain(points);
    message(1, &Vec::from_iter(parts))
}

pub(crate) fn labels(pairs: &[(&str, &str)]) -> Labels {
    let own = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    pairs.iter().map(own).collect()
}

pub(crate) fn write(http: &str, series: &[Vec<u8>]) {
    let (url, body) = (format!("{http}/api/v1/write"), snappy(&series.concat()));
    let response = curl::post(&url, &[curl::PROTOBUF, "Content-Encoding: snappy"], &body);
    assert_eq!(response.status, 204, "{}", response.body);
}

pub(crate) struct Node {
    pub(crate) server: Server,
    pub(crate) client: Client,
    pub(crate) dir: TempDir,
}

impl Node {
    /// `settings` is the text of its settings file.
    pub(crate) async fn start(settings: &str) -> Self {
        Self::start_with(settings, &[]).await
    }

    pub(crate) async fn start_with(settings: &str, environment: &[(&str, &str)]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("settings.toml"), settings).unwrap();
        Self::start_in(dir, environment).await
    }

    pub(crate) async fn start_in(dir: TempDir, environment: &[(&str, &str)]) -> Self {
        let (data, settings) = (dir.path().join("data"), dir.path().join("settings.toml"));
        let flags = ["--config", settings.to_str().unwrap()];
        let server = Server::start_with(&data, &flags, environment).unwrap();
        Self {
            client: server.client().await,
            server,
            dir,
        }
    }

    pub(crate) fn get(&self, path: &str) -> Answer {
        curl::get(&format!("{}{path}", self.server.http))
    }

    pub(crate) fn post(&self, path: &str, body: &str) -> Answer {
        let url = format!("{}{path}", self.server.http);
        curl::post(&url, &["Content-Type: application/json"], body.as_bytes())
    }

    /// The number of events that the search of a link to the console finds.
    pub(crate) fn events_of(&self, link: &str) -> usize {
        let (_, search) = link.split_once("explore?").unwrap();
        let search = search.strip_suffix("&tenant=default").unwrap();
        let found = self.get(&format!("/v1/search?{search}&columns=id&format=ndjson"));
        assert_eq!(found.status, 200, "{}", found.body);
        found.body.lines().count()
    }

    /// Stores a file that has no mistake and causes no warning.
    pub(crate) async fn apply(&self, file: &str) {
        let response = self.client.alerts().apply(file).await.unwrap();
        assert_eq!(response.warnings, [""; 0]);
    }

    /// Starts or ends the alerts of [`leak`] for these tanks, all at the same time.
    pub(crate) async fn toggle(&self, tanks: &[&str]) {
        let event = |tank| {
            let id = fastrand::u64(..).to_string();
            json!({ "id": id, "event_type": "track", "event_name": "Valve", "resource_id": tank })
        };
        send(&self.client, &Vec::from_iter(tanks.iter().map(event))).await;
    }

    /// Waits until the status of a rule meets a condition.
    pub(crate) async fn rule(&self, name: &str, meets: impl Fn(&RuleStatus) -> bool) -> RuleStatus {
        let mut found = None;
        until(&format!("a status of {name}"), async || {
            let groups = self.client.alerts().list().await.unwrap().groups;
            let mut rules = groups.into_iter().flat_map(|group| group.rules);
            let rule = rules.find(|rule| rule.name == name).unwrap();
            if found.as_ref() != Some(&rule) {
                eprintln!("{rule:?}");
            }
            meets(found.insert(rule))
        })
        .await;
        found.unwrap()
    }

    pub(crate) async fn becomes(&self, name: &str, state: &str) -> RuleStatus {
        self.rule(name, |rule| rule.health == "ok" && rule.state == state)
            .await
    }

    /// Waits for this many transitions of a rule, and returns all of them.
    pub(crate) async fn history(&self, rule: &str, count: usize) -> Vec<Transition> {
        let mut all = Vec::new();
        until(&format!("{count} transitions of {rule}"), async || {
            all = transitions(&self.client).await;
            all.retain(|one| one.rule == rule);
            all.len() >= count
        })
        .await;
        all
    }
}

pub(crate) fn states(history: &[Transition]) -> Vec<&str> {
    history.iter().map(|one| one.state.as_str()).collect()
}
