//! The part of a table that a round of compaction reads.
//!
//! No merge crosses a month. A month in which nothing was left to do stays so until it gets a file or
//! one of its periods closes.

use std::ops::RangeInclusive;

use futures::TryStreamExt as _;
use iceberg::spec::ManifestFile;

use super::files::is_rewritten;
use super::live::{self, Listed, LiveFile};
use super::place::{CLOSED_AFTER_US, classified};
use crate::maintenance::marks::Mark;
use crate::partitioning::Partition;
use crate::read::manifests::{spec_of, times_of};
use crate::{LakeError, Partitioning, Pinned};

pub(super) struct Scope {
    pub(super) listed: Vec<Listed>,
    pub(super) files: Vec<(Partition, LiveFile)>,
    /// Those of the files that a new mark would leave out.
    pub(super) past_files: usize,
}

fn months((first_us, last_us): (i64, i64)) -> RangeInclusive<i32> {
    let month = |us| Partitioning::Month.value(us);
    month(first_us).unwrap_or(i32::MIN)..=month(last_us).unwrap_or(i32::MAX)
}

impl Scope {
    /// Reads the months that may have changed between two marks.
    pub(super) async fn between(
        pinned: &Pinned,
        mut manifests: Vec<ManifestFile>,
        finest: Partitioning,
        last: Option<&Mark>,
        next: &Mark,
    ) -> Result<Self, LakeError> {
        let months_of = |manifest: &ManifestFile| months(times_of(&pinned.table, manifest));
        let closing = |since: &Mark| {
            months((
                since.at_us.min(next.at_us).saturating_sub(CLOSED_AFTER_US),
                next.at_us,
            ))
        };
        let mut changed = vec![last.map_or(i32::MIN..=i32::MAX, closing)];
        for manifest in &manifests {
            let is_new = last.is_some_and(|last| manifest.sequence_number > last.sequence);
            if is_new && !changed.contains(&months_of(manifest)) {
                changed.push(months_of(manifest));
            }
        }
        let has_changed = |of: RangeInclusive<i32>| {
            changed
                .iter()
                .any(|one| one.start() <= of.end() && of.start() <= one.end())
        };
        manifests.retain(|manifest| has_changed(months_of(manifest)));
        let listed: Vec<Listed> = live::read(pinned, manifests).try_collect().await?;
        let (mut files, mut past_files, current) = (Vec::new(), 0, closing(next));
        for (manifest, entries) in &listed {
            let spec = spec_of(&pinned.table, manifest)?;
            // With the files that are archived meanwhile, the job would never end.
            let early = (entries.live.iter())
                .filter(|entry| entry.sequence <= next.sequence || is_rewritten(&entry.file.path));
            for (partition, file) in early.filter_map(|entry| classified(entry, spec, finest)) {
                let month = partition
                    .period
                    .within(Partitioning::Month)
                    .map(|month| month.value);
                if month.is_none_or(|month| has_changed(month..=month)) {
                    past_files += usize::from(month.is_some_and(|month| !current.contains(&month)));
                    files.push((partition, file));
                }
            }
        }
        Ok(Self {
            listed,
            files,
            past_files,
        })
    }
}
