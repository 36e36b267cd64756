//! One merge: a group of files becomes one file, on this node or as a job for another.

use iceberg::spec::{
    DataFile, FormatVersion, deserialize_data_file_from_json, serialize_data_file_to_json,
};
use iceberg::table::Table;
use watershed_schema::proto::{PeerMerge, PeerMergeInput};

use super::CompactionLimits;
use super::files::Written;
use super::live::LiveFile;
use super::pick::Group;
use super::rewrite::{Rewrite, Rewritten};
use crate::format::encoding::Grade;
use crate::partitioning::{Partition, Period};
use crate::{EventTable, Lake, LakeError};

/// Files without rows, which other engines may write, become none.
pub(super) async fn rewrite(
    table: &Table,
    group: &Group,
    limits: &CompactionLimits,
    written: &Written,
) -> Result<Option<Rewritten>, LakeError> {
    let (spec, partition) = group.partition.in_table(table.metadata())?;
    let rewrite = Rewrite::open(table, &group.files, limits, written).await?;
    let order = rewrite.merged().await?;
    let done = rewrite.write(&order, spec, partition, group.grade).await?;
    check_rows(group, done.as_ref().map(|done| &done.file))?;
    Ok(done)
}

/// Counts a compaction's merge as work of this node.
pub(super) fn count(group: &Group) {
    metrics::counter!("watershed_compaction_bytes_merged_total").increment(group.bytes());
}

/// Compares the new file with the manifests, so that a merge never loses rows.
fn check_rows(group: &Group, file: Option<&DataFile>) -> Result<(), LakeError> {
    let (before, after) = (group.rows(), file.map_or(0, DataFile::record_count));
    if before == after {
        return Ok(());
    }
    let first = group.files.first().map_or("", |file| file.path.as_str());
    Err(LakeError::NotCompactable(format!(
        "{after} rows were read of {before} in {} files, {first} first",
        group.files.len()
    )))
}

pub(super) fn job(of: &EventTable, table: &Table, group: &Group) -> PeerMerge {
    let input = |file: &LiveFile| PeerMergeInput {
        path: file.path.clone(),
        bytes: file.bytes,
        rows: file.rows,
    };
    let Partition { period, event_type } = &group.partition;
    PeerMerge {
        table: of.name().to_owned(),
        snapshot_id: table.metadata().current_snapshot_id().unwrap_or_default(),
        schema_id: table.metadata().current_schema_id(),
        span: period.by.as_str().to_owned(),
        period: period.value,
        event_type: event_type.clone(),
        settles: group.grade == Grade::Settled,
        inputs: group.files.iter().map(input).collect(),
    }
}

fn group_of(job: &PeerMerge) -> Result<Group, LakeError> {
    let file = |input: &PeerMergeInput| LiveFile {
        path: input.path.clone(),
        bytes: input.bytes,
        rows: input.rows,
    };
    let by = job.span.parse().map_err(|_unknown| {
        LakeError::NotCompactable(format!("no partition spans a {:?}", job.span))
    })?;
    Ok(Group {
        partition: Partition {
            period: Period {
                by,
                value: job.period,
            },
            event_type: job.event_type.clone(),
        },
        files: job.inputs.iter().map(file).collect(),
        grade: if job.settles {
            Grade::Settled
        } else {
            Grade::Fresh
        },
    })
}

/// The file that another node has made of a group.
pub(super) fn read_result(
    table: &Table,
    group: &Group,
    json: &str,
) -> Result<Option<DataFile>, LakeError> {
    let (metadata, kind) = (table.metadata(), group.partition.period.by.staged_type()?);
    let (spec, _) = group.partition.in_table(metadata)?;
    let read =
        || deserialize_data_file_from_json(json, spec.spec_id(), &kind, metadata.current_schema());
    let file = (!json.is_empty()).then(read).transpose()?;
    check_rows(group, file.as_ref())?;
    Ok(file)
}

impl Lake {
    /// Merges files for the committer, and returns the new file as Iceberg's JSON, or nothing for no rows. It changes no table.
    ///
    /// # Errors
    /// [`LakeError::Overtaken`] if the table is not as the job expects; when the catalog or the storage fails.
    pub async fn merge(
        &self,
        job: &PeerMerge,
        limits: &CompactionLimits,
    ) -> Result<String, LakeError> {
        let (of, group) = (self.table(&job.table).await?, group_of(job)?);
        let load = async || {
            let table = of.load().await?;
            let metadata = table.metadata();
            let is_expected = metadata.current_snapshot_id() == Some(job.snapshot_id)
                && metadata.current_schema_id() == job.schema_id;
            is_expected.then_some(table).ok_or(LakeError::Overtaken)
        };
        let table = load().await?;
        let written = Written::new(&table, "compacted", &of.files);
        let merging = async {
            let Some(Rewritten { file, .. }) = rewrite(&table, &group, limits, &written).await?
            else {
                return Ok(String::new());
            };
            count(&group);
            // If the committer has given up meanwhile, the file may have rows that are deleted by now.
            load().await?;
            let kind = group.partition.period.by.staged_type()?;
            Ok(serialize_data_file_to_json(file, &kind, FormatVersion::V2)?)
        };
        match merging.await {
            Ok(json) => Ok(json),
            Err(error) => Err(written.remove_after(error).await),
        }
    }
}
