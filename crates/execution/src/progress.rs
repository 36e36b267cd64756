//! The progress of a query: counters of planned and completed reads.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use watershed_lake::FileToRead;
use watershed_schema::proto;

/// Counts of one query. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Progress(Arc<Counts>);

#[derive(Debug, Default)]
struct Counts {
    hot_events: Part,
    lake_events: Part,
    lake_files: Part,
}

#[derive(Debug, Default)]
struct Part {
    planned: AtomicU64,
    read: AtomicU64,
}

impl Progress {
    /// The progress so far. In the hot tier it counts positions, including skipped ones and those of other tenants.
    #[must_use]
    pub fn so_far(&self) -> proto::Progress {
        let Counts {
            hot_events,
            lake_events,
            lake_files,
        } = &*self.0;
        let [planned, read] = [
            |part: &Part| part.planned.load(Ordering::Relaxed),
            |part: &Part| part.read.load(Ordering::Relaxed),
        ];
        proto::Progress {
            hot_events_planned: planned(hot_events),
            hot_events: read(hot_events),
            lake_events_planned: planned(lake_events),
            lake_events: read(lake_events),
            lake_files_planned: planned(lake_files),
            lake_files: read(lake_files),
            elapsed_ms: 0,
        }
    }

    /// Resets the counters for a new attempt.
    pub fn begin(&self) {
        for part in self.parts() {
            part.planned.store(0, Ordering::Relaxed);
            part.read.store(0, Ordering::Relaxed);
        }
    }

    /// The hot events, lake events and files that were read since the last call.
    pub fn take_reads(&self) -> [u64; 3] {
        self.parts()
            .map(|part| part.read.swap(0, Ordering::Relaxed))
    }

    /// Adds the reads of another node.
    pub fn add_reads(&self, reads: [u64; 3]) {
        for (part, read) in self.parts().into_iter().zip(reads) {
            part.read.fetch_add(read, Ordering::Relaxed);
        }
    }

    /// Plans the reading of so many events, for a reader that counts them itself.
    #[must_use]
    pub fn plan(&self, events: u64) -> Planned {
        self.0
            .lake_events
            .planned
            .fetch_add(events, Ordering::Relaxed);
        Planned {
            progress: self.clone(),
            events,
            read: AtomicU64::new(0),
        }
    }

    fn parts(&self) -> [&Part; 3] {
        [&self.0.hot_events, &self.0.lake_events, &self.0.lake_files]
    }

    pub(crate) fn plan_hot(&self, events: u64) {
        self.0
            .hot_events
            .planned
            .fetch_add(events, Ordering::Relaxed);
    }

    pub(crate) fn read_hot(&self, events: u64) {
        self.0.hot_events.read.fetch_add(events, Ordering::Relaxed);
    }

    /// A file of the lake will be read.
    pub(crate) fn plan_file(&self, events: u64) {
        self.0.lake_files.planned.fetch_add(1, Ordering::Relaxed);
        self.0
            .lake_events
            .planned
            .fetch_add(events, Ordering::Relaxed);
    }

    /// Some bytes of a file were read. The offsets of rows are unknown; parts add up to all rows.
    pub(crate) fn read_bytes(&self, file: &FileToRead, bytes: &Range<u64>) {
        let before = |byte: u64| file.rows * byte.min(file.size) / file.size.max(1);
        let (events, is_last) = (
            before(bytes.end) - before(bytes.start),
            bytes.end >= file.size,
        );
        self.0
            .lake_files
            .read
            .fetch_add(u64::from(is_last), Ordering::Relaxed);
        self.0.lake_events.read.fetch_add(events, Ordering::Relaxed);
    }
}

/// Events that may be read. Those that were not needed count as read when it is dropped.
#[derive(Debug)]
pub struct Planned {
    progress: Progress,
    events: u64,
    read: AtomicU64,
}

impl Planned {
    /// So many of them have been read in all.
    pub fn reach(&self, events: u64) {
        let before = self.read.fetch_max(events, Ordering::Relaxed);
        self.progress
            .add_reads([0, events.saturating_sub(before), 0]);
    }
}

impl Drop for Planned {
    fn drop(&mut self) {
        self.reach(self.events);
    }
}
