//! The owner of a lake: the one cluster, or the one data folder of a single node, that may write to it.
//!
//! The owner is stored in a file in the shared table's location and not in the catalog, because a
//! catalog file is copied with a data folder while the bucket that it points to is not.
//!
//! S3 Tables overwrites no file. There each new owner adds a numbered file, and none has a lease.

use object_store::ObjectStoreExt as _;
use serde::{Deserialize, Serialize};
use watershed_supervision::boxed;

use crate::format::s3_tables::is_in_s3_tables;
use crate::format::seal::{check_json, sealed_json};
use crate::format::side_files::owner_path;
use crate::storage::bucket_time;
use crate::table::{EPOCH, epoch_of};
use crate::{Damage, Lake, LakeError, Pinned};

/// Three of the archiver's checks.
const LEASE_S: i64 = 180;

/// The content of the owner file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    /// The cluster's id.
    pub cluster_id: String,
    /// The id of a single node's data folder; empty if any member of the cluster may write.
    pub folder_id: String,
    /// The data folder of the node that wrote this file, for messages.
    pub data_dir: String,
    /// While a single node runs: the end of its lease, in seconds since the epoch. It tells a copy on
    /// another machine from a folder that was moved there.
    #[serde(default)]
    pub running_until_s: i64,
}

impl Owner {
    /// Decodes the content of the owner file at `path`.
    ///
    /// # Errors
    /// When it is damaged.
    pub fn parse(path: &str, content: &[u8]) -> Result<Self, Damage> {
        let damage = |reason: String| Damage {
            file: path.to_owned(),
            reason,
            remedy: "delete it, and the next node that uses the lake becomes its owner",
        };
        check_json(content).map_err(|reason| damage(reason.to_owned()))?;
        serde_json::from_slice(content).map_err(|error| damage(error.to_string()))
    }

    /// This owner with a new lease, if it is a single node.
    #[must_use]
    pub fn running(&self) -> Self {
        let running_until_s = if self.folder_id.is_empty() {
            0
        } else {
            now_s() + LEASE_S
        };
        Self {
            running_until_s,
            ..self.clone()
        }
    }

    fn lease_left_s(&self) -> i64 {
        self.running_until_s.saturating_sub(now_s())
    }

    /// Whether this owner's node should renew its lease: at every second check, because writes cost money.
    #[must_use]
    pub fn is_renewal_due(&self) -> bool {
        // A much longer lease is from a clock that was ahead.
        !(LEASE_S / 2..LEASE_S * 2).contains(&self.lease_left_s())
    }

    fn lease_text(&self) -> String {
        match self.lease_left_s() {
            left @ 1.. => format!(
                ", which is running or was killed; its lease ends in {left} s or when it is stopped"
            ),
            _ => String::new(),
        }
    }
}

/// By the bucket's clock, which all machines that want its lake share.
fn now_s() -> i64 {
    bucket_time().unwrap_or_else(chrono::Utc::now).timestamp()
}

/// A node that wants to write to a lake.
#[derive(Clone, Debug, Default)]
pub struct Claimant {
    /// The node as an owner.
    pub owner: Owner,
    /// The ids that its data folder had before it was moved.
    pub former_folder_ids: Vec<String>,
    /// Whether the folder was only renamed, so that no original can be running elsewhere.
    pub is_renamed: bool,
}

/// The lake has another owner.
#[derive(Clone, Debug, thiserror::Error)]
#[error(
    "the lake belongs to another owner (cluster {}, data folder {}{}): give this node its own lake \
     (lake.dir, lake.warehouse), or, if that owner is permanently gone, run `watershed restore --from-lake` \
     with an empty data folder, or start once with the setting adopt_lake=true, as must an owner that has lost its folder.json",
    .0.cluster_id, .0.data_dir, .0.lease_text()
)]
pub struct OtherOwner(pub Owner);

impl Claimant {
    /// Returns whether the owner file must be written before this node uses the lake.
    ///
    /// # Errors
    /// When this node must not use the lake.
    pub fn must_claim(&self, stored: Option<&Owner>) -> Result<bool, OtherOwner> {
        let Some(stored) = stored else {
            return Ok(true);
        };
        if stored.cluster_id == self.owner.cluster_id {
            if self.owner.folder_id.is_empty() || stored.folder_id == self.owner.folder_id {
                return Ok(false);
            }
            let is_moved = self.former_folder_ids.contains(&stored.folder_id)
                && (self.is_renamed && self.former_folder_ids[0] == stored.folder_id
                    || stored.lease_left_s() <= 0);
            if stored.folder_id.is_empty() || is_moved {
                return Ok(true);
            }
        }
        Err(OtherOwner(stored.clone()))
    }
}

impl Pinned {
    /// Reads the owner file of the shared table.
    ///
    /// # Errors
    /// When the storage fails or the file is damaged.
    #[boxed]
    pub async fn lake_owner(&self) -> Result<Option<Owner>, LakeError> {
        Ok(self.owner_and_next_path().await?.0)
    }

    async fn owner_and_next_path(&self) -> Result<(Option<Owner>, String), LakeError> {
        let first = owner_path(self.table.metadata());
        if !is_in_s3_tables(&first) {
            return Ok((self.read_owner(&first).await?, first));
        }
        let (mut newest, mut path, mut number) = (None, first.clone(), 0);
        while let Some(owner) = self.read_owner(&path).await? {
            number += 1;
            (newest, path) = (Some(owner), format!("{first}.{number}"));
        }
        Ok((newest, path))
    }

    async fn read_owner(&self, path: &str) -> Result<Option<Owner>, LakeError> {
        let place = self.place(path)?;
        let read = async { place.store.get(&place.key).await?.bytes().await };
        match read.await {
            Ok(bytes) => Ok(Some(Owner::parse(path, &bytes)?)),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(crate::storage::failed(path, error).into()),
        }
    }

    /// Writes the owner file of the shared table.
    ///
    /// # Errors
    /// When the storage fails.
    #[boxed]
    pub async fn claim(&self, owner: &Owner) -> Result<(), LakeError> {
        let (mut owner, mut path) = (owner.clone(), owner_path(self.table.metadata()));
        if is_in_s3_tables(&path) {
            let (stored, next) = Box::pin(self.owner_and_next_path()).await?;
            (owner.running_until_s, path) = (0, next);
            if stored.as_ref() == Some(&owner) {
                return Ok(());
            }
        }
        let file = self.table.file_io().new_output(path)?;
        Ok(file.write(sealed_json(&owner)?.into()).await?)
    }
}

impl Lake {
    /// Reads the owner without creating or changing anything.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn owner(&self) -> Result<Option<Owner>, LakeError> {
        match super::peek(self.shared.catalog.clone(), &self.shared.files).await? {
            Some(shared) => shared.lake_owner().await,
            None => Ok(None),
        }
    }

    /// Replaces the owner. Epochs start again, because they are terms of the owner's control group.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn take_over(&self, owner: &Owner) -> Result<(), LakeError> {
        self.pin().await?.claim(owner).await?;
        for table in self.tables().await? {
            let loaded = table.load().await?;
            if epoch_of(&loaded)?.0 > 0 {
                table.set(loaded, &[(EPOCH, "0")]).await?;
            }
        }
        Ok(())
    }
}
