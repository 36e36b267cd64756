//! A slow and failing S3 server for the lake, and the settings of nodes and readers that use it.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

use anyhow::Context as _;
use serde_json::{Value, json};

const SCRIPT: &str = include_str!("bucket.py");
const REGION: &str = "us-east-1";
/// The server accepts any key.
const KEY: &str = "test";

/// The server's process; killed when dropped.
#[derive(Debug)]
pub(crate) struct Bucket {
    child: Child,
    output: BufReader<ChildStdout>,
    url: String,
}

impl Bucket {
    /// Returns when the server listens. `python` must have moto.
    pub(crate) fn start(python: &Path, address: Ipv4Addr, seed: u64) -> anyhow::Result<Self> {
        let mut child = Command::new(python)
            .args(["-c", SCRIPT, &address.to_string(), &seed.to_string()])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .with_context(|| python.display().to_string())?;
        let output = BufReader::new(child.stdout.take().context("the output is piped")?);
        let mut bucket = Self {
            child,
            output,
            url: String::new(),
        };
        bucket.url = bucket.read_line()?;
        Ok(bucket)
    }

    /// Variables without their prefix. The intervals let compaction and expiry run during the load.
    pub(crate) fn node_settings(&self) -> Vec<(&'static str, String)> {
        let settings = [
            ("LAKE_WAREHOUSE", "s3://lake/chaos"),
            ("LAKE_S3_ENDPOINT", self.url.as_str()),
            ("LAKE_S3_REGION", REGION),
            ("LAKE_S3_ACCESS_KEY_ID", KEY),
            ("LAKE_S3_SECRET_ACCESS_KEY", KEY),
            ("LAKE_S3_REQUEST_TIMEOUT", "4s"),
            ("LAKE_COMPACTION_INTERVAL", "5s"),
            ("LAKE_SNAPSHOT_RETENTION", "60s"),
            ("LAKE_EXPIRY_INTERVAL", "20s"),
        ];
        settings
            .map(|(name, value)| (name, value.to_owned()))
            .into()
    }

    /// Properties of PyIceberg's catalog.
    pub(crate) fn reader_properties(&self) -> Value {
        json!({
            "s3.endpoint": self.url, "s3.region": REGION,
            "s3.access-key-id": KEY, "s3.secret-access-key": KEY,
        })
    }

    /// Ends the failures; returns the counts of requests, faults and written files until now.
    pub(crate) fn heal(&mut self) -> anyhow::Result<BTreeMap<String, u64>> {
        writeln!(self.child.stdin.as_mut().context("the input is piped")?)?;
        serde_json::from_str(&self.read_line()?).context("the bucket's counts")
    }

    fn read_line(&mut self) -> anyhow::Result<String> {
        let mut line = String::new();
        let length = self.output.read_line(&mut line)?;
        anyhow::ensure!(length > 0, "the S3 server has exited");
        Ok(line.trim().to_owned())
    }
}

impl Drop for Bucket {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}
