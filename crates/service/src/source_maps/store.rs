//! The files of source maps, and the changes of an index.
//!
//! A change only writes new files. The control group's leader deletes those that no index has named
//! in two rounds in a row, so an upload, a reader and a backup each have one round to finish.

use std::collections::BTreeSet;
use std::convert::Infallible;

use bytes::Bytes;
use watershed_access::{Caller, Refusal};
use watershed_actors::{ObjectError, ObjectKey};
use watershed_lake::{LakeError, Pinned};
use watershed_schema::TenantId;
use watershed_schema::proto::Object;
use watershed_sourcemaps::{FOLDER, Index, KIND, NAME, Pointer};
use watershed_supervision::boxed;

use crate::Service;
use crate::failure::Failures;
use crate::objects::{refusal, to_json};

/// Builds upload their bundles at the same time.
const ATTEMPTS: u32 = 20;

pub(super) fn failed(caller: &Caller, error: &LakeError) -> Refusal {
    disclosed(Failures::of(caller), error)
}

fn disclosed(failures: Failures, error: &LakeError) -> Refusal {
    tracing::warn!(%error, "cannot read or write source maps");
    Refusal::Unavailable(failures.disclose("the store of source maps failed", error.to_string()))
}

/// Returns the name of the new file.
pub(super) async fn write(table: &Pinned, content: Bytes) -> Result<String, LakeError> {
    let name = uuid::Uuid::new_v4().to_string();
    table
        .write_side_file(&format!("{FOLDER}/{name}"), content)
        .await
        .map(|()| name)
}

pub(super) async fn read(table: &Pinned, name: &str) -> Result<Option<Bytes>, LakeError> {
    table.read_side_file(&format!("{FOLDER}/{name}")).await
}

pub(super) fn index_file(object: &Object) -> String {
    serde_json::from_slice::<Pointer>(&object.value)
        .unwrap_or_default()
        .index
}

/// An index that is missing, as after the lake was replaced, is empty.
pub(super) async fn read_index(table: &Pinned, file: &str) -> Result<Index, LakeError> {
    Ok(read(table, file)
        .await?
        .map(|json| serde_json::from_slice(&json))
        .transpose()?
        .unwrap_or_default())
}

impl Service {
    /// The version of a tenant's object, or 0, and its index.
    pub(super) async fn current_index(
        &self,
        failures: Failures,
        tenant: &TenantId,
    ) -> Result<(u64, Index), Refusal> {
        let key = ObjectKey::new(tenant, KIND, NAME).map_err(refusal)?;
        let (object, lake) = match (self.parts.node.objects().get(key).await, &self.parts.lake) {
            (Err(ObjectError::NotFound { .. }), _) | (_, None) => return Ok(Default::default()),
            (object, Some(lake)) => (object.map_err(refusal)?, lake),
        };
        let index = async { read_index(&lake.pin().await?, &index_file(&object)).await };
        Ok((
            object.version,
            Box::pin(index)
                .await
                .map_err(|error| disclosed(failures, &error))?,
        ))
    }

    /// Replaces a tenant's index if `change` returns true.
    pub(super) async fn change_index(
        &self,
        failures: Failures,
        tenant: &TenantId,
        mut change: impl FnMut(&mut Index) -> Result<bool, Refusal>,
    ) -> Result<(), Refusal> {
        let key = ObjectKey::new(tenant, KIND, NAME).map_err(refusal)?;
        for _ in 0..ATTEMPTS {
            let (version, mut index) = self.current_index(failures, tenant).await?;
            let Some(lake) = &self.parts.lake else {
                return Ok(());
            };
            if !change(&mut index)? {
                return Ok(());
            }
            let written = async { write(&lake.pin().await?, to_json(&index)).await };
            let index = Box::pin(written)
                .await
                .map_err(|error| disclosed(failures, &error))?;
            match self
                .parts
                .node
                .objects()
                .put(key, version, to_json(&Pointer { index }))
                .await
            {
                Err(ObjectError::Conflict(_)) => {}
                Ok(_) => {
                    // The next event has the maps, whichever node receives it.
                    self.parts.node.objects().await_all_nodes().await;
                    if let Some(mut maps) = self.maps_of(tenant) {
                        Box::pin(maps.load_index()).await;
                    }
                    return Ok(());
                }
                Err(error) => return Err(refusal(error)),
            }
        }
        Err(Refusal::Aborted(
            "other uploads keep changing the source maps; try again".to_owned(),
        ))
    }

    /// Applies the retention of maps and deletes unused files, until the future is dropped.
    #[boxed]
    pub async fn maintain_source_maps(&self) -> Infallible {
        let mut unused = BTreeSet::new();
        loop {
            tokio::time::sleep(self.settings().source_maps.cleanup_interval).await;
            self.map_cache.evict();
            let (me, leader) = self.parts.node.me_and_committer();
            let earlier = std::mem::take(&mut unused);
            if leader == Some(me) && self.parts.node.storage().is_lake_verified() {
                match Box::pin(self.clean_source_maps(&earlier)).await {
                    Ok(found) => unused = found,
                    Err(error) => tracing::warn!(%error, "cannot delete old source maps"),
                }
            }
        }
    }

    /// Returns the unused files that stay until the next round.
    async fn clean_source_maps(
        &self,
        earlier: &BTreeSet<String>,
    ) -> Result<BTreeSet<String>, Refusal> {
        let tenants = || {
            let view = self.parts.node.cluster();
            let objects = view.objects.all().filter(|(_, object)| object.kind == KIND);
            Vec::from_iter(objects.filter_map(|(tenant, object)| {
                Some((TenantId::new(tenant).ok()?, index_file(object)))
            }))
        };
        let Some(lake) = self.parts.lake.as_ref().filter(|_| !tenants().is_empty()) else {
            return Ok(BTreeSet::new());
        };
        if let Some(retention) = self.settings().source_maps.retention
            && let Ok(now_us) = self.parts.node.clock().trusted_us()
        {
            let before_ms = (now_us / 1000)
                .saturating_sub(retention.as_millis().try_into().unwrap_or(i64::MAX));
            for (tenant, _) in tenants() {
                self.change_index(Failures::OWN, &tenant, |index| {
                    Ok(index.expire(before_ms) > 0)
                })
                .await?;
            }
        }
        let table = lake.pin().await.map_err(Refusal::unavailable)?;
        let mut unused = table
            .side_files(FOLDER)
            .await
            .map_err(Refusal::unavailable)?;
        self.parts
            .node
            .refresh_control()
            .await
            .map_err(Refusal::unavailable)?;
        for (_, file) in tenants() {
            let index = read_index(&table, &file)
                .await
                .map_err(Refusal::unavailable)?;
            for used in index.files().into_keys().chain([file.as_str()]) {
                unused.remove(used);
            }
        }
        for name in unused.intersection(earlier) {
            table
                .delete_side_file(&format!("{FOLDER}/{name}"))
                .await
                .map_err(Refusal::unavailable)?;
        }
        Ok(&unused - earlier)
    }
}
