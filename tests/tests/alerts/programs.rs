//! The programs that receive notifications, and those of Prometheus.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::Value;
use tempfile::TempDir;
use watershed_tests::authority::Authority;
use watershed_tests::ports::free_port;
use watershed_tests::{needs, until};

pub(crate) fn program(path: &str) -> Command {
    Command::new(needs::foreign(path))
}

/// Killed when dropped.
struct Running(Child, TempDir);

impl Drop for Running {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// Webhooks and mail servers: `tests/foreign/receive_alerts.py`.
pub(crate) struct Receiver {
    host: String,
    ports: Value,
    received: Arc<Mutex<Vec<Value>>>,
    running: Running,
}

impl Receiver {
    pub(crate) fn start() -> Self {
        Self::start_at("127.0.0.1")
    }

    pub(crate) fn start_at(host: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        Authority::default().sign(host, dir.path());
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/foreign/receive_alerts.py");
        let mut python = program("python/bin/python");
        python.args([script, host]).arg(dir.path());
        let mut running = Running(python.stdout(Stdio::piped()).spawn().unwrap(), dir);
        let lines = BufReader::new(running.0.stdout.take().unwrap()).lines();
        let mut lines = lines.map_while(|line| serde_json::from_str::<Value>(&line.ok()?).ok());
        let (ports, received) = (lines.next().unwrap(), Arc::new(Mutex::new(Vec::new())));
        let all = Arc::clone(&received);
        std::thread::spawn(move || lines.for_each(|line| all.lock().push(line)));
        Self {
            host: host.to_owned(),
            ports,
            received,
            running,
        }
    }

    /// The address of `http`, or of the mail server `plain`, `starttls` or `tls`.
    pub(crate) fn address(&self, name: &str) -> String {
        format!("{}:{}", self.host, self.ports[name])
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("http://{}/{path}", self.address("http"))
    }

    /// The file of the authority that has signed its certificate.
    pub(crate) fn authority(&self) -> String {
        self.running.1.path().join("ca.pem").display().to_string()
    }

    /// Everything that has arrived for a webhook, for `mail` or for `login`.
    pub(crate) fn received(&self, to: &str) -> Vec<Value> {
        let all = self.received.lock();
        all.iter().filter(|one| one["to"] == to).cloned().collect()
    }

    /// Waits for the request with this index.
    pub(crate) async fn nth(&self, to: &str, index: usize) -> Value {
        let what = format!("request {index} to {to}");
        until(&what, async || self.received(to).len() > index).await;
        self.received(to).remove(index)
    }

    /// Waits for a body whose alerts are these, as [`tanks`] writes them.
    pub(crate) async fn body_with(&self, to: &str, expected: &str) -> Value {
        let mut index = 0;
        loop {
            let body = self.nth(to, index).await["body"].take();
            if tanks(&body) == expected {
                return body;
            }
            index += 1;
        }
    }
}

/// The alerts in the body of a webhook, such as `a firing, b resolved`.
pub(crate) fn tanks(body: &Value) -> String {
    let alerts = body["alerts"].as_array().unwrap().iter();
    let mut alerts = Vec::from_iter(alerts.map(|alert| {
        let parts = [&alert["labels"]["resource_id"], &alert["status"]];
        parts.map(|part| part.as_str().unwrap()).join(" ")
    }));
    alerts.sort();
    alerts.join(", ")
}

/// Prometheus or Alertmanager.
pub(crate) struct Daemon {
    pub(crate) url: String,
    _running: Running,
}

impl Daemon {
    /// Sends each group of alerts to a webhook.
    pub(crate) fn alertmanager(webhook: &str) -> Self {
        let settings = format!(
            "route: {{receiver: hook, group_by: [alertname, watershed_tenant], group_wait: 0s, group_interval: 1s}}\n\
             receivers: [{{name: hook, webhook_configs: [{{url: '{webhook}'}}]}}]"
        );
        let mut command = program("prometheus-alertmanager/usr/bin/prometheus-alertmanager");
        command.args(["--storage.path=data", "--cluster.listen-address="]);
        Self::start(&mut command, &[("settings.yml", &settings)])
    }

    pub(crate) fn prometheus(rules: &str) -> Self {
        let files = [
            ("settings.yml", "rule_files: [rules.yml]"),
            ("rules.yml", rules),
        ];
        let mut command = program("prometheus/usr/bin/prometheus");
        Self::start(command.arg("--storage.tsdb.path=data"), &files)
    }

    fn start(command: &mut Command, files: &[(&str, &str)]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in files {
            std::fs::write(dir.path().join(name), text).unwrap();
        }
        let address = format!("127.0.0.1:{}", free_port());
        command
            .args(["--config.file=settings.yml", "--log.level=warn"])
            .arg(format!("--web.listen-address={address}"));
        Self {
            url: format!("http://{address}"),
            _running: Running(command.current_dir(&dir).spawn().unwrap(), dir),
        }
    }

    /// Waits until the JSON at a path meets a condition.
    pub(crate) async fn json(&self, path: &str, meets: impl Fn(&Value) -> bool) -> Value {
        let (url, mut found) = (format!("{}{path}", self.url), None);
        let client = reqwest::Client::new();
        until(&url, async || {
            let read = async || client.get(&url).send().await.ok()?.json().await.ok();
            found = read().await.filter(&meets);
            found.is_some()
        })
        .await;
        found.unwrap()
    }
}

/// Replaces each value with the name of its type, and each list with the forms of its elements.
pub(crate) fn form(value: &Value) -> Value {
    match value {
        Value::Object(members) => members
            .iter()
            .map(|(name, one)| (name, form(one)))
            .collect(),
        Value::Array(all) => all.iter().map(form).collect(),
        Value::String(_) => "text".into(),
        Value::Number(_) => "number".into(),
        Value::Bool(_) => "truth".into(),
        Value::Null => Value::Null,
    }
}
