//! Lists of bytes that grow in chunks, and move to a spill file when memory is short.

use std::ops::Range;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::execution::memory_pool::{
    MemoryConsumer, MemoryLimit, MemoryPool, MemoryReservation,
};

use crate::packs::PADDING;
use crate::runtime::Scope;
use crate::runtime::disk::SpillFile;

/// Each chunk of a part is twice as large as the one before, within these sizes.
const CHUNK_BYTES_MIN: usize = 128;
const CHUNK_BYTES_MAX: usize = 32 << 10;

#[derive(Default)]
struct Part {
    chunks: Vec<Vec<u8>>,
    spilled: Vec<Range<u64>>,
}

pub(super) struct Parts {
    all: Vec<Part>,
    file: Option<Arc<SpillFile>>,
    memory: MemoryReservation,
    chunk_bytes: usize,
    chunk_bytes_max: usize,
    /// The memory that cannot spill.
    pub(super) other_bytes: usize,
}

impl Parts {
    pub(super) fn new(pool: &Arc<dyn MemoryPool>, count: usize) -> Self {
        Self {
            all: Vec::from_iter((0..count).map(|_| Part::default())),
            file: None,
            memory: MemoryConsumer::new("timelines").register(pool),
            chunk_bytes: 0,
            chunk_bytes_max: match pool.memory_limit() {
                // The joins of such a plan count on most of the memory.
                MemoryLimit::Finite(bytes) if Scope::current().is_spilling() => bytes / 8,
                MemoryLimit::Finite(bytes) => bytes / 2,
                _ => usize::MAX,
            },
            other_bytes: 0,
        }
    }

    /// The last chunk of a part, which has space for this many more bytes.
    #[inline]
    pub(super) fn space(&mut self, part: usize, bytes: usize) -> &mut Vec<u8> {
        let (chunks, bytes) = (&mut self.all[part].chunks, bytes + PADDING.len());
        let (used, size) = (chunks.last()).map_or((0, 0), |last| (last.len(), last.capacity()));
        if used + bytes > size {
            let size = (2 * size)
                .clamp(CHUNK_BYTES_MIN, CHUNK_BYTES_MAX)
                .max(bytes);
            chunks.push(Vec::with_capacity(size));
            self.chunk_bytes += size;
        }
        chunks.last_mut().expect("invariant: it has a chunk")
    }

    /// Reserves its memory and `more`, and spills if that is too much.
    pub(super) fn fit(&mut self, more: usize) -> Result<()> {
        let reserve =
            |all: &Self| (all.memory).try_resize(all.chunk_bytes + all.other_bytes + more);
        if self.chunk_bytes <= self.chunk_bytes_max && reserve(self).is_ok() {
            return Ok(());
        }
        let scope = Scope::current();
        if scope.has_disk() {
            let file = self.file.take().map_or_else(|| scope.spill_file(), Ok)?;
            for part in self.all.iter_mut().filter(|part| !part.chunks.is_empty()) {
                part.spilled
                    .push(file.append(&std::mem::take(&mut part.chunks).concat())?);
                self.other_bytes += size_of::<Range<u64>>();
            }
            (self.file, self.chunk_bytes) = (Some(file), 0);
        }
        reserve(self)
    }

    /// Empties a part. Each chunk ends with [`PADDING`].
    pub(super) fn take(&mut self, part: usize) -> Result<Vec<Vec<u8>>> {
        let Part {
            mut chunks,
            spilled,
        } = std::mem::take(&mut self.all[part]);
        self.chunk_bytes -= chunks.iter().map(Vec::capacity).sum::<usize>();
        if let Some(file) = &self.file {
            for place in spilled {
                chunks.push(file.read(place)?);
            }
        }
        for chunk in &mut chunks {
            chunk.reserve_exact(PADDING.len());
            chunk.extend(PADDING);
        }
        Ok(chunks)
    }
}
