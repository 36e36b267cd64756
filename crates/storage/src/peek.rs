//! Reads the configured lake without a node, also while one runs.

use std::sync::Arc;

use watershed_actors::TableLog;
use watershed_lake::integrity::peek_file;
use watershed_lake::storage::{Files, S3};
use watershed_lake::{Lake, Pinned, rest};
use watershed_supervision::boxed;

use crate::cluster_catalog::ClusterPointers;
use crate::lake_survey::{Expected, Found, Layout};
use crate::open_lake::DAMAGE_LIST;
use crate::settings::{Catalog, Settings};

/// With few retries, which would hide the store's response for minutes.
pub(crate) fn files(config: &Settings) -> Files {
    let buckets = S3 {
        retries_max: 2,
        ..config.lake.buckets.clone()
    };
    Files::new(buckets).with_damage_list(config.data_dir.join(DAMAGE_LIST), false)
}

/// Pins all tables of the configured lake.
///
/// # Errors
/// When there is no lake, or it cannot be read.
#[boxed]
pub async fn peek_tables(config: &Settings) -> anyhow::Result<Vec<Pinned>> {
    let files = files(config);
    let catalog = match &config.lake.catalog {
        Catalog::Rest(settings) => rest::catalog(settings, &files).await?,
        Catalog::Cluster(warehouse) => {
            let pointers = ClusterPointers::new(warehouse, &files, TableLog::default(), false);
            Arc::new(pointers.catalog()?)
        }
        _ => {
            let Some(layout) = Layout::of(config)? else {
                anyhow::bail!("lake.catalog is none: there is no lake");
            };
            return of_catalog_file(&layout, &files).await;
        }
    };
    let lake = Lake::new(catalog, config.lake.partitioning).with_files(files);
    Ok(lake.pin_all().await?)
}

async fn of_catalog_file(layout: &Layout, files: &Files) -> anyhow::Result<Vec<Pinned>> {
    let any_lake = Expected {
        exists: true,
        adopt: false,
        table_uuid: None,
        claimant: None,
    };
    let mut tables = Vec::new();
    for found in layout.survey(&any_lake)?.into_values() {
        let location = match found {
            Found::Bucket(location) => location,
            // Its metadata names the files of the original.
            Found::Folder(table) if table.is_moved => anyhow::bail!(
                "{} was moved or copied: start a node there first",
                table.folder.display()
            ),
            Found::Folder(table) => table.metadata.display().to_string(),
        };
        tables.push(peek_file(&location, files).await?);
    }
    Ok(tables)
}
