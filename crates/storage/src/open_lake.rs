//! Opens the configured lake: a catalog file, the cluster's catalog or a catalog server, over a folder or a bucket.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;

use watershed_actors::DiskSpace;
use watershed_lake::storage::{DiskCache, Files};
use watershed_lake::{Lake, rest, updates_by};
use watershed_supervision::boxed;

use crate::cluster_catalog::ClusterPointers;
use crate::data_folder::{DataFolder, REMOTE_CHECK_TIMEOUT};
use crate::error::StorageError;
use crate::lake_start;
use crate::settings::Catalog;
use crate::settings::Settings;

/// The disk space for states, as a multiple of their memory.
const STATE_DISK_FACTOR: usize = 32;

/// The file in the data folder that lists the damaged files of the lake, while there are any.
pub(crate) const DAMAGE_LIST: &str = "lake-damage.json";

/// Opens the lake for a node, and starts to create or upgrade its tables.
#[boxed]
pub async fn open_lake(
    config: &Settings,
    folder: &DataFolder,
) -> anyhow::Result<Option<Arc<Lake>>> {
    let Some(lake) = connect_lake(config, folder).await? else {
        return Ok(None);
    };
    if !matches!(config.lake.catalog, Catalog::Cluster(_)) {
        lake_start::prepare(&lake).await?;
    }
    Ok(Some(Arc::new(lake)))
}

/// Starts to create or upgrade the tables of the cluster's catalog, which needs a running node.
#[boxed]
pub async fn prepare_in_cluster(config: &Settings, lake: Option<&Lake>) -> anyhow::Result<()> {
    match (&config.lake.catalog, lake) {
        (Catalog::Cluster(_), Some(lake)) => lake_start::prepare(lake).await,
        _ => Ok(()),
    }
}

/// Opens the lake, and changes its tables only to repair their metadata files for an adoption. Fails if it is known to have another owner.
#[boxed]
pub async fn connect_lake(config: &Settings, folder: &DataFolder) -> anyhow::Result<Option<Lake>> {
    let cache = config.data_dir.join(DiskSpace::CACHE_FOLDER);
    let disk = |folder, bytes_max: usize| DiskCache {
        folder,
        bytes_max: bytes_max as u64,
        free_bytes_min: DiskSpace::free_of_caches(&config.data_dir, config.disk_reserve_bytes),
    };
    let state_bytes = STATE_DISK_FACTOR.saturating_mul(config.lake.state_cache_bytes);
    let mut files = Files::new(config.lake.buckets.clone())
        .with_damage_list(config.data_dir.join(DAMAGE_LIST), true)
        .with_cache(config.lake.cache_bytes)
        .with_state_cache(config.lake.state_cache_bytes)
        .with_state_folder(
            disk(cache.join("states"), state_bytes),
            // Without it, no stored state is read.
            crate::build_id().unwrap_or_else(|_| RandomState::new().hash_one(0)),
        )
        .with_data_cache(disk(cache.join("data"), config.lake.data_cache_bytes))
        .with_filter_cache(disk(cache, config.lake.disk_cache_bytes))
        .with_series_indexer(Arc::clone(&config.lake.series_indexer))
        .with_slice_rows(config.lake.slice_rows)
        .with_coarsest_partition(config.lake.coarsest_partition);
    let by = config.lake.partitioning;
    let lake = if let Some(lake_folder) = &folder.lake {
        files = files.with_guard(Arc::clone(lake_folder) as _);
        let catalog = Arc::new(lake_folder.open(&files).await?);
        lake_start::warn_of_network_file_system(lake_folder.path());
        Lake::new(Arc::clone(&catalog) as _, by).with_updates(updates_by(
            move |table, requirements, updates| {
                let catalog = Arc::clone(&catalog);
                async move {
                    catalog
                        .commit_updates(&table, requirements, updates)
                        .await
                        .map(drop)
                }
            },
        ))
    } else if let Catalog::Cluster(warehouse) = &config.lake.catalog {
        let pointers =
            ClusterPointers::new(warehouse, &files, folder.tables.clone(), config.adopt_lake);
        let catalog = pointers.catalog()?;
        let stale = catalog.with_pointers(Arc::new(pointers.stale()));
        let lake = Lake::new(Arc::new(catalog.clone()), by).with_query_catalog(Arc::new(stale));
        lake.with_updates(updates_by(move |table, requirements, updates| {
            let catalog = catalog.clone();
            async move {
                catalog
                    .commit_updates(&table, requirements, updates)
                    .await
                    .map(drop)
            }
        }))
    } else if let Catalog::Rest(settings) = config.lake.catalog.clone() {
        let catalog = Arc::new(rest::RestCatalog::new(&settings, &files)?);
        Lake::new(Arc::clone(&catalog) as _, by).with_updates(catalog)
    } else {
        return Ok(None);
    };
    let lake = lake
        .with_files(files.with_encodings(config.lake.encodings))
        .listing(config.lake.own_tables.clone());
    // If it fails here, the adoption tries again and reports the cause.
    if config.adopt_lake
        && let Err(error) = lake.repair_table_files().await
    {
        tracing::debug!(%error, "cannot check the metadata files of the tables yet");
    }
    // The archiver checks a lake that does not respond now.
    if let Ok(Ok(owner)) = tokio::time::timeout(REMOTE_CHECK_TIMEOUT, lake.owner()).await {
        folder
            .expected()
            .check_owner(owner.as_ref())
            .map_err(StorageError::Owner)?;
    }
    Ok(Some(lake))
}
