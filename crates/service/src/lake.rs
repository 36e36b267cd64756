//! The lake's snapshots, files and partitions, and its maintenance.

use watershed_access::{Access, Caller, Refusal};
use watershed_lake::{FileInfo, Lake, LakeError, Moment, PartitionInfo, Pinned, SnapshotInfo};
use watershed_schema::proto;
use watershed_supervision::boxed;

use crate::Service;

const FILES_DEFAULT: u32 = 1_000;
/// Some 200 bytes each.
const FILES_MAX: u32 = 100_000;

impl Service {
    /// Whether the node has a lake.
    #[must_use]
    pub fn has_lake(&self) -> bool {
        self.parts.lake.is_some()
    }

    fn lake(&self, caller: &Caller) -> Result<&Lake, Refusal> {
        caller.require(Access::ClusterAdmin)?;
        self.parts.lake.as_deref().ok_or_else(|| {
            Refusal::Precondition("this node has no lake: lake.catalog is none".to_owned())
        })
    }

    /// Runs the maintenance of all tables now, also with a retention that a policy has just shortened.
    #[boxed]
    pub async fn maintain(
        &self,
        caller: &Caller,
        dry_run: bool,
    ) -> Result<proto::MaintainResponse, Refusal> {
        caller.require(Access::ClusterAdmin)?;
        caller.audit_detail("dry_run", dry_run);
        if !dry_run {
            Box::pin(self.end_waits(caller)).await?;
        }
        let steps = self.parts.node.maintain(dry_run).await;
        let steps = steps.map_err(Refusal::unavailable)?;
        caller.audit_failure(steps.iter().map(|step| &step.failed));
        if !dry_run {
            self.ahead.notify_one();
        }
        Ok(proto::MaintainResponse { steps })
    }

    /// The snapshots of a table, newest first.
    #[boxed]
    pub async fn list_snapshots(
        &self,
        caller: &Caller,
        request: &proto::ListSnapshotsRequest,
    ) -> Result<proto::ListSnapshotsResponse, Refusal> {
        let table = self
            .lake(caller)?
            .table(&request.table)
            .await
            .map_err(refused)?;
        let snapshots = table.snapshots().await.map_err(refused)?;
        Ok(proto::ListSnapshotsResponse {
            snapshots: snapshots.into_iter().map(snapshot).collect(),
        })
    }

    /// The files of a snapshot.
    #[boxed]
    pub async fn list_files(
        &self,
        caller: &Caller,
        request: proto::ListFilesRequest,
    ) -> Result<proto::ListFilesResponse, Refusal> {
        let limit = match request.limit {
            0 => FILES_DEFAULT,
            limit if limit <= FILES_MAX => limit,
            limit => {
                return Err(Refusal::Invalid(format!(
                    "limit: {limit} is more than {FILES_MAX}"
                )));
            }
        };
        let pinned = pinned(self.lake(caller)?, &request.table, request.snapshot_id).await?;
        let files = pinned
            .contents(&request.partition_prefix)
            .await
            .map_err(refused)?;
        let (snapshot_id, files_total) =
            (pinned.snapshot_id.unwrap_or_default(), files.len() as u64);
        let files = files
            .into_iter()
            .take(usize::try_from(limit).unwrap_or(usize::MAX))
            .map(file)
            .collect();
        Ok(proto::ListFilesResponse {
            snapshot_id,
            files,
            files_total,
        })
    }

    /// The partitions of a snapshot, and the names of all tables.
    #[boxed]
    pub async fn describe_lake(
        &self,
        caller: &Caller,
        request: &proto::DescribeLakeRequest,
    ) -> Result<proto::DescribeLakeResponse, Refusal> {
        let lake = self.lake(caller)?;
        let pinned = pinned(lake, &request.table, request.snapshot_id).await?;
        let files = pinned.contents("").await.map_err(refused)?;
        let partitions = watershed_lake::partitions(&files)
            .into_iter()
            .map(partition)
            .collect();
        let tables = lake
            .tables()
            .await
            .map_err(refused)?
            .iter()
            .map(|table| table.name().to_owned())
            .collect();
        Ok(proto::DescribeLakeResponse {
            snapshot_id: pinned.snapshot_id.unwrap_or_default(),
            partitions,
            tables,
        })
    }
}

async fn pinned(lake: &Lake, table: &str, snapshot_id: i64) -> Result<Pinned, Refusal> {
    let newest = lake
        .table(table)
        .await
        .map_err(refused)?
        .pin()
        .await
        .map_err(refused)?;
    if snapshot_id == 0 {
        Ok(newest)
    } else {
        newest.at(Moment::Snapshot(snapshot_id)).map_err(refused)
    }
}

fn refused(error: LakeError) -> Refusal {
    match error {
        LakeError::NoSnapshot { .. } | LakeError::UnknownTable { .. } => {
            Refusal::NotFound(error.to_string())
        }
        _ => Refusal::unavailable(error),
    }
}

fn snapshot(one: SnapshotInfo) -> proto::LakeSnapshot {
    proto::LakeSnapshot {
        id: one.id,
        at_ms: one.at_ms,
        operation: one.operation,
        current: one.is_current,
        rows: one.rows,
        rows_added: one.rows_added,
        files: one.files,
        bytes: one.bytes,
        watermark: one
            .watermark
            .into_iter()
            .map(|(shard, seq)| (u32::from(shard.0), seq.0))
            .collect(),
    }
}

fn file(one: FileInfo) -> proto::LakeFile {
    let range = |(from, to)| proto::LakeRange { from, to };
    proto::LakeFile {
        path: one.path,
        partition: one.partition,
        content: one.content.to_owned(),
        rows: one.rows,
        bytes: one.bytes,
        shards: one.shards.map(range),
        seqs: one.seqs.map(range),
        times_us: one.times_us.map(range),
    }
}

fn partition(one: PartitionInfo) -> proto::LakePartition {
    let PartitionInfo {
        partition,
        files,
        rows,
        bytes,
        delete_files,
    } = one;
    proto::LakePartition {
        partition,
        files,
        rows,
        bytes,
        delete_files,
    }
}
