//! Examines a data folder without changing it, for `serve` and for `doctor`.
//!
//! A folder records its own location. Found elsewhere, it gets a new id. If the original is gone, it
//! was moved and keeps its former ids, which entitle it to take the lake over; a copy does not.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use watershed_actors::recovery::inspect_shard;
use watershed_actors::seed::{control_file, shard_file};
use watershed_hot::inode;
use watershed_lake::integrity::{Claimant, Owner, local_path, sealed_json};
use watershed_schema::{Seq, ShardId};

use crate::durable::write_durably;
use crate::error::{StorageError, at, read_json};
use crate::identity::Identity;
use crate::lake_survey::{Expected, Layout, resolved};
use crate::recorded::{SHARDS_FILE, added, has_logs};
use crate::settings::Catalog;
use crate::settings::Settings;

pub(crate) const LOCK_FILE: &str = "lock";
/// Exists until a restore has finished.
pub const RESTORING_FILE: &str = "restoring";
const RECORD_FILE: &str = "folder.json";
const FORMER_IDS_MAX: usize = 16;
/// Free space below which not even the elections of a start can be written.
pub(crate) const START_BYTES_MIN: u64 = 256 << 10;

/// The content of `folder.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Record {
    id: String,
    former_ids: Vec<String>,
    path: String,
    inode: Option<u64>,
    /// Whether the last move kept the inode.
    is_renamed: bool,
    /// Whether the folder has not been compared with its lake since it was moved or copied.
    pub(crate) may_be_outdated: bool,
    /// The locations of the lake's catalog and files.
    lake: BTreeSet<String>,
    /// The UUID of the shared table, once it has been checked against the shards.
    pub(crate) table_uuid: Option<String>,
}

impl Record {
    fn read(folder: &Path) -> Result<Option<Self>, StorageError> {
        read_json(&folder.join(RECORD_FILE))
    }

    pub(crate) fn write(&self, folder: &Path) -> Result<(), StorageError> {
        if Self::read(folder)?.as_ref() == Some(self) {
            return Ok(());
        }
        let path = folder.join(RECORD_FILE);
        let text = sealed_json(self).map_err(at(&path))?;
        write_durably(&path, &text).map_err(at(&path))
    }

    /// Gives the record a new id if `folder` is not where it was written; returns whether it did.
    fn locate(&mut self, folder: &Path, lake: &BTreeSet<String>) -> Result<bool, StorageError> {
        // Device numbers change between boots.
        let (path, number) = (
            folder.display().to_string(),
            inode(folder).map(|(_, number)| number),
        );
        if self.path == path && self.inode == number {
            return Ok(false);
        }
        let before = PathBuf::from(&self.path);
        let original = Self::read(&before)
            .ok()
            .flatten()
            .filter(|original| original.id == self.id && inode(&before) != inode(folder));
        if let Some(original) = original {
            if let Some(lake) = original.lake.intersection(lake).next() {
                return Err(StorageError::Copy {
                    folder: folder.to_owned(),
                    original: before,
                    lake: lake.clone(),
                });
            }
            self.former_ids.clear();
        } else if !self.id.is_empty() {
            self.former_ids.insert(0, self.id.clone());
            self.former_ids.truncate(FORMER_IDS_MAX);
        }
        // The roots of different volumes have the same inode number.
        let device = |path: &Path| inode(path).map(|(device, _)| device);
        self.is_renamed =
            self.inode == number && folder.parent().and_then(device) == device(folder);
        self.may_be_outdated = !self.id.is_empty();
        (self.id, self.path, self.inode) = (uuid::Uuid::new_v4().to_string(), path, number);
        Ok(true)
    }
}

/// The findings about a data folder that a node may start in.
pub(crate) struct Survey {
    /// The record as it should be from now on.
    pub(crate) record: Record,
    pub(crate) is_new_location: bool,
    pub(crate) has_run: bool,
    pub(crate) claimant: Claimant,
    pub(crate) expected: Expected,
}

