//! A table with hourly partitions that may grow to months, and the list of the events that it holds.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::AsArray as _;
use arrow::datatypes::TimestampMicrosecondType;
use watershed_lake::storage::Files;
use watershed_lake::{
    CompactionLimits, DeleteFilter, FileFilter, FileInfo, Lake, Partitioning, Rows, ShardRows,
};
use watershed_schema::{BatchBuilder, Column, Epoch, Seq, TenantId};
use watershed_test_support::compaction::{OURS, World, sorted_inside};
use watershed_test_support::tenant;

pub(super) use watershed_schema::DAY_US;

pub(super) const EPOCH: Epoch = Epoch(1);
pub(super) const HOUR_US: i64 = 3_600_000_000;

#[derive(Clone, Copy, Debug)]
pub(super) struct Event {
    pub(super) ns: &'static str,
    pub(super) kind: &'static str,
    pub(super) at_us: i64,
}

/// Log records of one tenant at these times.
pub(super) fn logs(times_us: impl IntoIterator<Item = i64>) -> Vec<Event> {
    let (ns, kind) = ("a", "log");
    Vec::from_iter(times_us.into_iter().map(|at_us| Event { ns, kind, at_us }))
}

pub(super) struct Model {
    pub(super) world: World,
    /// The events with their sequence numbers, which are also their ids.
    pub(super) events: Vec<(u64, Event)>,
    next: u64,
}

impl Model {
    pub(super) async fn new(coarsest: Partitioning) -> Self {
        let mut model = Self {
            world: World::new().await,
            events: Vec::new(),
            next: 1,
        };
        model.allow(coarsest);
        model
    }

    pub(super) fn allow(&mut self, coarsest: Partitioning) {
        let files = Files::default().with_coarsest_partition(coarsest);
        self.world.lake = self.world.lake.clone().with_files(files);
    }

    /// The events as the shard's next run.
    pub(super) fn run(&self, events: &[Event]) -> Rows {
        let (mut blocks, mut seq) = (Vec::new(), self.next);
        for of_tenant in events.chunk_by(|a, b| a.ns == b.ns) {
            let (first, mut batch) = (Seq(seq), BatchBuilder::new(tenant(of_tenant[0].ns), 0));
            for event in of_tenant {
                batch.row(None, |row| {
                    row.str(Column::Id, &seq.to_string());
                    row.str(Column::EventType, event.kind);
                    row.str(Column::EventName, "x");
                    row.str(Column::Ns, event.ns);
                    row.str(Column::ActorId, &(seq % 4).to_string());
                    row.str(Column::TraceId, &(seq % 7).to_string());
                    row.int(Column::Timestamp, event.at_us);
                });
                seq += 1;
            }
            blocks.push((first, Arc::new(batch.finish().expect("rows"))));
        }
        Rows {
            shard: OURS,
            from_seq: Seq(self.next),
            to_seq: Seq(seq),
            blocks,
        }
    }

    pub(super) async fn append(&mut self, events: &[Event]) {
        self.world.commit_rows(&self.run(events), EPOCH).await;
        self.events
            .extend((self.next..).zip(events.iter().copied()));
        self.next += events.len() as u64;
    }

    /// Compacts until a round reports that nothing is left; returns the number of rounds.
    pub(super) async fn compact(&self, limits: &CompactionLimits) -> usize {
        let round = async || {
            let done = Box::pin(self.world.lake.compact(limits, EPOCH)).await;
            done.expect("compacts")
        };
        let mut rounds = 0;
        while let Some(done) = round().await {
            rounds += 1;
            assert!(done.files_before <= limits.files_max, "{done:?}");
            if !done.has_more {
                assert_eq!(round().await, None, "the last round left work");
            }
        }
        rounds
    }

    /// Deletes until nothing is left, and returns the number of files that were written.
    pub(super) async fn delete(&self, filter: &DeleteFilter) -> usize {
        let (limits, mut written) = (CompactionLimits::default(), 0);
        let round = || Box::pin(self.world.lake.delete(filter, &limits, EPOCH));
        while let Some(done) = round().await.expect("deletes") {
            written += done.files_after;
        }
        written
    }

    pub(super) async fn files(&self) -> Vec<FileInfo> {
        let pinned = self.world.lake.pin().await.expect("pins");
        pinned.contents("").await.expect("lists")
    }

    /// The time of each file's partition.
    pub(super) async fn periods(&self) -> Vec<String> {
        let period = |file: &FileInfo| file.partition.split('/').next().map(str::to_owned);
        self.files().await.iter().filter_map(period).collect()
    }

    /// Checks the rows, the order inside files, and that pruning by time and position keeps each row's file.
    pub(super) async fn check(&self, lake: &Lake) {
        let pinned = lake.pin().await.expect("pins");
        let expected = self.events.iter().map(|(seq, event)| (*seq, event.at_us));
        assert_eq!(stored(lake).await, Vec::from_iter(expected));
        for file in pinned.files(&FileFilter::default()).await.expect("lists") {
            sorted_inside(&file);
        }
        let all = pinned.contents("").await.expect("lists");
        for file in &all {
            let (first, last) = file.times_us.expect("bounds");
            for at_us in [first, last] {
                let time = chrono::DateTime::from_timestamp_micros(at_us).expect("a time");
                let listed = file.partition.split(['=', '/']).nth(1).expect("a period");
                let hour = time.format("%Y-%m-%d-%H").to_string();
                assert!(hour.starts_with(listed), "{file:?}");
                let filter = FileFilter {
                    from_us: Some(at_us),
                    to_us: Some(at_us + 1),
                    ..FileFilter::default()
                };
                let found = pinned.files(&filter).await.expect("lists");
                let overlaps = |other: &&FileInfo| {
                    (other.times_us).is_some_and(|(from, to)| (from..=to).contains(&at_us))
                };
                assert_eq!(
                    BTreeSet::from_iter(found.iter().map(|file| &file.path)),
                    all.iter().filter(overlaps).map(|file| &file.path).collect()
                );
            }
        }
        for (seq, event) in self.events.iter().step_by(self.events.len() / 20 + 1) {
            let wanted = ShardRows {
                tenant: TenantId::new(event.ns).expect("a name"),
                shard: OURS,
                from: Seq(*seq),
                to: Seq(seq + 1),
                from_us: Some(event.at_us),
            };
            let found = pinned.files_of_shard(&wanted).await.expect("lists");
            assert!(!found.is_empty(), "a stream finds {seq}");
        }
    }
}

/// The id and time of every row, in order.
pub(super) async fn stored(lake: &Lake) -> Vec<(u64, i64)> {
    let table = lake.pin().await.expect("pins").table;
    let scan = table.scan().select(["id", "timestamp"]);
    let mut rows = Vec::new();
    for batch in watershed_test_support::iceberg_reader::read(scan).await {
        let ids = batch.column(0).as_string::<i32>().iter().flatten();
        let times = batch.column(1).as_primitive::<TimestampMicrosecondType>();
        let ids = ids.map(|id| id.parse::<u64>().expect("a number"));
        rows.extend(ids.zip(times.values().iter().copied()));
    }
    rows.sort_unstable();
    rows
}
