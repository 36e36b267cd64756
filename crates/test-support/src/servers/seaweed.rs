//! SeaweedFS: an S3 server that checks keys, and a REST catalog whose buckets admit only Iceberg's files.

use std::net::{SocketAddr, TcpListener};
use std::process::Command;

use serde_json::json;

use super::{BUCKET, Process, foreign, get};

/// The id and the secret of a user who may do everything.
pub const WRITER: (&str, &str) = ("writer", "the-secret-of-the-writer");
/// The same of a user who may only read.
pub const READER: (&str, &str) = ("reader", "the-secret-of-the-reader");

/// The ports to choose. Each one of gRPC also names a socket in `/tmp`.
const PORTS: [&str; 9] = [
    "s3.port",
    "s3.port.iceberg",
    "s3.port.grpc",
    "master.port",
    "master.port.grpc",
    "volume.port",
    "volume.port.grpc",
    "filer.port",
    "filer.port.grpc",
];

/// A server with the table bucket [`BUCKET`], the ordinary bucket `plain`, and `open`, which needs no key.
pub struct Seaweed {
    addresses: [SocketAddr; PORTS.len()],
    _process: Process,
    _dir: tempfile::TempDir,
}

impl Seaweed {
    pub fn start() -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        let user = |(id, secret), actions: &[&str]| {
            let credentials = [json!({ "accessKey": id, "secretKey": secret })];
            json!({ "name": id, "credentials": credentials, "actions": actions })
        };
        let anonymous =
            json!({ "name": "anonymous", "actions": ["Read:open", "List:open", "Write:open"] });
        let users = [
            user(WRITER, &["Admin"]),
            user(READER, &["Read", "List"]),
            anonymous,
        ];
        let config = json!({ "identities": users }).to_string();
        std::fs::write(dir.path().join("s3.json"), config).expect("a file");
        let addresses = PORTS
            .map(|_| TcpListener::bind(("127.0.0.1", 0)).expect("a free port"))
            .map(|listener| listener.local_addr().expect("an address"));
        let mut command = Command::new(foreign("seaweedfs/bin/weed"));
        command
            .args([
                "server",
                "-dir=.",
                "-ip=127.0.0.1",
                "-s3",
                "-s3.config=s3.json",
            ])
            .args(["-master.volumeSizeLimitMB=64", "-volume.max=100"])
            .args(["-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock"]);
        for (flag, address) in PORTS.iter().zip(addresses) {
            command.arg(format!("-{flag}={}", address.port()));
        }
        let mut process = Process::spawn(&mut command, dir.path());
        process.wait_for("SeaweedFS", |_| get(addresses[1], "GET", "/v1/config"));
        let server = Self {
            addresses,
            _process: process,
            _dir: dir,
        };
        server.put(
            "s3tables",
            "buckets",
            &json!({ "name": BUCKET }).to_string(),
        );
        server.put("s3", "plain", "");
        server.put("s3", "open", "");
        server
    }

    pub fn s3_address(&self) -> SocketAddr {
        self.addresses[0]
    }

    pub fn s3_url(&self) -> String {
        format!("http://{}", self.addresses[0])
    }

    pub fn catalog_url(&self) -> String {
        format!("http://{}", self.addresses[1])
    }

    fn put(&self, service: &str, path: &str, body: &str) {
        let output = Command::new("curl")
            .args([
                "--fail-with-body",
                "--noproxy",
                "*",
                "-X",
                "PUT",
                "--json",
                body,
            ])
            .args(["--aws-sigv4", &format!("aws:amz:us-east-1:{service}")])
            .args(["--user", &format!("{}:{}", WRITER.0, WRITER.1)])
            .arg(format!("{}/{path}", self.s3_url()))
            .output()
            .expect("curl");
        assert!(output.status.success(), "{output:?}");
    }
}

impl Drop for Seaweed {
    fn drop(&mut self) {
        for (flag, address) in PORTS.iter().zip(self.addresses) {
            if let Some(part) = flag.strip_suffix(".port.grpc") {
                let socket = format!("/tmp/seaweedfs-{part}-grpc-{}.sock", address.port());
                std::fs::remove_file(socket).ok();
            }
        }
    }
}
