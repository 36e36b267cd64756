//! Opens the configured lake: a catalog file or a catalog server, over a folder or a bucket.

use std::sync::Arc;

use watershed_catalog::SqliteCatalog;
use watershed_lake::storage::Files;
use watershed_lake::{Lake, Updates, rest, updates_by};

use super::lake_start;
use crate::Config;
use crate::config::Catalog;
use crate::storage::{DataFolder, REMOTE_CHECK_TIMEOUT, StorageError};

/// Opens the lake for a node, and starts to create or upgrade its tables.
pub(super) async fn open(
    config: &Config,
    folder: &DataFolder,
) -> anyhow::Result<Option<Arc<Lake>>> {
    let Some(lake) = connect(config, folder).await? else {
        return Ok(None);
    };
    lake_start::prepare(&lake).await?;
    Ok(Some(Arc::new(lake)))
}

/// Opens the lake without changing its tables. Fails if it is known to have another owner.
pub(crate) async fn connect(config: &Config, folder: &DataFolder) -> anyhow::Result<Option<Lake>> {
    let mut files = Files::new(config.lake.buckets()?)
        .with_cache(config.lake.cache.0)
        .with_filter_cache(
            &config.data_dir.join("lake-cache"),
            config.lake.disk_cache.0,
        );
    let by = config.lake.partitioning()?;
    let lake = if let Some(lake_folder) = &folder.lake {
        files = files.with_guard(Arc::clone(lake_folder) as _);
        let catalog = Arc::new(lake_folder.open(&files).await?);
        lake_start::warn_of_network_file_system(lake_folder.path());
        Lake::new(Arc::clone(&catalog) as _, by).with_updates(updates_of(catalog))
    } else if let Catalog::Rest(settings) = config.lake.catalog()? {
        let catalog = Arc::new(rest::RestCatalog::new(&settings, &files)?);
        Lake::new(Arc::clone(&catalog) as _, by).with_updates(catalog)
    } else {
        return Ok(None);
    };
    let lake = lake
        .with_files(files.with_encodings(config.lake.encodings))
        .listing(config.lake.own_tables()?);
    // The archiver checks a lake that does not respond now.
    if let Ok(Ok(owner)) = tokio::time::timeout(REMOTE_CHECK_TIMEOUT, lake.owner()).await {
        folder
            .expected()
            .check_owner(owner.as_ref())
            .map_err(StorageError::Owner)?;
    }
    Ok(Some(lake))
}

/// Lets maintenance commit to the catalog file.
fn updates_of(catalog: Arc<SqliteCatalog>) -> Arc<dyn Updates> {
    updates_by(move |table, requirements, updates| {
        let catalog = Arc::clone(&catalog);
        async move {
            catalog
                .commit_updates(&table, requirements, updates)
                .await
                .map(drop)
        }
    })
}
