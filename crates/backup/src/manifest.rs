//! The manifest of a backup, which names all its files.

use std::collections::BTreeMap;

use anyhow::Context as _;
use serde::{Deserialize, Serialize};
use watershed_lake::backup::Columns;

/// The name of the manifest in the stream.
pub(crate) const MANIFEST: &str = "manifest";
/// The label of a file with the ids that a shard remembers.
pub(crate) const RECENT_IDS: &str = "recent-ids";
/// Enough for about two million files.
pub(crate) const MANIFEST_BYTES_MAX: usize = 256 << 20;
pub(crate) const FORMAT: u32 = 1;
const LABEL_BYTES_MAX: usize = 120;
pub(crate) const SHARDS_MAX: usize = watershed_schema::limits::SHARDS_MAX as usize;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Manifest {
    pub(crate) format: u32,
    pub(crate) cluster_id: String,
    /// The UUID of the shared table; none without a lake.
    pub(crate) table_uuid: Option<String>,
    pub(crate) events: u64,
    /// A file with a `ControlState`.
    pub(crate) control: String,
    /// By shard number.
    pub(crate) shards: Vec<Shard>,
    /// The shared table first.
    pub(crate) tables: Vec<Table>,
    pub(crate) dead_letters: Vec<DeadLetter>,
    /// The files of source maps, by their names beside the shared table.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) side_files: BTreeMap<String, String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Shard {
    /// The lake's watermark.
    pub(crate) from_seq: u64,
    pub(crate) to_seq_exclusive: u64,
    /// Files with a `LogAppend` each: the events of this range, in order.
    pub(crate) segments: Vec<String>,
    /// Retention had deleted the events before it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) expired_seq: Option<u64>,
    /// A file with the ids that recognise retries: a `RecentIds` message if its label is [`RECENT_IDS`],
    /// otherwise the hashes of the last events before this range.
    pub(crate) ids: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Table {
    pub(crate) tenant: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) columns: Option<Columns>,
    pub(crate) manifests: Vec<TableManifest>,
}

/// An Iceberg manifest and its live data files, in its order.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TableManifest {
    pub(crate) file: String,
    pub(crate) data_files: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct DeadLetter {
    /// A file with the `DeadLetter` message of the shard's log.
    pub(crate) record: String,
    pub(crate) rows: String,
}

/// One backup.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Summary {
    /// Its name: the time at which it was completed.
    pub id: String,
    /// The cluster that was backed up.
    pub cluster_id: String,
    /// The number of shards.
    pub shards: usize,
    /// Events of all tenants, without dead letters.
    pub events: u64,
    /// Its files, including those that it shares with other backups.
    pub files: usize,
    /// The bytes of these files.
    pub bytes: u64,
    /// Files that are missing, truncated or known to be damaged; a restore needs all.
    pub files_missing: usize,
    /// The reason why its manifest cannot be read. That is then the only file that is counted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub damage: Option<String>,
}

impl Manifest {
    pub(crate) fn parse(json: &[u8]) -> anyhow::Result<Self> {
        #[derive(Deserialize)]
        struct Version {
            format: u32,
        }
        let Version { format } = serde_json::from_slice(json).context("the manifest is damaged")?;
        anyhow::ensure!(
            format == FORMAT,
            "the backup has format {format}, this version reads format {FORMAT}"
        );
        let manifest: Self = serde_json::from_slice(json).context("the manifest is damaged")?;
        let shards = manifest.shards.len();
        anyhow::ensure!(
            (1..=SHARDS_MAX).contains(&shards),
            "the manifest has {shards} shards, 1 to {SHARDS_MAX} are allowed"
        );
        Ok(manifest)
    }

    pub(crate) fn files(&self) -> impl Iterator<Item = &String> {
        let hot = self
            .shards
            .iter()
            .flat_map(|shard| shard.segments.iter().chain([&shard.ids]));
        let manifests = self.tables.iter().flat_map(|table| &table.manifests);
        let lake =
            manifests.flat_map(|manifest| manifest.data_files.iter().chain([&manifest.file]));
        let dead_letters = self
            .dead_letters
            .iter()
            .flat_map(|one| [&one.record, &one.rows]);
        hot.chain(lake)
            .chain(dead_letters)
            .chain(self.side_files.values())
            .chain([&self.control])
    }
}

/// The name of a file. `identity` determines its content; `label` is for people.
pub(crate) fn name_of(identity: &[u8], label: &str) -> String {
    let mut key = xxhash_rust::xxh3::Xxh3::new();
    key.update(label.as_bytes());
    key.update(identity);
    let label: String = label
        .chars()
        .filter(|c| is_safe(*c))
        .take(LABEL_BYTES_MAX)
        .collect();
    format!("{:032x}-{label}", key.digest128())
}

/// The key in a name; `None` unless it is a valid name, which cannot leave its folder.
pub(crate) fn key_of(name: &str) -> Option<u128> {
    let (key, label) = name.split_once('-')?;
    let is_valid = key.len() == 32 && label.len() <= LABEL_BYTES_MAX && name.chars().all(is_safe);
    u128::from_str_radix(key, 16).ok().filter(|_| is_valid)
}

fn is_safe(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.')
}

/// The time in a backup's id such as `20261224T230500.123Z`.
pub(crate) fn time_of(id: &str) -> Option<std::time::SystemTime> {
    let parts = [0..4, 4..6, 6..11, 11..13, 13..id.len()].map(|range| id.get(range));
    let [year, month, day_hour, minute, rest] = parts.map(Option::unwrap_or_default);
    humantime::parse_rfc3339(&format!("{year}-{month}-{day_hour}:{minute}:{rest}")).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_any_label_are_valid_and_stay_in_their_folder() {
        let mut random = fastrand::Rng::with_seed(5);
        for _ in 0..500 {
            let length = random.usize(..300);
            let label: String = (0..length).map(|_| random.char('\0'..'\u{100}')).collect();
            let name = name_of(b"content", &label);
            assert!(key_of(&name).is_some() && !name.contains('/'), "{name}");
            assert_eq!(key_of(&format!("{name}/../x")), None);
            assert!(Manifest::parse(label.as_bytes()).is_err());
        }
    }
}
