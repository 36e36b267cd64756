//! Third-party servers on free ports, and PyIceberg.

pub mod azurite;
mod catalog;
pub mod seaweed;

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use watershed_lake::storage::{Keys, S3};

pub use catalog::RestCatalog;
pub use seaweed::Seaweed;

use crate::needs::foreign;
use crate::process::{Process, START_MAX};

pub const BUCKET: &str = "lake";

/// S3 behind an address, with the keys of the tests and little patience.
pub fn s3_at(address: SocketAddr) -> S3 {
    S3 {
        endpoint: Some(format!("http://{address}")),
        region: Some("us-east-1".to_owned()),
        keys: Keys::of("test", "test"),
        request_timeout: Duration::from_secs(5),
        retry_timeout: Duration::from_secs(20),
        ..S3::default()
    }
}

/// A proxy before a catalog that checks SigV4 signatures with botocore.
pub struct SignatureProxy {
    pub address: SocketAddr,
    _process: Process,
}

impl SignatureProxy {
    /// `signer` has the service, the region, the key's id, its secret and the session token.
    pub fn start(catalog: SocketAddr, signer: [&str; 5]) -> Self {
        let mut command = Command::new(foreign("python/bin/python"));
        command.arg(script("signature_proxy.py"));
        command.arg(catalog.to_string()).args(signer);
        let mut process = Process::spawn(&mut command, None).expect("Python runs");
        let address = process.wait_for(|log| {
            let (line, _) = log.split_once("Running on http://")?.1.split_once('\n')?;
            line.trim().parse().ok()
        });
        Self {
            address: address.expect("the proxy"),
            _process: process,
        }
    }
}

/// The status of the response, if there is one.
fn get(address: SocketAddr, path: &str) -> Option<u16> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(START_MAX)).ok()?;
    write!(stream, "GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n").ok()?;
    let mut response = String::new();
    BufReader::new(stream).read_line(&mut response).ok()?;
    response.split(' ').nth(1)?.parse().ok()
}

/// Of the workspace, from whichever crate.
fn script(name: &str) -> PathBuf {
    let places = Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .map(|folder| folder.join("tests/foreign").join(name));
    places
        .into_iter()
        .find(|place| place.exists())
        .expect("a script of the workspace")
}

/// PyIceberg's view of the lake of a catalog with these properties.
pub fn pyiceberg(mut properties: Value, seaweed: Option<&Seaweed>) -> Value {
    let script = script("count_lake.py");
    if let Some(seaweed) = seaweed {
        properties["s3.endpoint"] = json!(seaweed.url());
        properties["s3.region"] = json!("us-east-1");
        properties["s3.access-key-id"] = json!("test");
        properties["s3.secret-access-key"] = json!("test");
    }
    let output = Command::new(foreign("python/bin/python"))
        .arg(script)
        .arg(properties.to_string())
        .output()
        .expect("python");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    serde_json::from_slice(&output.stdout).expect("JSON")
}
