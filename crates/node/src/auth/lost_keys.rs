//! Keeps a cluster closed whose keys were lost with its control log.
//!
//! A file in the data folder records that there were keys. If the folder is lost too, the audit
//! events in the lake show it. The new control log then gets a revoked key, which closes all nodes
//! and is part of later backups.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use watershed_actors::Node;
use watershed_actors::seed::control_file;
use watershed_lake::Lake;
use watershed_schema::proto::key_change::Change;
use watershed_schema::proto::{AddKey, ApiKey, KeyChange, StoredKey};

use super::rights::{ALL, AUDIT_TENANT};
use super::{AuthSettings, now_ms};
use crate::Config;

/// The file that exists once the cluster has had a key.
#[derive(Clone)]
pub(crate) struct Marker(PathBuf);

impl Marker {
    pub(crate) fn of(data_dir: &Path) -> Self {
        Self(data_dir.join("has-api-keys"))
    }

    pub(crate) fn exists(&self) -> bool {
        self.0.exists()
    }

    pub(crate) fn write(&self) -> anyhow::Result<()> {
        if self.exists() {
            return Ok(());
        }
        crate::serve::write_durably(&self.0, "").with_context(|| self.0.display().to_string())
    }

    /// Writes the file if the lake has the audit event of a new key.
    pub(crate) async fn recover_from(&self, lake: &Lake) -> anyhow::Result<()> {
        if !self.exists() && Box::pin(lake.may_have_success(AUDIT_TENANT, "key.created")).await? {
            self.write()?;
        }
        Ok(())
    }
}

/// A key without a secret that takes the place of the lost ones.
pub(crate) fn placeholder() -> StoredKey {
    let now = now_ms();
    let record = ApiKey {
        id: "lostkeys0000".to_owned(),
        name: "earlier keys were lost".to_owned(),
        tenants: vec![ALL.to_owned()],
        created_at_ms: now,
        revoked_at_ms: now,
        ..ApiKey::default()
    };
    StoredKey {
        record: Some(record),
        ..StoredKey::default()
    }
}

fn adopts_without_control_log(config: &Config) -> bool {
    let file = control_file(&config.data_dir.join("shards"));
    config.adopt_lake && watershed_hot::inspect(&file) == Ok(None)
}

/// Refuses an adoption after which no client could use the node.
pub(super) fn check_adoption(config: &Config, settings: &AuthSettings) -> anyhow::Result<()> {
    let is_lost = settings.marker.exists() && adopts_without_control_log(config);
    let relies_on_stored_keys = settings.is_open(false) && !settings.is_open(true);
    anyhow::ensure!(
        !(is_lost && relies_on_stored_keys),
        "adopt_lake: this data had API keys, which were lost with control.db: start with an admin key \
         (admin_key_file or WATERSHED_ADMIN_KEY) and create new keys, or with auth = \"off\" to let every client read and delete all data"
    );
    Ok(())
}

/// Runs before the control log is opened.
pub(crate) async fn before_start(
    config: &Config,
    settings: &AuthSettings,
    lake: Option<&Lake>,
) -> anyhow::Result<()> {
    if let Some(lake) = lake.filter(|_| adopts_without_control_log(config)) {
        lake.prepare().await?;
        settings.marker.recover_from(lake).await?;
    }
    check_adoption(config, settings)
}

/// Runs after the node has read the control log, and before it serves requests.
pub(crate) async fn after_start(settings: &AuthSettings, node: &Node) -> anyhow::Result<()> {
    if !settings.marker.exists() || !node.cluster().keys.is_empty() {
        return Ok(());
    }
    tracing::warn!(
        "the API keys were lost with the control log, and requests still need a key: create new keys with the admin key"
    );
    let add = AddKey {
        key: Some(placeholder()),
        ..AddKey::default()
    };
    let change = KeyChange {
        at_ms: now_ms(),
        change: Some(Change::Add(add)),
    };
    let keys = node.key_log().change(change).await;
    anyhow::ensure!(
        !keys.context("control group")?.is_empty(),
        "the control group did not record that API keys were lost; upgrade all nodes"
    );
    Ok(())
}
