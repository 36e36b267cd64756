//! Decodes a manifest into the compact form.
//!
//! A year has tens of thousands of entries. Those of the usual shape are read directly, and any other
//! manifest by iceberg-rust, which also reports damage.

use std::collections::HashMap;

use iceberg::spec::{
    DataContentType, DataFile, DataFileBuilder, Literal, Manifest, ManifestFile, ManifestStatus,
    PartitionSpec,
};
use iceberg::table::Table;

use super::{Entries, Entry, has_stale_bounds};
use crate::format::avro::{self, Value};
use crate::statistics::kept_bound;
use crate::{LakeError, Partitioning};

impl Entries {
    pub(crate) async fn read(
        table: &Table,
        manifest: &ManifestFile,
        spec: &PartitionSpec,
    ) -> Result<Self, LakeError> {
        let bytes = table
            .file_io()
            .new_input(&manifest.manifest_path)?
            .read()
            .await?;
        if let Some(entries) = Self::directly(&bytes, manifest.sequence_number, spec) {
            return Ok(entries);
        }
        let decoded = table.manifest_reader().read(manifest).await;
        let decoded =
            decoded.map_err(|error| LakeError::in_file(&manifest.manifest_path, error))?;
        Ok(Self::of(&decoded, manifest.sequence_number, spec))
    }

    fn of(manifest: &Manifest, sequence: i64, spec: &PartitionSpec) -> Self {
        let live = manifest.entries().iter().filter(|entry| entry.is_alive());
        let live = live.map(|entry| Entry {
            sequence: entry.file_sequence_number.unwrap_or(sequence),
            ..Entry::of(entry.data_file(), spec)
        });
        Self {
            live: live.collect(),
            has_stale_bounds: manifest
                .entries()
                .iter()
                .any(|entry| has_stale_bounds(entry)),
        }
    }

    fn directly(bytes: &[u8], sequence: i64, spec: &PartitionSpec) -> Option<Self> {
        Partitioning::of_spec(spec)?;
        let (mut live, mut has_stale_bounds) = (Vec::new(), false);
        avro::records(bytes, |entry| {
            let (file, status) = (
                entry.field("data_file")?,
                entry.field("status")?.number::<i32>()?,
            );
            if ManifestStatus::try_from(status).ok()? == ManifestStatus::Deleted {
                for bounds in ["lower_bounds", "upper_bounds"] {
                    has_stale_bounds |= !file.field(bounds)?.items().is_empty();
                }
            } else {
                let sequence = entry
                    .field("file_sequence_number")?
                    .number()
                    .unwrap_or(sequence);
                live.push(Entry {
                    sequence,
                    ..Entry::of(&data_file(file)?, spec)
                });
            }
            Some(())
        })?;
        Some(Self {
            live,
            has_stale_bounds,
        })
    }
}

/// The file with what [`Entry::of`] reads of it.
fn data_file(file: &Value<'_>) -> Option<DataFile> {
    let [time, event_type] = file.field("partition")?.items() else {
        return None;
    };
    let partition = [
        Literal::int(time.number::<i32>()?),
        Literal::string(event_type.text()?),
    ];
    let counts = |name| Some(by_column(file.field(name)?, |_, count| count.number()));
    let bounds = |name| {
        Some(by_column(file.field(name)?, |id, bound| {
            kept_bound(id, bound.bytes()?)
        }))
    };
    let offsets = file.field("split_offsets")?.items().iter();
    let mut built = DataFileBuilder::default();
    built
        .content(DataContentType::try_from(file.field("content")?.number::<i32>()?).ok()?)
        .file_path(file.field("file_path")?.text()?.to_owned())
        .file_format(file.field("file_format")?.text()?.parse().ok()?)
        .partition(partition.into_iter().map(Some).collect())
        .record_count(file.field("record_count")?.number()?)
        .file_size_in_bytes(file.field("file_size_in_bytes")?.number()?)
        .null_value_counts(counts("null_value_counts")?)
        .nan_value_counts(counts("nan_value_counts")?)
        .lower_bounds(bounds("lower_bounds")?)
        .upper_bounds(bounds("upper_bounds")?)
        .split_offsets(offsets.map(Value::number).collect());
    if let Some(id) = file.field("sort_order_id")?.number() {
        built.sort_order_id(id);
    }
    built.build().ok()
}

/// A metric that cannot be read is left out, and so proves nothing.
fn by_column<T>(pairs: &Value<'_>, read: impl Fn(i32, &Value<'_>) -> Option<T>) -> HashMap<i32, T> {
    let mut metrics = HashMap::with_capacity(pairs.items().len());
    metrics.extend(pairs.items().iter().filter_map(|pair| {
        let id = pair.field("key")?.number()?;
        Some((id, read(id, pair.field("value")?)?))
    }));
    metrics
}

#[cfg(test)]
mod tests {
    use watershed_schema::Epoch;
    use watershed_test_support::compaction::{OURS, World};

    use super::*;

    #[tokio::test]
    async fn direct_reader_agrees_with_the_library_also_on_damaged_entries() {
        let (world, mut random) = (World::new().await, fastrand::Rng::with_seed(1));
        world.commit(OURS, (1, 9), Epoch(1)).await;
        world.commit(OURS, (9, 11), Epoch(1)).await;
        world
            .lake
            .compact(&Default::default(), Epoch(1))
            .await
            .unwrap()
            .unwrap();
        let (table, mut compared) = (world.table().await, 0);
        let spec = table.metadata().default_partition_spec();
        for path in world.on_disk("-m") {
            let whole = std::fs::read(path).unwrap();
            let theirs = Entries::of(&Manifest::parse_avro(&whole).unwrap(), 7, spec);
            assert_eq!(
                format!("{:?}", Entries::directly(&whole, 7, spec).unwrap()),
                format!("{theirs:?}")
            );
            assert!(Entries::directly(&whole[..whole.len() - 1], 7, spec).is_none());
            for _ in 0..20 {
                let mut bytes = whole.clone();
                bytes[whole.len() - random.usize(1..2_000)] ^= 1 << random.u8(..8);
                if let Some(ours) = Entries::directly(&bytes, 7, spec)
                    && let Ok(theirs) = Manifest::parse_avro(&bytes)
                {
                    let files = |of: Entries| {
                        Vec::from_iter(
                            of.live
                                .into_iter()
                                .map(|one| (one.file.path, one.file.rows)),
                        )
                    };
                    assert_eq!(files(ours), files(Entries::of(&theirs, 7, spec)));
                    compared += 1;
                }
            }
        }
        assert!(compared > 0);
    }
}
