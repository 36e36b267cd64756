//! Moves the tables of a REST catalog to the cluster's own. Data files stay where they are.

use std::str::FromStr as _;
use std::sync::Arc;

use anyhow::{bail, ensure};
use iceberg::MetadataLocation;
use watershed_lake::integrity::metadata_version as version;
use watershed_lake::integrity::peek_file;
use watershed_lake::storage::Files;
use watershed_lake::{Lake, Pinned, rest};
use watershed_supervision::boxed;

use crate::bucket::{metadata_folder, newest};
use crate::settings::{Catalog, Settings};

/// Closes the configured REST catalog's tables to all nodes, and writes their metadata to
/// `warehouse`, where the cluster's catalog finds it. Returns the new files. It can be repeated.
#[boxed]
pub async fn move_catalog(config: &Settings, warehouse: &str) -> anyhow::Result<Vec<String>> {
    let Catalog::Rest(settings) = &config.lake.catalog else {
        bail!("lake.catalog is not rest: the tables of a SQLite catalog need no command");
    };
    let files = Files::new(config.lake.buckets.clone());
    let catalog = Arc::new(rest::RestCatalog::new(settings, &files)?);
    let lake = Lake::new(Arc::clone(&catalog) as _, config.lake.partitioning);
    let lake = lake.with_updates(catalog).with_files(files.clone());
    let folder = |table: &Pinned| metadata_folder(warehouse, table.table.identifier().name());
    // Nothing is closed unless the warehouse can take every table.
    for table in lake.pin_all().await? {
        found(&files, &folder(&table), &table).await?;
    }
    Box::pin(lake.close()).await?;
    let mut written = Vec::new();
    // The shared table last, because it names the others.
    for table in lake.pin_all().await?.iter().rev() {
        let folder = folder(table);
        let last = found(&files, &folder, table).await?;
        let closed_ms = table.table.metadata().last_updated_ms();
        if let Some((location, copy)) = &last
            && copy.table.metadata().last_updated_ms() >= closed_ms
            && copy.epoch()? != table.epoch()?
        {
            written.push(location.clone());
            continue;
        }
        let next = (last.and_then(|(location, _)| version(&location))).map_or(0, |last| last + 1);
        let location = format!("{folder}/{next:05}-{}.metadata.json", uuid::Uuid::new_v4());
        let at = MetadataLocation::from_str(&location)?;
        table.reopened()?.write_to(&files.io(), &at).await?;
        written.push(location);
    }
    Ok(written)
}

/// The newest metadata in the folder, which must be that of the same table.
async fn found(
    files: &Files,
    folder: &str,
    table: &Pinned,
) -> anyhow::Result<Option<(String, Pinned)>> {
    let Some(location) = newest(files, folder).await? else {
        return Ok(None);
    };
    let other = peek_file(&location, files).await?;
    ensure!(
        other.table.metadata().uuid() == table.table.metadata().uuid(),
        "{folder} holds another table: choose another prefix"
    );
    Ok(Some((location, other)))
}
