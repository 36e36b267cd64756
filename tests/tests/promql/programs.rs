//! promtool and vmalert read from a node, with a key as a bearer token or as a password.

use std::path::PathBuf;
use std::process::{Child, Command};

use serde_json::json;
use watershed_client::{Client, CreateKeyRequest};
use watershed_test_support::assert_contains;
use watershed_tests::server::Server;
use watershed_tests::{curl, needs, until};

const ADMIN_KEY: &str = "the-admin-key-of-a-test";

/// Killed when dropped.
pub(crate) struct Running(Child);

impl Running {
    pub(crate) fn start(command: &mut Command) -> Self {
        Self(command.spawn().unwrap())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

pub(crate) fn program(name: &str) -> PathBuf {
    needs::foreign(&format!("prometheus/usr/bin/{name}"))
}

/// A node that needs keys. Its tenant `acme` has two gauges from a minute ago, 3 and 9.
struct Node {
    server: Server,
    dir: tempfile::TempDir,
    key: String,
    time_s: i64,
}

impl Node {
    async fn start() -> Self {
        let (dir, admin) = (
            tempfile::tempdir().unwrap(),
            [("WATERSHED_ADMIN_KEY", ADMIN_KEY)],
        );
        let server = Server::start_with(&dir.path().join("data"), &[], &admin).unwrap();
        let admin = Client::builder(&server.grpc).key(ADMIN_KEY).connect().await;
        let request = CreateKeyRequest {
            scopes: vec!["ingest".into(), "query".into()],
            tenants: vec!["acme".into()],
            ..CreateKeyRequest::default()
        };
        let key = admin.unwrap().keys().create(request).await.unwrap().secret;
        let time_s = chrono::Utc::now().timestamp() - 60;
        let points = [("a", 3), ("b", 9)].map(|(tank, level)| {
            let attributes = json!([{ "key": "tank", "value": { "stringValue": tank } }]);
            json!({ "timeUnixNano": format!("{time_s}000000000"), "asInt": level, "attributes": attributes })
        });
        let metrics = json!([{ "name": "tank.level", "gauge": { "dataPoints": points } }]);
        let body = json!({ "resourceMetrics": [{ "scopeMetrics": [{ "metrics": metrics }] }] });
        let (url, header) = (
            format!("{}/v1/metrics", server.http),
            format!("x-api-key: {key}"),
        );
        let headers = ["Content-Type: application/json", &header];
        assert_eq!(
            curl::post(&url, &headers, body.to_string().as_bytes()).body,
            "{}"
        );
        Self {
            server,
            dir,
            key,
            time_s,
        }
    }

    /// The output of promtool, or its error. `URL` among the words is the node.
    fn promtool(&self, settings: &str, words: &str) -> Result<String, String> {
        std::fs::write(self.dir.path().join("http.yml"), settings).unwrap();
        let words = words.replace("URL", &format!("{}/prometheus", self.server.http));
        let mut command = Command::new(program("promtool"));
        command
            .args(words.split(' '))
            .arg("--http.config.file=http.yml");
        let output = command.current_dir(&self.dir).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        if output.status.success() {
            Ok(text)
        } else {
            Err(text)
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn promtool_reads_with_a_key() {
    let node = Node::start().await;
    let (key, at, next) = (&node.key, node.time_s, node.time_s + 10);
    let series = r#"{__name__="tank_level", tank="a"}
{__name__="tank_level", tank="b"}"#;
    let cases = [
        (
            format!("query instant URL tank_level>5 --time={at}"),
            format!(r#"tank_level{{tank="b"}} => 9 @[{at}]"#),
        ),
        (
            format!("query range URL sum(tank_level) --start={at} --end={next} --step=10s"),
            format!("{{}} =>\n12 @[{at}]\n12 @[{next}]"),
        ),
        ("query series URL --match=tank_level".into(), series.into()),
        ("query labels URL tank".into(), "a\nb".into()),
    ];
    for settings in [
        format!("authorization: {{credentials: '{key}'}}"),
        format!("basic_auth: {{username: anyone, password: '{key}'}}"),
    ] {
        for (words, expected) in &cases {
            assert_eq!(node.promtool(&settings, words).unwrap().trim(), expected);
        }
    }
    for settings in ["{}", "basic_auth: {username: anyone, password: wrong}"] {
        assert_contains(&node.promtool(settings, &cases[0].0).unwrap_err(), "401");
    }
    for check in ["check healthy --url=URL", "check ready --url=URL"] {
        assert_contains(&node.promtool("{}", check).unwrap(), "SUCCESS");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn vmalert_fires_and_records() {
    let node = Node::start().await;
    let rules = "groups: [{name: tanks, rules: [
        {record: 'all:tank_level:sum', expr: sum(tank_level)},
        {alert: Overflow, expr: tank_level > 5},
        {alert: Flood, expr: 'all:tank_level:sum == 12'}]}]";
    std::fs::write(node.dir.path().join("rules.yml"), rules).unwrap();
    let url = format!("{}/prometheus", node.server.http);
    let _vmalert = Running::start(
        Command::new(program("vmalert"))
            .current_dir(&node.dir)
            .args([
                "-rule=rules.yml",
                "-rule.evalDelay=0s",
                "-evaluationInterval=1s",
                "-notifier.blackhole",
                "-httpListenAddr=127.0.0.1:0",
                "-loggerLevel=WARN",
                &format!("-datasource.url={url}"),
                &format!("-datasource.bearerToken={}", node.key),
                &format!("-remoteWrite.url={url}"),
                "-remoteWrite.flushInterval=200ms",
                "-remoteWrite.basicAuth.username=anyone",
                &format!("-remoteWrite.basicAuth.password={}", node.key),
            ]),
    );
    let client = Client::builder(&node.server.grpc)
        .key(&node.key)
        .connect()
        .await;
    let client = client.unwrap();
    let mut alerts = Vec::new();
    until("both alerts fire", async || {
        let firing = client.promql("ALERTS{alertstate='firing'}").await;
        alerts = firing.unwrap().series;
        alerts.len() >= 2
    })
    .await;
    let alerts = alerts.iter().map(|alert| {
        let tank = alert.labels.get("tank").map(String::as_str);
        (alert.labels["alertname"].as_str(), tank)
    });
    let mut alerts = Vec::from_iter(alerts);
    alerts.sort_unstable();
    assert_eq!(alerts, [("Flood", None), ("Overflow", Some("b"))]);
}
