//! Reads byte ranges of a data file, unchecked. For a bucket they come from the cache, or with one round trip.
//!
//! A small file is fetched whole, nearby ranges are joined, long ones are split, and readers that
//! need the same block share its request. Local files are left to the operating system's cache.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{Shared, try_join_all};
use iceberg::io::FileIO;
use object_store::ObjectStoreExt as _;
use parquet::errors::ParquetError;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use watershed_supervision::boxed;

use super::Pinned;
use crate::cache::blocks::{BLOCK_BYTES, Blocks, FileId, SMALL_BYTES};
use crate::storage::requests::{Failure, Request, Requests};
use crate::storage::{Files, ObjectLocation, failed, health};
use crate::{FileToRead, LakeError};

const BLOCK: u64 = BLOCK_BYTES as u64;
/// Blocks that are fetched only to save a request.
const GAP_BLOCKS_MAX: u64 = 8;
/// Longer ranges are faster over several connections.
const REQUEST_BLOCKS_MAX: u64 = 64;
/// The probe of a large file fills no cache, so queries share its result for this time.
const PROBE_AGE_MAX: Duration = Duration::from_secs(1);

/// The bytes of a data file. Only [`crate::FileReader`] passes them on.
#[derive(Clone, Debug)]
pub(super) struct StoredFile {
    place: ObjectLocation,
    id: FileId,
    size: u64,
    blocks: Blocks,
    requests: Arc<Requests>,
    /// Whether fetched blocks are cached.
    keeps: bool,
    pub(super) has_missed: watch::Sender<bool>,
}

impl Pinned {
    /// Checks that the bucket serves these files, by reading from the smallest one that is not cached.
    ///
    /// # Errors
    /// When the storage fails.
    #[boxed]
    pub async fn probe(&self, files: &[FileToRead]) -> Result<(), LakeError> {
        let (blocks, requests) = (&self.files.cache().blocks, self.files.requests());
        let uncached = files
            .iter()
            .filter(|file| !blocks.has_all(FileId::of(&file.path), file.size));
        let Some(file) = uncached.min_by_key(|file| file.size) else {
            return Ok(());
        };
        let mut reader = StoredFile::new(&self.files, self.table.file_io(), &file.path, file.size)?;
        reader.has_missed = self.has_missed.clone();
        if file.size <= SMALL_BYTES as u64 {
            return reader.read_range(0..file.size).await.map(drop);
        }
        let is_due = requests
            .probed
            .lock()
            .is_none_or(|at| at.elapsed() > PROBE_AGE_MAX);
        if is_due || health::is_failing() {
            let read = requests.get(&reader.place, 0..1).await;
            read.map_err(|error| failed(&file.path, error))?;
            *requests.probed.lock() = Some(Instant::now());
        }
        Ok(())
    }

    /// The number of requests that may be in flight; `None` for a table in a folder.
    #[must_use]
    pub fn requests_max(&self) -> Option<usize> {
        let is_in_bucket = crate::storage::is_in_bucket(self.table.metadata().location());
        is_in_bucket.then_some(self.files.requests().max)
    }

    /// Whether a reader of this value, or of a clone, has had to wait for the bucket.
    #[must_use]
    pub fn has_missed(&self) -> bool {
        *self.has_missed.borrow()
    }

    /// Waits until [`Pinned::has_missed`] is true.
    #[boxed]
    pub async fn missed(&self) {
        drop(self.has_missed.subscribe().wait_for(|missed| *missed).await);
    }
}

impl StoredFile {
    pub(super) fn new(
        files: &Files,
        io: &FileIO,
        path: &str,
        size: u64,
    ) -> Result<Self, LakeError> {
        Ok(Self {
            place: files.find(io, path)?,
            id: FileId::of(path),
            size,
            blocks: files.cache().blocks.clone(),
            requests: Arc::clone(files.requests()),
            keeps: true,
            has_missed: watch::Sender::default(),
        })
    }

    /// For bytes that are needed only once: they are not cached, unless the file is small.
    pub(super) fn once(self) -> Self {
        Self {
            keeps: self.is_small(),
            ..self
        }
    }

    /// Whether a local file is missing or too short. A bucket would be slow to say so in an outage.
    pub(super) async fn is_lost_in_folder(&self) -> bool {
        let ObjectLocation { store, key, bucket } = &self.place;
        bucket.is_none()
            && match store.head(key).await {
                Ok(file) => file.size < self.size,
                Err(error) => matches!(error, object_store::Error::NotFound { .. }),
            }
    }

    fn is_small(&self) -> bool {
        self.size <= SMALL_BYTES as u64 && self.blocks.has_space()
    }

    pub(super) async fn read_range(&self, range: Range<u64>) -> Result<Bytes, LakeError> {
        let mut parts = self.read(std::slice::from_ref(&range)).await?;
        Ok(parts.pop().unwrap_or_default())
    }

