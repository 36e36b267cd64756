//! `--keep`: deletes the old backups of one cluster from a destination that may have others.

use std::collections::BTreeSet;

use prost::Message as _;
use watershed_schema::proto::{ControlState, RestoredBackup};

use crate::manifest::Manifest;
use crate::repository::Repository;

/// The result of [`prune`].
#[derive(Default)]
pub(crate) struct Pruned {
    pub(crate) deleted: usize,
    pub(crate) warnings: Vec<String>,
}

/// Deletes the backups that precede the newest `keep` complete ones of the cluster, and the files
/// that only they need. `current` counts as the newest, even if a clock was wrong.
pub(crate) async fn prune(
    repository: &mut Repository,
    keep: usize,
    current_id: &str,
    current: &Manifest,
) -> anyhow::Result<Pruned> {
    let ancestors = ControlState::decode(repository.read(&current.control).await?)?.restored_from;
    let mut ids = repository.backups().await?;
    ids.sort_by_key(|id| id == current_id);
    let (mut pruned, mut needed) = (Pruned::default(), BTreeSet::new());
    let (mut complete, mut foreign, mut unreadable) = (0, 0, Vec::new());
    for id in ids.iter().rev() {
        let Ok(manifest) = repository.manifest(id).await else {
            unreadable.push(format!("backups/{id}.json"));
            continue;
        };
        if !is_superseded(id, &manifest, current, &ancestors) {
            foreign += 1;
        } else if complete < keep {
            complete += usize::from(repository.check(&manifest).is_ok());
        } else {
            repository.delete_backup(id).await?;
            pruned.deleted += 1;
            continue;
        }
        needed.extend(manifest.files().cloned().chain([format!("{id}.json")]));
    }
    if foreign > 0 {
        pruned.warnings.push(format!(
            "--keep leaves {foreign} backups of other clusters or lakes; to give one up, delete its backups/ID.json"
        ));
    }
    if unreadable.is_empty() {
        repository.retain(&needed).await?;
    } else {
        pruned.warnings.push(format!(
            "--keep frees no space, because a damaged manifest may need any file; repair or delete {}",
            unreadable.join(", ")
        ));
    }
    Ok(pruned)
}

/// Whether `current` continues a backup. The backups that a cluster took after the one that was
/// restored have events that its successor lacks. So do those of a lake that was given up.
fn is_superseded(
    id: &str,
    backup: &Manifest,
    current: &Manifest,
    ancestors: &[RestoredBackup],
) -> bool {
    if backup.cluster_id == current.cluster_id {
        return backup.table_uuid.is_none() || backup.table_uuid == current.table_uuid;
    }
    ancestors.iter().any(|restored| {
        restored.cluster_id == backup.cluster_id && id <= restored.backup_id.as_str()
    })
}
