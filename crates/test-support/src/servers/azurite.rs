//! Azurite, Microsoft's emulator of Azure Storage, with one account and one container.

use std::net::SocketAddr;
use std::process::Command;

use super::{BUCKET, foreign, get};
use crate::needs;
use crate::process::{Port, Process};

/// The name of the account.
pub const ACCOUNT: &str = "tests";
/// Its key, which the server checks.
const KEY: &str = "dGhlIGtleSBvZiB0aGUgdGVzdHM=";

/// A server with the container [`BUCKET`].
pub struct Azurite {
    address: SocketAddr,
    _process: Process,
    _dir: tempfile::TempDir,
}

impl Azurite {
    pub fn start() -> Self {
        let (dir, port) = (tempfile::tempdir().expect("a folder"), Port::reserve());
        let address = port.address;
        let mut command = Command::new(foreign("azurite/node_modules/.bin/azurite-blob"));
        command
            .args(["--disableTelemetry", "--skipApiVersionCheck", "--silent"])
            .args(["--blobHost", "127.0.0.1", "--blobPort"])
            .arg(address.port().to_string())
            .env("AZURITE_ACCOUNTS", format!("{ACCOUNT}:{KEY}"))
            .current_dir(&dir);
        let mut process = Process::spawn(&mut command, None).expect("Azurite runs");
        process.wait_for(|_| get(address, "/")).expect("Azurite");
        let create = format!(
            "const azure = require('@azure/storage-blob');
             const key = new azure.StorageSharedKeyCredential('{ACCOUNT}', '{KEY}');
             new azure.ContainerClient('http://{address}/{ACCOUNT}/{BUCKET}', key).create();"
        );
        let mut node = needs::program("node");
        let created = node.args(["-e", &create]).current_dir(foreign("azurite"));
        let created = created.output().expect("Node runs");
        assert!(created.status.success(), "{created:?}");
        Self {
            address,
            _process: process,
            _dir: dir,
        }
    }

    /// The variables that lead a node to it.
    pub fn variables(&self) -> Vec<(String, String)> {
        let endpoint = format!("http://{}/{ACCOUNT}", self.address);
        [
            ("AZURE_STORAGE_ENDPOINT", endpoint.as_str()),
            ("AZURE_STORAGE_ACCOUNT_KEY", KEY),
            ("AZURE_ALLOW_HTTP", "true"),
        ]
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .into()
    }
}
