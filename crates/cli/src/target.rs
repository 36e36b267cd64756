//! Connection flags that all client commands share.

use std::path::PathBuf;

use anyhow::Context as _;
use clap::Args;
use watershed_client::{Client, ClientBuilder};

use crate::out::Failure;

const HEADING: &str = "Connection";

// The node to connect to, and the tenant to act for.
#[derive(Args, Clone, Debug)]
pub(crate) struct Target {
    #[command(flatten)]
    pub(crate) node: NodeAddress,
    /// Tenant to act for. Not needed with a key for a single tenant.
    #[arg(long, env = "WATERSHED_TENANT", value_name = "NAME", help_heading = HEADING)]
    pub(crate) tenant: Option<String>,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct NodeAddress {
    /// gRPC address of a node; https:// uses TLS.
    #[arg(
        long,
        env = "WATERSHED_ENDPOINT",
        default_value = "http://127.0.0.1:4317",
        value_name = "URL",
        help_heading = HEADING
    )]
    pub(crate) endpoint: String,
    #[command(flatten)]
    pub(crate) access: Access,
}

// There is no flag for the key itself, because other users can read a command line.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct Access {
    /// File with the API key. Without it, the key is taken from WATERSHED_KEY.
    #[arg(long, env = "WATERSHED_KEY_FILE", value_name = "FILE", help_heading = HEADING)]
    pub(crate) key_file: Option<PathBuf>,
    /// PEM certificates to trust instead of those of the system.
    #[arg(long, env = "WATERSHED_CA_FILE", value_name = "FILE", help_heading = HEADING)]
    pub(crate) ca_file: Option<PathBuf>,
    /// PEM client certificate, for nodes that require one.
    #[arg(
        long,
        env = "WATERSHED_CLIENT_CERT_FILE",
        value_name = "FILE",
        requires = "client_key_file",
        help_heading = HEADING
    )]
    pub(crate) client_cert_file: Option<PathBuf>,
    /// PEM private key of the client certificate.
    #[arg(
        long,
        env = "WATERSHED_CLIENT_KEY_FILE",
        value_name = "FILE",
        requires = "client_cert_file",
        help_heading = HEADING
    )]
    pub(crate) client_key_file: Option<PathBuf>,
}

impl Access {
    /// Returns the API key from `--key-file` or `WATERSHED_KEY`.
    pub(crate) fn key(&self) -> Result<Option<String>, Failure> {
        let Some(path) = &self.key_file else {
            let key = std::env::var_os("WATERSHED_KEY").filter(|key| !key.is_empty());
            return Ok(key.map(|key| key.to_string_lossy().trim().to_owned()));
        };
        let key = std::fs::read_to_string(path)
            .with_context(|| format!("--key-file {}", path.display()))
            .map_err(Failure::Usage)?;
        Ok(Some(key.trim().to_owned()))
    }
}

impl NodeAddress {
    pub(crate) fn builder(&self) -> Result<ClientBuilder, Failure> {
        let access = &self.access;
        let mut builder = Client::builder(&self.endpoint);
        if let Some(key) = access.key()? {
            builder = builder.key(key);
        }
        if let Some(path) = &access.ca_file {
            builder = builder.ca_file(path);
        }
        if let (Some(cert), Some(key)) = (&access.client_cert_file, &access.client_key_file) {
            builder = builder.identity_files(cert, key);
        }
        Ok(builder)
    }
}

impl Target {
    pub(crate) async fn connect(&self) -> Result<Client, Failure> {
        Ok(self.builder()?.connect().await?)
    }

    pub(crate) fn builder(&self) -> Result<ClientBuilder, Failure> {
        let mut builder = self.node.builder()?;
        if let Some(tenant) = &self.tenant {
            builder = builder.tenant(tenant);
        }
        Ok(builder)
    }
}
