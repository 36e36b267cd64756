//! Settings of access control and of TLS on the client ports.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::Context as _;
use tokio::sync::watch;
use watershed_access::{AUDIT_TENANT, AdminKey, AuthSettings, Marker, Rate};

use super::{Config, ConfigError, LakeConfig, range};

impl Config {
    /// The access settings, with the admin key loaded.
    pub(crate) fn access(&self) -> anyhow::Result<AuthSettings> {
        let limits = &self.limits;
        Ok(AuthSettings {
            mode: self.auth,
            sign_in: watch::Sender::new(self.oidc.sign_in()?.map(Arc::new)),
            admin_key: self.load_admin_key()?,
            key_rate: Rate {
                events: limits.key_events_per_second,
                bytes: limits.key_bytes_per_second.0 as u64,
            },
            public_key_rate: Rate {
                events: limits.public_key_events_per_second,
                bytes: limits.public_key_bytes_per_second.0 as u64,
            },
            burst: limits.burst.0,
            marker: Marker::of(&self.data_dir),
            exposed: [self.grpc_addr, self.http_addr]
                .into_iter()
                .chain(self.pg_address()?)
                .find(|address| !address.ip().to_canonical().is_loopback()),
        })
    }

    fn load_admin_key(&self) -> anyhow::Result<Option<AdminKey>> {
        let path = &self.admin_key_file;
        match (self.admin_key.reveal(), path.as_os_str().is_empty()) {
            ("", true) => Ok(None),
            (key, true) => AdminKey::new("admin_key", key).map(Some),
            ("", false) => {
                let name = format!("admin_key_file {}", path.display());
                let key = std::fs::read_to_string(path).with_context(|| name.clone())?;
                AdminKey::new(&name, &key).map(Some)
            }
            _ => anyhow::bail!("admin_key and admin_key_file are both set; use one of them"),
        }
    }

    /// The address for PostgreSQL's clients, unless that port is off.
    pub(crate) fn pg_address(&self) -> Result<Option<SocketAddr>, ConfigError> {
        match self.pg_addr.parse() {
            Ok(address) => Ok(Some(address)),
            Err(_) if self.pg_addr.is_empty() => Ok(None),
            Err(_) => range(
                "pg_addr",
                "must be an address such as 127.0.0.1:5432, or empty",
            ),
        }
    }

    /// Whether the client ports use TLS.
    #[must_use]
    pub fn has_tls(&self) -> bool {
        !self.tls_cert_file.as_os_str().is_empty()
    }

    pub(super) fn check_tls(&self) -> Result<(), ConfigError> {
        let has_key = !self.tls_key_file.as_os_str().is_empty();
        let has_client_ca = !self.tls_client_ca_file.as_os_str().is_empty();
        if self.has_tls() && !has_key {
            range("tls_key_file", "is required with tls_cert_file")
        } else if !self.has_tls() && (has_key || has_client_ca) {
            range(
                "tls_cert_file",
                "is required with tls_key_file and tls_client_ca_file",
            )
        } else {
            Ok(())
        }
    }

    /// The settings of the lake, with the retention of audit events.
    pub(crate) fn lake_with_audit(&self) -> LakeConfig {
        let mut lake = self.lake.clone();
        lake.tenant_retention
            .entry(AUDIT_TENANT.to_owned())
            .or_insert(self.audit_retention);
        lake
    }
}
