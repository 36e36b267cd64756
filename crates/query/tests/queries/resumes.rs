//! A resume reads the files that it has missed, although each file has shards with unequal positions.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use watershed_lake::{
    CACHE_BYTES_DEFAULT, CompactionLimits, DeleteFilter, Rows, ShardRows, SnapshotRetention,
    StagedRange,
};
use watershed_schema::{BatchBuilder, Column, Epoch, Seq, ShardId};
use watershed_test_support::tenant;

use crate::history::{history, reported};
use crate::support::cold::{Cold, HOUR_US};

/// Each has a shard, and so many rows in each step.
const TENANTS: [(&str, u64); 2] = [("main", 20), ("zeta", 1)];

/// Commits the rows of these steps. An hour has two, and one file.
async fn flush(cold: &Cold, steps: Range<u64>, has_positions: bool) {
    let run = |(shard, (name, rows)): (u16, (&str, u64))| {
        let (mut batch, seqs) = (
            BatchBuilder::new(tenant(name), 0),
            steps.start * rows..steps.end * rows,
        );
        for number in seqs.clone() {
            batch.row(None, |row| {
                row.str(Column::Id, &format!("{name} {}", number + 1));
                row.str(Column::Ns, name);
                row.str(Column::EventType, "log");
                row.str(Column::EventName, "n");
                row.int(
                    Column::Timestamp,
                    (number / rows).cast_signed() * HOUR_US / 2,
                );
                row.str(Column::ActorId, &format!("user {}", number + 1));
            });
        }
        Rows {
            shard: ShardId(shard),
            from_seq: Seq(seqs.start + 1),
            to_seq: Seq(seqs.end + 1),
            blocks: vec![(
                Seq(seqs.start + 1),
                Arc::new(batch.finish().expect("succeeds")),
            )],
        }
    };
    let (runs, pinned) = (
        Vec::from_iter((0..).zip(TENANTS).map(run)),
        cold.lake.pin().await.expect("succeeds"),
    );
    let mut files = cold
        .lake
        .write_together(&pinned, &runs, Epoch(1))
        .await
        .expect("succeeds");
    for file in files.shared.iter_mut().filter(|_| !has_positions) {
        file.0 = file.0.replace("\"nan_value_counts\"", "\"ignored\"");
    }
    let range = |run: &Rows| StagedRange {
        shard: run.shard,
        from_seq: run.from_seq,
        to_seq: run.to_seq,
        files: std::mem::take(&mut files),
    };
    cold.commit(runs.iter().map(range).collect()).await;
}

async fn by_hours() -> Cold {
    let mut cold = Cold::new().await;
    let files = watershed_lake::storage::Files::default().with_local(Arc::clone(&cold.store) as _);
    let files = files.with_coarsest_partition(watershed_lake::Partitioning::Hour);
    cold.lake = crate::support::cold::open_with(&cold.dir, files).await;
    cold
}

fn of_zeta(from: u64) -> ShardRows {
    ShardRows {
        tenant: tenant("zeta"),
        shard: ShardId(1),
        from: Seq(from),
        to: Seq(1_000_000),
        from_us: None,
    }
}

/// With empty caches: the positions of the quiet tenant, and the files with this ending that were read.
async fn resume(cold: &Cold, from: u64, ending: &str) -> (Vec<u64>, usize) {
    let engine = cold.restarted(CACHE_BYTES_DEFAULT).await;
    cold.store.take("");
    let events = reported(&mut history(&engine, of_zeta(from)).await, Seq(from)).await;
    assert!(events.iter().all(|(seq, id)| *id == format!("zeta {seq}")));
    (
        events.iter().map(|it| it.0).collect(),
        cold.store.take(ending).len(),
    )
}

async fn forget_snapshots(cold: &Cold) {
    let only_the_newest = SnapshotRetention {
        age: Duration::ZERO,
        count: 1,
        count_max: 1,
    };
    cold.lake
        .expire(&only_the_newest, Epoch(1))
        .await
        .expect("succeeds");
}

