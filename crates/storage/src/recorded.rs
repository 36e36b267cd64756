//! Settings that the data folder records, because changing them would hide events.

use std::collections::BTreeSet;
use std::path::Path;

use crate::durable::write_durably;
use anyhow::Context as _;
use watershed_actors::Routing;
use watershed_schema::TenantId;

pub(crate) const SHARDS_FILE: &str = "shards.count";
const ADDED_FILE: &str = "shards.added";

/// Records the number of shards, unless one is recorded. Opening the folder later refuses a number that its cluster never had.
pub fn shards(folder: &Path, shards: u16) -> anyhow::Result<()> {
    let path = folder.join(SHARDS_FILE);
    if !path.exists() {
        write_durably(&path, &shards.to_string())?;
    }
    Ok(())
}

/// Records the control log's number, which a lost or damaged record is replaced by.
pub fn shards_of_log(folder: &Path, shards: u16) -> anyhow::Result<()> {
    if shard_count(folder) != Some(shards) {
        write_durably(&folder.join(SHARDS_FILE), &shards.to_string())?;
    }
    Ok(())
}

/// The recorded number of shards. It does not count in a folder that never joined a cluster or founded one.
#[must_use]
pub fn shard_count(folder: &Path) -> Option<u16> {
    let count = crate::error::read_json(&folder.join(SHARDS_FILE)).ok()?;
    count.filter(|_| has_logs(folder))
}

/// Records the numbers of shards after the first, so that the setting may name any of them.
pub fn growth(folder: &Path, routing: &Routing) -> anyhow::Result<()> {
    let counts = Vec::from_iter(routing.shard_counts().skip(1));
    if counts != added(folder) {
        write_durably(&folder.join(ADDED_FILE), &serde_json::to_string(&counts)?)?;
    }
    Ok(())
}

pub(crate) fn added(folder: &Path) -> Vec<u16> {
    let counts = crate::error::read_json(&folder.join(ADDED_FILE));
    counts.ok().flatten().unwrap_or_default()
}

pub(crate) fn has_logs(folder: &Path) -> bool {
    folder.join("shards").exists()
}

/// Returns the tenants that are spread over all shards: the configured ones, and those that ever were,
/// because their events still are. A tenant is recorded before its first event is spread.
pub fn spread(folder: &Path, wanted: Vec<TenantId>) -> anyhow::Result<Vec<TenantId>> {
    let path = folder.join("tenants.spread");
    let known = names(&path).with_context(|| {
        let path = path.display();
        format!(
            "{path} is damaged: delete it, and list all tenants that it had in high_volume_tenants"
        )
    })?;
    let wanted: BTreeSet<TenantId> = wanted.into_iter().collect();
    for tenant in known.difference(&wanted) {
        tracing::info!(%tenant, "the tenant stays spread over all shards, although high_volume_tenants no longer lists it");
    }
    if !wanted.is_subset(&known) {
        let lines: String = known
            .union(&wanted)
            .map(|tenant| format!("{tenant}\n"))
            .collect();
        write_durably(&path, &lines)?;
    }
    Ok(known.union(&wanted).cloned().collect())
}

/// Reads one name per line; a missing file has none.
fn names(path: &Path) -> anyhow::Result<BTreeSet<TenantId>> {
    match std::fs::read_to_string(path) {
        Ok(text) => text.lines().map(|name| Ok(TenantId::new(name)?)).collect(),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(BTreeSet::new()),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tenants(names: &[&str]) -> Vec<TenantId> {
        names
            .iter()
            .map(|name| TenantId::new(name).expect("a name"))
            .collect()
    }

    #[test]
    fn a_tenant_that_was_spread_once_stays_spread() {
        let dir = tempfile::tempdir().expect("a folder");
        let spread = |names| spread(dir.path(), tenants(names)).expect("reads and writes");
        assert_eq!(spread(&["globex", "acme"]), tenants(&["acme", "globex"]));
        assert_eq!(
            spread(&["initech"]),
            tenants(&["acme", "globex", "initech"])
        );
        assert_eq!(spread(&[]), tenants(&["acme", "globex", "initech"]));
        let file = std::fs::read_to_string(dir.path().join("tenants.spread")).expect("is there");
        assert_eq!(file, "acme\nglobex\ninitech\n");
    }

    #[test]
    fn a_folder_without_spread_tenants_has_no_file_of_them() {
        let dir = tempfile::tempdir().expect("a folder");
        assert_eq!(spread(dir.path(), Vec::new()).expect("reads"), []);
        assert_eq!(std::fs::read_dir(dir.path()).expect("a folder").count(), 0);
    }

    #[test]
    fn a_list_that_cannot_be_read_is_no_empty_list() {
        let dir = tempfile::tempdir().expect("a folder");
        std::fs::write(dir.path().join("tenants.spread"), "acme\n\u{0}\n").expect("writes");
        let refused = spread(dir.path(), Vec::new()).expect_err("is malformed");
        assert!(
            format!("{refused:#}").contains("tenants.spread"),
            "{refused:#}"
        );
    }
}
