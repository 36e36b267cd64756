//! Rebuilds a lost catalog file from the metadata files in a bucket.

use std::collections::BTreeMap;

use watershed_catalog::SqliteCatalog;
use watershed_lake::storage::Files;

use crate::lake_survey::{Layout, NAME, SHARED_TABLE};

/// Points the catalog to each table's newest metadata. Otherwise an empty table would be created in
/// the same location, and its maintenance would delete the old files as orphans.
pub(crate) async fn adopt(
    layout: &Layout,
    catalog: &SqliteCatalog,
    files: &Files,
) -> anyhow::Result<()> {
    let namespace = format!("{}/{NAME}", layout.warehouse.trim_end_matches('/'));
    let root = files.find(&files.io(), &namespace)?;
    let listed: BTreeMap<_, _> = watershed_catalog::inspect(&layout.catalog_file(), NAME, NAME)?;
    for folder in root
        .store
        .list_with_delimiter(Some(&root.key))
        .await?
        .common_prefixes
    {
        let Some(table) = folder
            .filename()
            .filter(|name| name.starts_with(SHARED_TABLE))
        else {
            continue;
        };
        let metadata = files.find(&files.io(), &format!("{namespace}/{table}/metadata"))?;
        let objects = root
            .store
            .list_with_delimiter(Some(&metadata.key))
            .await?
            .objects;
        let versions = objects.iter().filter_map(|object| {
            let name = object.location.filename()?;
            Some((version(name)?, object.last_modified, name))
        });
        if let Some((newest, _, name)) = versions.max()
            && listed
                .get(table)
                .is_none_or(|known| known.starts_with(&namespace) && version(known) < Some(newest))
        {
            let location = format!("{namespace}/{table}/metadata/{name}");
            catalog.set_location(NAME, table, &location).await?;
            tracing::warn!(table, location, "restored the table's entry in the catalog");
        }
    }
    Ok(())
}

fn version(location: &str) -> Option<u64> {
    let name = location
        .rsplit('/')
        .next()?
        .strip_suffix(".metadata.json")?;
    name.split('-').next()?.parse().ok()
}
