//! Numbered spans that are sent during a scenario, and the check that each acknowledged one is stored once.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::Path;
use std::process::Stdio;

use serde_json::json;

use crate::cluster::{Cluster, ROOT, target, until};

pub(crate) const ALL_ENGINES: &[&str] = &["pyiceberg", "duckdb", "clickhouse"];
const BUCKET_AS_JSON: &str = r#"{
    "endpoint": "{{.data.WATERSHED_LAKE_S3_ENDPOINT | base64decode}}",
    "region": "{{.data.WATERSHED_LAKE_S3_REGION | base64decode}}",
    "access_key_id": "{{.data.WATERSHED_LAKE_S3_ACCESS_KEY_ID | base64decode}}",
    "secret_access_key": "{{.data.WATERSHED_LAKE_S3_SECRET_ACCESS_KEY | base64decode}}" }"#;

pub(crate) struct Spans<'a> {
    cluster: &'a Cluster,
    pub(crate) namespace: &'static str,
    /// The readers of `/iceberg`; none without a bucket.
    pub(crate) engines: &'static [&'static str],
    /// The admin key from before the last disturbance, which must not change it.
    key: String,
    acknowledged: BTreeSet<String>,
    runs: u32,
}

impl<'a> Spans<'a> {
    pub(crate) fn new(cluster: &'a Cluster, engines: &'static [&'static str]) -> Self {
        Self {
            cluster,
            namespace: "watershed",
            engines,
            key: String::new(),
            acknowledged: BTreeSet::new(),
            runs: 0,
        }
    }

    /// Follows a section of the manual under load, and checks all spans so far.
    pub(crate) fn survive_section(&mut self, heading: &str) {
        let cluster = self.cluster;
        self.survive(|| drop(cluster.follow(heading)));
    }

    /// Sends from before a disturbance until after it, and checks all spans so far.
    pub(crate) fn survive(&mut self, disturb: impl FnOnce()) {
        self.runs += 1;
        self.key = self.admin_key();
        let mut load = (self.cluster.command())
            .arg(target().join("foreign/python/bin/python"))
            .arg(Path::new(ROOT).join("tests/kubernetes/load.py"))
            .args([&self.url(), &self.key, &self.runs.to_string()])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let (mut output, mut ids) = (BufReader::new(load.stdout.take().unwrap()), String::new());
        assert_ne!(
            output.read_line(&mut ids).unwrap(),
            0,
            "nothing was acknowledged"
        );
        // A full pipe would stop the load.
        let reader = std::thread::spawn(move || output.read_to_string(&mut ids).map(|_| ids));
        disturb();
        assert!(load.wait().unwrap().success(), "the load failed");
        let ids = reader.join().unwrap().unwrap();
        self.acknowledged
            .extend(ids.split_whitespace().map(str::to_owned));
        self.check();
    }

    fn check(&self) {
        self.check_sql();
        for (position, engine) in self.engines.iter().enumerate() {
            let read = || self.missing(engine, &self.read_lake(engine)?);
            // The newest spans reach the lake a little later; the first engine waits for them.
            if position == 0 {
                until(read);
            } else {
                read().unwrap();
            }
        }
        let (count, engines) = (self.acknowledged.len(), self.engines);
        self.cluster.note(&format!(
            "{count} spans are there once, in SQL and {engines:?}"
        ));
    }

    /// A query may fail while a service still lists a pod that is gone, but an answer must be complete.
    pub(crate) fn check_sql(&self) {
        let request = json!({ "sql": "SELECT span_id FROM events WHERE span_id IS NOT NULL", "format": "csv" });
        let csv = until(|| self.post("/v1/sql", &request.to_string()));
        let ids = Vec::from_iter(csv.lines().skip(1).map(str::to_owned));
        self.missing("SQL", &ids).unwrap();
    }

    pub(crate) fn post(&self, path: &str, body: &str) -> Result<String, String> {
        self.cluster.try_sh(&format!(
            "curl --silent --show-error --fail-with-body --connect-timeout 3 --json '{body}' \
             -H 'authorization: Bearer {}' -H 'x-scope-orgid: acme' {}{path}",
            self.key,
            self.url()
        ))
    }

    /// Returns an error if a span is missing; one that is there twice fails the test at once.
    fn missing(&self, reader: &str, stored: &[String]) -> Result<(), String> {
        let mut seen = BTreeSet::new();
        for id in stored {
            assert!(seen.insert(id), "{reader} has {id} twice");
        }
        assert!(!self.acknowledged.is_empty(), "nothing was sent");
        let missing = Vec::from_iter(self.acknowledged.iter().filter(|id| !seen.contains(id)));
        match missing.first() {
            None => Ok(()),
            Some(id) => Err(format!(
                "{reader} lacks {} spans, such as {id}",
                missing.len()
            )),
        }
    }

    fn read_lake(&self, engine: &str) -> Result<Vec<String>, String> {
        let bucket = self.secret("watershed-bucket", BUCKET_AS_JSON);
        let output = self.cluster.try_sh(&format!(
            "'{}/foreign/readers/bin/python' '{ROOT}/tests/foreign/read_rest.py' {engine} {}/iceberg {} '{bucket}'",
            target().display(),
            self.url(),
            self.key
        ))?;
        // Audit events have no span id.
        let ids: Vec<Option<String>> = serde_json::from_str(&output).unwrap();
        Ok(ids.into_iter().flatten().collect())
    }

    fn url(&self) -> String {
        format!("http://watershed.{}.svc:4318", self.namespace)
    }

    /// The admin key that the pods have, whatever its secret is named.
    fn admin_key(&self) -> String {
        let name = self.cluster.sh(&format!(
            "kubectl -n {} get statefulset watershed -o 'jsonpath={{..volumes[?(@.name==\"admin-key\")].secret.secretName}}'",
            self.namespace
        ));
        self.secret(&name, "{{.data.key | base64decode}}")
    }

    fn secret(&self, name: &str, template: &str) -> String {
        self.cluster.sh(&format!(
            "kubectl -n {} get secret {name} -o 'go-template={template}'",
            self.namespace
        ))
    }
}
