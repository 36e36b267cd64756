//! SeaweedFS: the S3 server of all tests. It checks keys, and has a REST catalog.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;

use serde_json::json;
use watershed_lake::storage::S3;

use super::{BUCKET, foreign, get, s3_at};
use crate::needs;
use crate::process::{Port, Process};

/// The id and the secret of a user who may do everything.
pub const WRITER: (&str, &str) = ("writer", "the-secret-of-the-writer");
/// The same of a user who may only read.
pub const READER: (&str, &str) = ("reader", "the-secret-of-the-reader");
/// The ids of further users who may do everything, with the secret `test`, for catalogs to vend.
const VENDED: [&str; 5] = ["1", "2", "vended", "table", "metadata"];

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

/// A server with the bucket [`BUCKET`]. The key `test` with the secret `test` may do everything
/// too, and a bucket named `open` needs no key.
#[derive(Debug)]
pub struct Seaweed {
    /// The S3 endpoint.
    pub address: SocketAddr,
    _process: Process,
    ports: [Port; PORTS.len()],
    _dir: tempfile::TempDir,
}

impl Seaweed {
    pub fn start() -> Self {
        Self::with_warehouse(&format!("s3://{BUCKET}/rest"))
    }

    /// Its catalog puts new tables below `warehouse`, or into their table bucket if that is empty.
    pub fn with_warehouse(warehouse: &str) -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        let user = |(id, secret), actions: &[&str]| {
            let credentials = [json!({ "accessKey": id, "secretKey": secret })];
            json!({ "name": id, "credentials": credentials, "actions": actions })
        };
        let mut users = vec![
            user(WRITER, &["Admin"]),
            user(("test", "test"), &["Admin"]),
            user(READER, &["Read", "List"]),
            json!({ "name": "anonymous", "actions": ["Read:open", "List:open", "Write:open"] }),
        ];
        users.extend(VENDED.map(|id| user((id, "test"), &["Admin"])));
        let config = json!({ "identities": users }).to_string();
        std::fs::write(dir.path().join("s3.json"), config).expect("a file");
        // A killed server of another user may have left a socket that this one cannot replace.
        let ports = PORTS.map(|flag| {
            let is_free = |port: &Port| socket(flag, port).is_none_or(|path| !path.exists());
            let mut ports = std::iter::repeat_with(Port::reserve);
            ports.find(is_free).expect("a port")
        });
        let mut command = Command::new(foreign("seaweedfs/bin/weed"));
        command
            .args(["-logdir=.", "server", "-dir=."])
            .args(["-ip=127.0.0.1", "-master.peers=none"])
            .args(["-master.volumeSizeLimitMB=1024", "-volume.max=100"])
            .args(["-s3", "-s3.config=s3.json"])
            .args(["-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock"])
            .env_clear()
            .env("ICEBERG_WAREHOUSE", warehouse)
            .current_dir(&dir);
        for (flag, port) in PORTS.iter().zip(&ports) {
            command.arg(format!("-{flag}={}", port.address.port()));
        }
        let mut process = Process::spawn(&mut command, None).expect("SeaweedFS runs");
        let [s3, catalog, master] = [0, 1, 3].map(|place| ports[place].address);
        process
            .wait_for(|_| get(catalog, "/v1/config").and(get(s3, "/status")))
            .expect("SeaweedFS");
        // Version 4.18 takes one write and holds the next until 15 s after its start (seaweedfs#8777).
        let assigns = || get(master, &format!("/dir/assign?collection={BUCKET}")) == Some(200);
        process
            .wait_for(|_| (assigns() && assigns()).then_some(()))
            .expect("SeaweedFS takes writes");
        let server = Self {
            address: s3,
            _process: process,
            ports,
            _dir: dir,
        };
        server.create_bucket(BUCKET);
        server
    }

    pub fn s3(&self) -> S3 {
        s3_at(self.address)
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// The catalog, whose prefixes are the names of table buckets.
    pub fn catalog_address(&self) -> SocketAddr {
        self.ports[1].address
    }

    pub fn create_bucket(&self, name: &str) {
        self.request("s3", name, &["-X", "PUT"]);
    }

    /// A table bucket admits only Iceberg's files.
    pub fn create_table_bucket(&self, name: &str) {
        let body = json!({ "name": name }).to_string();
        self.request("s3tables", "buckets", &["-X", "PUT", "--json", &body]);
    }

    /// Whether [`BUCKET`] has an unfinished multipart upload.
    pub fn has_uploads(&self) -> bool {
        self.request("s3", &format!("{BUCKET}?uploads="), &[])
            .contains("<UploadId>")
    }

    fn request(&self, service: &str, path: &str, flags: &[&str]) -> String {
        let output = needs::program("curl")
            .args(["--fail-with-body", "--noproxy", "*"])
            .args(["--aws-sigv4", &format!("aws:amz:us-east-1:{service}")])
            .args(["--user", &format!("{}:{}", WRITER.0, WRITER.1)])
            .args(flags)
            .arg(format!("{}/{path}", self.url()))
            .output()
            .expect("curl");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }
}

fn socket(flag: &str, port: &Port) -> Option<PathBuf> {
    let part = flag.strip_suffix(".port.grpc")?;
    Some(format!("/tmp/seaweedfs-{part}-grpc-{}.sock", port.address.port()).into())
}

impl Drop for Seaweed {
    fn drop(&mut self) {
        let ports = PORTS.iter().zip(&self.ports);
        for path in ports.filter_map(|(flag, port)| socket(flag, port)) {
            std::fs::remove_file(path).ok();
        }
    }
}
