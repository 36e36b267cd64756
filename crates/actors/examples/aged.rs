//! Generates an aged lake in a bucket on this machine, for a node with four shards to adopt.
//!
//! Usage: `aged PORT KEY WAREHOUSE DAYS SNAPSHOTS SESSIONS_PER_HOUR`
//!
//! Each hour has a file of spans, of logs and of product events. Half of the sessions belong to
//! `tenant-0`, the others to 199 more tenants. A user, `user-N`, has about 20 sessions in a year.
//! The last day is written and compacted commit by commit, which makes the snapshots.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use uuid::Uuid;
use watershed_catalog::SqliteCatalog;
use watershed_cluster::Ring;
use watershed_lake::storage::{Files, Keys, S3};
use watershed_lake::{
    CommitRequest, CompactionLimits, Lake, Partitioning, Rows, SnapshotRetention, StagedRange,
    integrity::archived_below,
};
use watershed_schema::{BatchBuilder, Column, DAY_US, Epoch, EventBatch, Seq, TenantId};
use watershed_test_support::commit_port::Port;
use watershed_test_support::servers::s3_at;

const HOUR_US: i64 = 3_600_000_000;
const EPOCH: Epoch = Epoch(1);
const ROWS_OF_EACH_TYPE: i64 = 10;
const FLUSHES_PER_COMPACTION: i64 = 5;

struct Generator {
    lake: Lake,
    random: fastrand::Rng,
    sessions_per_hour: i64,
}

impl Generator {
    fn session(&mut self, at_us: i64) -> EventBatch {
        let random = &mut self.random;
        let tenant = format!(
            "tenant-{}",
            if random.bool() { 0 } else { random.u32(1..200) }
        );
        let user = random.i64(0..self.sessions_per_hour * 24 * 365 / 2 / 20);
        let (session, trace) = (
            format!("{:016x}", random.u64(..)),
            format!("{:032x}", random.u128(..)),
        );
        let mut batch = BatchBuilder::new(TenantId::new(&tenant).expect("a name"), 0);
        for (kind, step) in ["trace", "log", "track"]
            .into_iter()
            .flat_map(|kind| (0..ROWS_OF_EACH_TYPE).map(move |step| (kind, step)))
        {
            batch.row(None, |row| {
                row.str(Column::Id, &format!("{:016x}", random.u64(..)));
                row.str(Column::Ns, &tenant);
                row.str(Column::EventType, kind);
                row.str(Column::EventName, &format!("{kind} {}", random.u32(..20)));
                row.int(Column::Timestamp, at_us + step);
                row.str(Column::ServiceName, &format!("service-{}", random.u32(..8)));
                row.json(
                    Column::Attributes,
                    &format!(
                        r#"{{"route":"/items/{}","plan":{}}}"#,
                        random.u32(..500),
                        user % 3
                    ),
                );
                if kind == "track" {
                    row.str(Column::AnonymousId, &format!("device-{user}"));
                    row.str(Column::SessionId, &session);
                } else {
                    row.str(Column::TraceId, &trace);
                    row.str(Column::SpanId, &format!("{:016x}", random.u64(..)));
                    row.float(Column::DurationMs, random.f64() * 100.0);
                }
                // A session starts before its user signs in.
                if kind != "log" && step > 2 {
                    row.str(Column::ActorId, &format!("user-{user}"));
                }
            });
        }
        batch.finish().expect("rows")
    }

    /// Commits the sessions of a range of time.
    async fn flush(&mut self, from_us: i64, length_us: i64) -> Result<(), Box<dyn Error>> {
        let (pinned, ring, mut runs) = (self.lake.pin().await?, Ring::new(4), BTreeMap::new());
        let sessions = (self.sessions_per_hour * length_us / HOUR_US).max(1);
        for number in 0..sessions {
            let batch = self.session(from_us + length_us / sessions * number);
            let shard = ring.owner(batch.tenant(), &[]);
            let from_seq = archived_below(&pinned.watermark, shard);
            let run = runs.entry(shard).or_insert(Rows {
                shard,
                from_seq,
                to_seq: from_seq,
                blocks: Vec::new(),
            });
            let first = run.to_seq;
            run.to_seq = Seq(first.0 + batch.len() as u64);
            run.blocks.push((first, Arc::new(batch)));
        }
        let runs = Vec::from_iter(runs.into_values());
        let mut files = self.lake.write_together(&pinned, &runs, EPOCH).await?;
        let range = |run: &Rows| StagedRange {
            shard: run.shard,
            from_seq: run.from_seq,
            to_seq: run.to_seq,
            files: std::mem::take(&mut files),
        };
        let request = CommitRequest {
            ranges: runs.iter().map(range).collect(),
            replayed: Default::default(),
            epoch: EPOCH,
            commit_id: Uuid::now_v7(),
        };
        self.lake.commit_on(Some(pinned), &request).await?;
        Ok(())
    }

    async fn compact(&self) -> Result<(), Box<dyn Error>> {
        let limits = CompactionLimits::default();
        while self
            .lake
            .compact(&limits, EPOCH)
            .await?
            .is_some_and(|done| done.has_more)
        {}
        Ok(())
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [port, key, warehouse, days, snapshots, sessions] = arguments.as_slice() else {
        return Err("usage: aged PORT KEY WAREHOUSE DAYS SNAPSHOTS SESSIONS_PER_HOUR".into());
    };
    let (days, snapshots): (i64, i64) = (days.parse()?, snapshots.parse()?);
    let s3 = S3 {
        keys: Keys::of(key, key),
        ..s3_at(([127, 0, 0, 1], port.parse()?).into())
    };
    let (files, dir) = (
        Files::new(s3).with_coarsest_partition(Partitioning::Hour),
        tempfile::tempdir()?,
    );
    let catalog = Arc::new(
        SqliteCatalog::open(
            &dir.path().join("catalog.db"),
            "watershed",
            warehouse,
            files.io(),
        )
        .await?,
    );
    let lake = Lake::open(Arc::clone(&catalog) as _)
        .await?
        .with_files(files)
        .with_updates(Arc::new(Port::new(catalog)));
    let mut generator = Generator {
        lake,
        random: fastrand::Rng::with_seed(1),
        sessions_per_hour: sessions.parse()?,
    };
    let now_us = watershed_actors::now_us();
    let last_day_us = now_us - now_us % HOUR_US - DAY_US;
    for day in (1..days).rev() {
        generator.flush(last_day_us - day * DAY_US, DAY_US).await?;
    }
    generator.compact().await?;
    let only_the_newest = SnapshotRetention {
        age: Duration::ZERO,
        count: 1,
        count_max: 1,
    };
    generator.lake.expire(&only_the_newest, EPOCH).await?;
    generator.lake.repair_statistics().await?;
    let flushes = (snapshots / (FLUSHES_PER_COMPACTION + 1) + 1) * FLUSHES_PER_COMPACTION;
    let length_us = (now_us - last_day_us) / flushes;
    for flush in 0..flushes {
        generator
            .flush(last_day_us + flush * length_us, length_us)
            .await?;
        if (flush + 1) % FLUSHES_PER_COMPACTION == 0 {
            generator.compact().await?;
        }
    }
    Ok(())
}