#[tokio::test(flavor = "multi_thread")]
async fn positions_are_written_and_survive_merges_and_deletions() {
    let (cold, limits) = (by_hours().await, CompactionLimits::default());
    for steps in [0..7, 7..15, 15..23, 23..24] {
        flush(&cold, steps, true).await;
    }
    assert_eq!(resume(&cold, 24, "-m0.avro").await, (vec![24], 1));
    forget_snapshots(&cold).await;
    assert_eq!(resume(&cold, 22, ".parquet").await, (vec![22, 23, 24], 3));
    cold.lake.compact(&limits, Epoch(1)).await.unwrap().unwrap();
    assert_eq!(resume(&cold, 22, ".parquet").await, (vec![22, 23, 24], 2));
    for user in ["user 5", "user 23"] {
        let filter = DeleteFilter::Tenant {
            ns: "zeta".to_owned(),
            rows: Some(user.to_owned()).into(),
        };
        cold.lake.delete(&filter, &limits, Epoch(1)).await.unwrap();
    }
    assert_eq!(resume(&cold, 22, ".parquet").await, (vec![22, 24], 2));
    assert_eq!(cold.lake.repair_statistics().await.unwrap(), 0);
    let of_another = ShardRows {
        tenant: tenant("main"),
        ..of_zeta(1)
    };
    assert_eq!(
        reported(&mut history(&cold.engine(), of_another).await, Seq(1)).await,
        []
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn files_of_earlier_releases_get_positions() {
    let cold = by_hours().await;
    flush(&cold, 0..24, false).await;
    assert_eq!(resume(&cold, 23, ".parquet").await, (vec![23, 24], 12));
    assert_eq!(cold.lake.repair_statistics().await.unwrap(), 12);
    assert_eq!(resume(&cold, 23, ".parquet").await, (vec![23, 24], 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_file_keeps_no_other_from_its_positions() {
    let cold = by_hours().await;
    flush(&cold, 0..24, false).await;
    let pinned = cold.lake.pin().await.unwrap();
    let files = pinned.files_of_shard(&of_zeta(1)).await.unwrap();
    let path = files[0].file.path.trim_start_matches("file://");
    let intact = std::fs::read(path).unwrap();
    std::fs::remove_file(path).unwrap();
    assert_eq!(cold.lake.repair_some_statistics().await.unwrap(), 11);
    cold.lake.repair_statistics().await.unwrap_err();
    std::fs::write(path, intact).unwrap();
    assert_eq!(cold.lake.repair_statistics().await.unwrap(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn replay_advances_after_one_wave_of_files_also_without_a_match() {
    let cold = by_hours().await;
    flush(&cold, 0..80, true).await;
    let engine = cold.restarted(CACHE_BYTES_DEFAULT).await;
    let nothing = vec![(Column::EventName, vec!["other".to_owned()])];
    let mut reading = engine.history(of_zeta(1), nothing).await.unwrap().unwrap();
    cold.store.take("");
    let step = reading.next_step().await.unwrap().unwrap();
    assert_eq!(
        (
            step.blocks.len(),
            step.to,
            cold.store.take(".parquet").len()
        ),
        (0, Seq(33), 16)
    );
    assert_eq!(resume(&cold, 1, ".parquet").await, ((1..=80).collect(), 40));
}

/// The caller's threads are those of the node, which also send its heartbeats.
#[tokio::test(flavor = "multi_thread")]
async fn files_are_read_on_the_threads_of_streams() {
    let cold = by_hours().await;
    flush(&cold, 0..4, true).await;
    let threads = || Vec::from_iter(std::mem::take(&mut *cold.store.threads.lock().unwrap()));
    threads();
    assert_eq!(resume(&cold, 3, ".parquet").await, (vec![3, 4], 1));
    assert_eq!(threads(), ["stream-sql"]);
    let engine = cold.restarted(CACHE_BYTES_DEFAULT).await;
    let first = engine.first_in_lake(of_zeta(3)).await.unwrap();
    assert_eq!(first, Some(Seq(3)));
    assert_eq!(threads(), ["stream-sql"]);
}