    #[boxed]
    pub(super) async fn read(&self, ranges: &[Range<u64>]) -> Result<Vec<Bytes>, LakeError> {
        let ObjectLocation { store, key, bucket } = &self.place;
        let is_outside = |range: &&Range<u64>| range.start > range.end || range.end > self.size;
        if let Some(range) = ranges.iter().find(is_outside) {
            let reason = format!("{key}: bytes {range:?} of {} do not exist", self.size);
            return Err(ParquetError::EOF(reason).into());
        }
        if bucket.is_none() {
            // Each range costs two system calls, and pages and buckets often follow each other.
            let runs = || ranges.chunk_by(|one, next| one.end == next.start);
            let joined = Vec::from_iter(runs().map(|run| run[0].start..run[run.len() - 1].end));
            let read = store.get_ranges(key, &joined).await;
            let mut parts = Vec::with_capacity(ranges.len());
            for (run, mut bytes) in runs().zip(read.map_err(|error| failed(key.as_ref(), error))?) {
                for range in run {
                    let length = usize::try_from(range.end - range.start).ok();
                    let length = length.filter(|length| *length <= bytes.len());
                    let short = || {
                        let reason = format!("the file is shorter than {} bytes", self.size);
                        failed(key.as_ref(), ParquetError::EOF(reason))
                    };
                    parts.push(bytes.split_to(length.ok_or_else(short)?));
                }
            }
            return Ok(parts);
        }
        let mut wanted: BTreeSet<u64> = ranges.iter().flat_map(blocks_of).collect();
        let mut found = self.blocks.get(self.id, self.size, &wanted).await;
        wanted.retain(|number| !found.contains_key(number));
        if !wanted.is_empty() {
            self.has_missed.send_replace(true);
            if self.is_small() {
                wanted = blocks_of(&(0..self.size)).collect();
            }
            let fetched = try_join_all(self.request(wanted)).await;
            for (first, bytes) in fetched.map_err(|error| failed(key.as_ref(), error))? {
                let blocks = bytes
                    .chunks(BLOCK_BYTES)
                    .map(|block| bytes.slice_ref(block));
                found.extend((first..).zip(blocks));
            }
        }
        Ok(assemble(ranges, found))
    }

    /// Joins the requests in flight that have some of the blocks, and starts those for the others.
    fn request(&self, mut numbers: BTreeSet<u64>) -> Vec<Shared<Request>> {
        let (mut in_flight, mut requests) = (self.requests.in_flight.lock(), Vec::new());
        in_flight.retain(|(file, blocks, request)| {
            let Some(request) = request.upgrade() else {
                return false;
            };
            let has_failed = matches!(request.peek(), Some(Err(_)));
            if *file == self.id && !has_failed && numbers.range(blocks.clone()).next().is_some() {
                numbers.retain(|number| !blocks.contains(number));
                requests.push(request);
            }
            true
        });
        for blocks in runs(numbers) {
            // A task of its own releases its permit even while no reader polls it.
            let task = AbortOnDropHandle::new(tokio::spawn(self.clone().fetch(blocks.clone())));
            let request = task.map(|joined| joined.map_err(|error| Arc::new(error) as Failure)?);
            let request = request.boxed().shared();
            in_flight.extend(request.downgrade().map(|weak| (self.id, blocks, weak)));
            requests.push(request);
        }
        requests
    }

    async fn fetch(self, blocks: Range<u64>) -> Result<(u64, Bytes), Failure> {
        let range = blocks.start * BLOCK..self.size.min(blocks.end * BLOCK);
        let bytes = self.requests.get(&self.place, range.clone()).await;
        let bytes = bytes.map_err(|error| Arc::new(error) as Failure)?;
        if bytes.len() as u64 != range.end - range.start {
            let reason = format!("the file is shorter than {} bytes", self.size);
            return Err(Arc::new(ParquetError::EOF(reason)));
        }
        if self.keeps {
            self.blocks.keep(self.id, blocks.start, bytes.clone()).await;
        }
        Ok((blocks.start, bytes))
    }
}

fn blocks_of(range: &Range<u64>) -> Range<u64> {
    if range.is_empty() {
        return 0..0;
    }
    range.start / BLOCK..range.end.div_ceil(BLOCK)
}

/// The blocks of each request.
fn runs(numbers: BTreeSet<u64>) -> Vec<Range<u64>> {
    let mut runs: Vec<Range<u64>> = Vec::new();
    for number in numbers {
        match runs.last_mut() {
            Some(run)
                if number - run.end <= GAP_BLOCKS_MAX
                    && number - run.start < REQUEST_BLOCKS_MAX =>
            {
                run.end = number + 1;
            }
            _ => runs.push(number..number + 1),
        }
    }
    runs
}

/// Copies the ranges out of their blocks, which are freed on the way if the ranges are in order.
fn assemble(ranges: &[Range<u64>], mut blocks: BTreeMap<u64, Bytes>) -> Vec<Bytes> {
    let is_sorted = ranges.is_sorted_by_key(|range| range.start);
    let offset = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
    let copy = |range: &Range<u64>| {
        if is_sorted {
            blocks = blocks.split_off(&(range.start / BLOCK));
        }
        let mut bytes = Vec::with_capacity(offset(range.end - range.start));
        for (number, block) in blocks.range(blocks_of(range)) {
            let inside = |at: u64| offset(at.saturating_sub(number * BLOCK)).min(block.len());
            bytes.extend_from_slice(&block[inside(range.start)..inside(range.end)]);
        }
        Bytes::from(bytes)
    };
    ranges.iter().map(copy).collect()
}

#[cfg(test)]
mod tests;
