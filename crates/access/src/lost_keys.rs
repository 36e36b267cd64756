//! Keeps a cluster closed whose keys were lost with its control log.
//!
//! A file in the data folder records that there were keys. If the folder is lost too, the audit
//! events in the lake show it. The new control log then gets a revoked key, which closes all nodes
//! and is part of later backups.

use anyhow::Context as _;
use watershed_actors::Node;
use watershed_actors::seed::control_file;
use watershed_lake::Lake;
use watershed_schema::proto::key_change::Change;
use watershed_schema::proto::{AddKey, ApiKey, KeyChange, StoredKey};
use watershed_storage::Settings;
use watershed_supervision::boxed;

use crate::now_ms;
use crate::rights::ALL;
use crate::settings::AuthSettings;

/// A key without a secret that takes the place of the lost ones.
pub fn placeholder() -> StoredKey {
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

fn adopts_without_control_log(config: &Settings) -> bool {
    let file = control_file(&config.data_dir.join("shards"));
    config.adopt_lake && watershed_hot::inspect(&file) == Ok(None)
}

/// Refuses an adoption after which no client could use the node.
pub fn check_adoption(config: &Settings, settings: &AuthSettings) -> anyhow::Result<()> {
    let is_lost = settings.marker.exists() && adopts_without_control_log(config);
    let relies_on_stored_keys = settings.is_open(false) && !settings.is_open(true);
    anyhow::ensure!(
        !(is_lost && relies_on_stored_keys),
        "adopt_lake: this data had API keys, which may be lost with control.db: start with an admin key \
         (admin_key_file or WATERSHED_ADMIN_KEY) and check `watershed keys list`, or with auth = \"off\" to let every client read and delete all data"
    );
    Ok(())
}

/// Runs before the control log is opened.
#[boxed]
pub async fn before_start(
    config: &Settings,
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
#[boxed]
pub async fn after_start(settings: &AuthSettings, node: &Node) -> anyhow::Result<()> {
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
