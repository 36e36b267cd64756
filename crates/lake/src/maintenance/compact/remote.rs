//! Tasks on their way to another node, that node's work, and the results on their way back.

use std::collections::BTreeMap;
use std::time::Instant;

use iceberg::spec::{
    DataFile, FormatVersion, StructType, deserialize_data_file_from_json,
    serialize_data_file_to_json,
};
use iceberg::table::Table;
use watershed_schema::proto::{PeerMerge, PeerMergeInput, PeerMergeTask};
use watershed_supervision::boxed;

use super::CompactionLimits;
use super::files::Written;
use super::live::LiveFile;
use super::merge::{Merger, Task};
use super::pick::Group;
use crate::format::encoding::Grade;
use crate::partitioning::{Partition, Period};
use crate::table::erasure::removes_rows;
use crate::{DeleteFilter, Lake, LakeError, Partitioning};

/// `None` for a partition spec of another engine, whose files stay with the committer.
pub(super) fn encode(task: &Task) -> Option<PeerMergeTask> {
    let input = |file: &LiveFile| PeerMergeInput {
        path: file.path.clone(),
        bytes: file.bytes,
        rows: file.rows,
    };
    let Partition { period, event_type } = Partition::of(&task.spec, &task.partition)?;
    Some(PeerMergeTask {
        span: period.by.as_str().to_owned(),
        period: period.value,
        event_type,
        settles: task.grade == Grade::Settled,
        inputs: task.files.iter().map(input).collect(),
        rows_deleted: task.rows_deleted,
        newest_us: task.newest_us,
    })
}

fn decode(table: &Table, task: &PeerMergeTask) -> Result<Task, LakeError> {
    let file = |input: &PeerMergeInput| LiveFile {
        path: input.path.clone(),
        bytes: input.bytes,
        rows: input.rows,
    };
    let by = task.span.parse().map_err(|_unknown| {
        LakeError::NotCompactable(format!("no partition spans a {:?}", task.span))
    })?;
    let group = Group {
        partition: Partition {
            period: Period {
                by,
                value: task.period,
            },
            event_type: task.event_type.clone(),
        },
        files: task.inputs.iter().map(file).collect(),
        grade: if task.settles {
            Grade::Settled
        } else {
            Grade::Fresh
        },
    };
    Ok(Task {
        rows_deleted: task.rows_deleted,
        newest_us: task.newest_us,
        ..Task::of(table, &group)?
    })
}

pub(super) fn job(merger: &Merger<'_>, tasks: &[Task]) -> Result<PeerMerge, LakeError> {
    let (metadata, filter) = (
        merger.table.metadata(),
        merger.filter.map(serde_json::to_string),
    );
    Ok(PeerMerge {
        table: merger.table.identifier().name().to_owned(),
        snapshot_id: metadata.current_snapshot_id().unwrap_or_default(),
        schema_id: metadata.current_schema_id(),
        tasks: tasks.iter().map_while(encode).collect(),
        filter: filter.transpose()?.unwrap_or_default(),
        ..PeerMerge::default()
    })
}

fn partition_type(task: &Task) -> Result<StructType, LakeError> {
    Ok(Partitioning::of_spec(&task.spec)
        .unwrap_or_default()
        .staged_type()?)
}

/// The file that another node has made for a task.
pub(super) fn read_result(
    table: &Table,
    task: &Task,
    json: &str,
) -> Result<Option<DataFile>, LakeError> {
    let (schema, kind) = (table.metadata().current_schema(), partition_type(task)?);
    let read = || deserialize_data_file_from_json(json, task.spec.spec_id(), &kind, schema);
    let file = (!json.is_empty()).then(read).transpose()?;
    task.check_rows(file.as_ref())?;
    Ok(file)
}

/// Fails if the committer has given the job up, so that its files may have rows that are deleted by now.
fn check_wanted(table: &Table, job: &PeerMerge) -> Result<(), LakeError> {
    let metadata = table.metadata();
    let planned = metadata
        .snapshot_by_id(job.snapshot_id)
        .ok_or(LakeError::Overtaken)?;
    let mut later = metadata
        .snapshots()
        .filter(|one| one.sequence_number() > planned.sequence_number());
    if metadata.current_schema_id() != job.schema_id || later.any(|one| removes_rows(one)) {
        return Err(LakeError::Overtaken);
    }
    Ok(())
}

impl Lake {
    /// Runs the committer's tasks that can start before `end`, and returns the new files as Iceberg's
    /// JSON by the index of their task. It changes no table.
    ///
    /// # Errors
    /// [`LakeError::Overtaken`] if the table is not as the job expects; when the catalog or the storage fails.
    #[boxed]
    pub async fn merge(
        &self,
        job: &PeerMerge,
        limits: &CompactionLimits,
        end: Instant,
    ) -> Result<BTreeMap<u32, String>, LakeError> {
        if job.tasks.is_empty() {
            return Err(LakeError::NotCompactable(
                "the committer runs an earlier release".to_owned(),
            ));
        }
        let of = self.table(&job.table).await?;
        let table = &of.load().await?;
        check_wanted(table, job)?;
        let tasks = job.tasks.iter().map(|task| decode(table, task));
        let tasks = tasks.collect::<Result<Vec<_>, _>>()?;
        let filter = (!job.filter.is_empty()).then(|| serde_json::from_str(&job.filter));
        let filter: Option<DeleteFilter> = filter.transpose()?;
        let written = &Written::new(table, "compacted", &of.files);
        let merger = Merger {
            table,
            limits,
            written,
            filter: filter.as_ref(),
        };
        let merging = async {
            let (done, failure) = merger.run_until(&tasks, end).await;
            failure.filter(|_| done.is_empty()).map_or(Ok(()), Err)?;
            check_wanted(&of.load().await?, job)?;
            let mut files = BTreeMap::new();
            for (at, done) in done {
                let kind = partition_type(&tasks[at])?;
                let json = done
                    .map(|done| serialize_data_file_to_json(done.file, &kind, FormatVersion::V2));
                files.insert(
                    u32::try_from(at).unwrap_or(u32::MAX),
                    json.transpose()?.unwrap_or_default(),
                );
            }
            Ok(files)
        };
        match merging.await {
            Ok(files) => Ok(files),
            Err(error) => Err(written.remove_after(error).await),
        }
    }
}
