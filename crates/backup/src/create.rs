//! The client's side of a backup: stores what a node sends.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;

use anyhow::Context as _;
use watershed_client::Client;
use watershed_client::services::backup_service_client::BackupServiceClient;
use watershed_schema::proto::BackupRequest;
use watershed_storage::Settings;
use watershed_supervision::boxed;

use crate::manifest::{MANIFEST, MANIFEST_BYTES_MAX, Manifest, Summary, key_of};
use crate::repository::Repository;
use crate::retention;

/// Options of [`create`].
#[derive(Clone, Copy, Debug, Default)]
pub struct BackupOptions {
    /// Afterwards, deletes all but so many backups of the cluster.
    pub keep: Option<NonZeroUsize>,
    /// First reads the destination, so that damaged files are copied again.
    pub verify: bool,
}

/// The result of [`create`].
#[derive(Clone, Debug, serde::Serialize)]
pub struct Created {
    /// The new backup.
    #[serde(flatten)]
    pub backup: Summary,
    /// Files that no earlier backup had.
    pub files_copied: usize,
    /// Their bytes.
    pub bytes_copied: u64,
    /// Older backups that were deleted.
    pub backups_deleted: usize,
    /// Files of earlier backups that were read.
    pub files_verified: usize,
    /// Those of them that were damaged.
    pub files_damaged: usize,
    /// Those of them that were copied again.
    pub files_replaced: usize,
    /// Problems of other backups in the destination.
    pub warnings: Vec<String>,
}

/// Backs up the cluster of `client` to a folder or an `s3://` address.
/// `config` supplies the S3 settings and the umask.
///
/// # Errors
/// When the node or the destination fails. Files that were copied are reused by the next attempt.
#[boxed(?Send)]
pub async fn create(
    client: &Client,
    config: &Settings,
    destination: &str,
    options: BackupOptions,
) -> anyhow::Result<Created> {
    watershed_storage::apply_umask(config.umask);
    let mut repository = Repository::open(config, destination).await?;
    repository.check_writable()?;
    let files_verified = match options.verify {
        true => repository.verify().await?,
        false => 0,
    };
    let files_damaged = repository.damaged();
    let known_keys = repository
        .names()
        .filter_map(key_of)
        .flat_map(u128::to_be_bytes)
        .collect();
    let mut service = BackupServiceClient::new(client.transport());
    let response = service.backup(BackupRequest { known_keys }).await;
    if response
        .as_ref()
        .is_err_and(|status| status.code() == tonic::Code::Unimplemented)
    {
        anyhow::bail!("this node's version has no backups: use --endpoint with an upgraded node");
    }
    let mut chunks = response
        .map_err(watershed_client::Error::from)?
        .into_inner();
    let mut next = async || {
        let chunk = chunks
            .message()
            .await
            .map_err(watershed_client::Error::from)?;
        chunk.context("the node ended the backup early; run it again to continue")
    };
    let (mut copied, mut manifest) = (BTreeMap::new(), Vec::new());
    loop {
        let chunk = next().await?;
        if chunk.name != MANIFEST {
            copied.insert(
                chunk.name.clone(),
                repository.store(chunk, &mut next).await?,
            );
            continue;
        }
        manifest.extend_from_slice(&chunk.data);
        anyhow::ensure!(
            manifest.len() <= MANIFEST_BYTES_MAX,
            "the manifest exceeds {MANIFEST_BYTES_MAX} bytes"
        );
        if chunk.last {
            break;
        }
    }
    let manifest = Manifest::parse(&manifest)?;
    let backup = repository.commit(&manifest).await?;
    let mut pruned = match options.keep {
        Some(keep) => retention::prune(&mut repository, keep.get(), &backup.id, &manifest).await?,
        None => retention::Pruned::default(),
    };
    if options.verify {
        let summaries = repository.summaries().await?;
        pruned
            .warnings
            .extend(summaries.into_iter().filter_map(defect));
    }
    Ok(Created {
        backup,
        files_copied: copied.len(),
        bytes_copied: copied.values().sum(),
        backups_deleted: pruned.deleted,
        files_verified,
        files_damaged,
        files_replaced: files_damaged - repository.damaged(),
        warnings: pruned.warnings,
    })
}

fn defect(backup: Summary) -> Option<String> {
    let (id, files) = (backup.id, backup.files_missing);
    let lacks = || {
        format!("{files} of its files are missing or damaged, and the cluster no longer has them")
    };
    (files > 0).then(|| {
        format!(
            "backup {id} is damaged: {}",
            backup.damage.unwrap_or_else(lacks)
        )
    })
}

/// Lists the backups at a location, oldest first.
///
/// # Errors
/// When the location cannot be read.
#[boxed(?Send)]
pub async fn list(config: &Settings, location: &str) -> anyhow::Result<Vec<Summary>> {
    Repository::open(config, location).await?.summaries().await
}
