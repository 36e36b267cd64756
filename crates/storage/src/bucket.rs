//! Finds tables by their metadata files, for a catalog that has lost its pointers or has none yet.

use std::collections::BTreeMap;

use watershed_catalog::SqliteCatalog;
use watershed_lake::integrity::{metadata_version as version, peek_file};
use watershed_lake::storage::Files;

use crate::lake_survey::{Layout, NAME, SHARED_TABLE};

/// The folder of a table's metadata files.
pub(crate) fn metadata_folder(warehouse: &str, table: &str) -> String {
    let warehouse = warehouse.trim_end_matches('/');
    format!("{warehouse}/{NAME}/{table}/metadata")
}

/// The newest metadata file in a folder. It is the current one, or a successor that was about to
/// become it, whose files all exist.
pub(crate) async fn newest(files: &Files, folder: &str) -> anyhow::Result<Option<String>> {
    let place = files.find(&files.io(), folder)?;
    let listed = place.store.list_with_delimiter(Some(&place.key)).await?;
    let names = (listed.objects.iter()).filter_map(|object| object.location.filename());
    let Some(highest) = names.clone().filter_map(version).max() else {
        return Ok(None);
    };
    let names = Vec::from_iter(names.filter(|name| version(name) == Some(highest)));
    // It is not read, so that a repair can find it damaged.
    if let [only] = names[..] {
        return Ok(Some(format!("{folder}/{only}")));
    }
    let mut rivals = BTreeMap::new();
    for name in names {
        let location = format!("{folder}/{name}");
        // A writer that lost deletes its file, unless it was deposed or gave up before.
        let table = peek_file(&location, files).await?;
        let written_ms = table.table.metadata().last_updated_ms();
        rivals.insert((table.epoch()?, written_ms), location);
    }
    Ok(rivals.pop_last().map(|(_, location)| location))
}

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
    let folders = root.store.list_with_delimiter(Some(&root.key)).await?;
    let tables = (folders.common_prefixes.iter()).filter_map(|folder| folder.filename());
    for table in tables.filter(|name| name.starts_with(SHARED_TABLE)) {
        if let Some(location) = newest(files, &metadata_folder(&layout.warehouse, table)).await?
            && listed.get(table).is_none_or(|known| {
                known.starts_with(&namespace) && version(known) < version(&location)
            })
        {
            catalog.set_location(NAME, table, &location).await?;
            tracing::warn!(table, location, "restored the table's entry in the catalog");
        }
    }
    Ok(())
}