impl Survey {
    pub(crate) fn take(config: &Settings, layout: Option<&Layout>) -> anyhow::Result<Self> {
        let folder = resolved(&config.data_dir);
        anyhow::ensure!(
            !folder.join(RESTORING_FILE).exists(),
            StorageError::Restoring(folder)
        );
        if let Some(created) = read_json::<u16>(&folder.join(SHARDS_FILE))?
            .filter(|created| *created != config.shards && has_logs(&folder))
            && !added(&folder).contains(&config.shards)
        {
            anyhow::bail!(StorageError::Shards {
                folder,
                created,
                configured: config.shards
            });
        }
        let mut record = Record::read(&folder)?.unwrap_or_default();
        let lake = lake_locations(config, layout)?;
        let is_new_location = record.locate(&folder, &lake)?;
        let identity = Identity::read(&folder)?;
        let cluster_id = identity.map(|it| it.cluster_id).unwrap_or_default();

        let (logs, is_single) = (folder.join("shards"), config.is_single);
        let mut shards = (0..config.shards)
            .filter_map(|shard| {
                inspect_shard(&shard_file(&logs, ShardId(shard)))
                    .ok()
                    .flatten()
            })
            .peekable();
        let has_control = watershed_hot::inspect(&control_file(&logs)) != Ok(None);
        let has_run = has_control || shards.peek().is_some() || record.table_uuid.is_some();
        anyhow::ensure!(
            has_control || !has_run || config.adopt_lake && is_single,
            StorageError::ControlLost(control_file(&logs))
        );

        // Until something is archived, the settings may simply name another lake.
        let exists = !config.adopt_lake
            && (record.table_uuid.is_some() && record.lake == lake
                || shards.any(|shard| shard.archived > Seq::FIRST));
        record.table_uuid.take_if(|_| !exists);
        record.lake = lake;
        // A member of a cluster catches up from the other replicas.
        record.may_be_outdated &= exists && is_single && !record.lake.is_empty();
        let is_joining = !is_single && cluster_id.is_empty();
        let claimant = Claimant {
            owner: Owner {
                cluster_id,
                folder_id: if is_single {
                    record.id.clone()
                } else {
                    String::new()
                },
                data_dir: record.path.clone(),
                ..Owner::default()
            },
            former_folder_ids: record.former_ids.clone(),
            is_renamed: record.is_renamed,
        };
        let expected = Expected {
            exists,
            adopt: config.adopt_lake,
            table_uuid: record.table_uuid.clone(),
            claimant: (!config.adopt_lake && !is_joining).then(|| claimant.clone()),
        };
        Ok(Self {
            record,
            is_new_location,
            has_run,
            claimant,
            expected,
        })
    }
}

fn lake_locations(config: &Settings, layout: Option<&Layout>) -> anyhow::Result<BTreeSet<String>> {
    if let Catalog::Rest(rest) = config.lake.catalog.clone() {
        let parts = [Some(without_login(&rest.uri)), rest.prefix, rest.warehouse];
        return Ok(BTreeSet::from([parts
            .into_iter()
            .flatten()
            .collect::<Vec<_>>()
            .join(" ")]));
    }
    if let Catalog::Cluster(warehouse) = &config.lake.catalog {
        return Ok(BTreeSet::from([warehouse.clone()]));
    }
    let shown = |path: &Path| resolved(path).display().to_string();
    let locations = |layout: &Layout| {
        [
            shown(&layout.folder),
            local_path(&layout.warehouse).map_or_else(|| layout.warehouse.clone(), shown),
        ]
    };
    Ok(layout.into_iter().flat_map(locations).collect())
}

/// An address without user name and password.
pub(crate) fn without_login(uri: &str) -> String {
    let shown = |url: url::Url| {
        format!(
            "{}{}",
            url.origin().ascii_serialization(),
            url.path().trim_end_matches('/')
        )
    };
    url::Url::parse(uri).map(shown).unwrap_or_default()
}
