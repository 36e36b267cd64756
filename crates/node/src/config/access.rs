//! Settings of access control and of TLS on the client ports.

use serde::{Deserialize, Serialize};
use watershed_actors::Maintenance;

use super::{Config, ConfigError, range};
use crate::auth::AUDIT_TENANT;

/// Whether requests need an API key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AuthMode {
    /// Once the first key or an admin key exists.
    Auto,
    /// Always.
    On,
    /// Never; keys are ignored.
    Off,
}

impl Config {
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

    /// Lake maintenance, with the separate retention of audit events.
    pub(crate) fn maintenance(&self) -> Result<Maintenance, ConfigError> {
        let mut lake = self.lake.clone();
        lake.tenant_retention
            .entry(AUDIT_TENANT.to_owned())
            .or_insert(self.audit_retention);
        lake.maintenance()
    }
}
