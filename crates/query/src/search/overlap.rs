//! The number of files of a bucket that a search reads at once.

use futures::FutureExt as _;
use futures::future::select_all;
use watershed_lake::Pinned;

use crate::runtime::Scope;

/// The size of the files that are examined at first. It grows with those that were not enough.
const FIRST_BYTES: u64 = 32 << 20;
const GROWTH: u64 = 4;
/// The limit of the first step, which reads few columns, and of the second.
const EXAMINED_BYTES_MAX: u64 = 512 << 20;
const READ_BYTES_MAX: u64 = 128 << 20;

pub(super) struct Overlap<'a>(pub(super) &'a [Pinned]);

impl Overlap<'_> {
    /// Whether the first step may have `files` files of `bytes` in progress after `examined_bytes`.
    /// While all is cached, more files at once would only be wasted work.
    pub(super) fn allows(&self, files: usize, bytes: u64, examined_bytes: u64) -> bool {
        let bytes_max = (FIRST_BYTES + GROWTH * examined_bytes).min(EXAMINED_BYTES_MAX);
        self.has_missed()
            && files <= self.requests_max()
            && bytes <= bytes_max.min(spare_bytes().saturating_mul(GROWTH))
    }

    /// The files of up to `file_bytes` that the second step may read at once.
    pub(super) fn files(&self, file_bytes: u64) -> usize {
        let fitting = READ_BYTES_MAX.min(spare_bytes()) / file_bytes.max(1);
        let fitting = usize::try_from(fitting).unwrap_or(usize::MAX);
        fitting.min(self.requests_max())
    }

    /// Waits for the first cache miss; indefinitely if there has been one.
    pub(super) async fn first_miss(&self) {
        if self.requests_max() == 0 || self.has_missed() {
            return std::future::pending().await;
        }
        select_all(self.0.iter().map(|table| table.missed().boxed())).await;
    }

    fn has_missed(&self) -> bool {
        self.0.iter().any(Pinned::has_missed)
    }

    fn requests_max(&self) -> usize {
        let limits = self.0.iter().filter_map(Pinned::requests_max);
        limits.max().unwrap_or(0)
    }
}

fn spare_bytes() -> u64 {
    Scope::current().spare_bytes() as u64
}
