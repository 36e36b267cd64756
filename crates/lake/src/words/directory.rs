//! The positions of a file's segments, kept in its footer.
//!
//! The entry may have been copied from another file, so no block is skipped without reading a bucket.

use std::io::Write;
use std::ops::Range;

use parquet::errors::ParquetError;
use parquet::file::metadata::{KeyValue, ParquetMetaData};
use parquet::file::writer::SerializedFileWriter;
use serde::{Deserialize, Serialize};

use super::WORDS_VERSION;
use super::segment::{Coding, Segment};
use crate::format::attached;

pub(crate) const WORDS_KEY: &str = "watershed.words";
const VERSION: u32 = 2;

#[derive(Serialize, Deserialize)]
pub(crate) struct Directory {
    /// The version that decided what letters are.
    pub(crate) unicode: (u8, u8, u8),
    /// Whether a word with a long s is also there with an `s`.
    #[serde(default)]
    pub(crate) is_folded: bool,
    /// [`WORDS_VERSION`], or 0 if it lacks the words that values have only as lists show them.
    #[serde(default)]
    pub(crate) words: u8,
    pub(crate) block_rows: usize,
    pub(crate) groups: Vec<Group>,
}

/// The index of a row group.
#[derive(Serialize, Deserialize)]
pub(crate) struct Group {
    pub(crate) rows: usize,
    pub(crate) segments: Vec<Stored>,
}

/// A segment in the file.
#[derive(Serialize, Deserialize)]
pub(crate) struct Stored {
    pub(crate) field_id: i32,
    pub(crate) coding: Coding,
    offset: u64,
    bucket_bytes: Vec<u64>,
}

impl Directory {
    pub(crate) fn new(block_rows: usize) -> Self {
        Self {
            unicode: char::UNICODE_VERSION,
            is_folded: true,
            words: WORDS_VERSION,
            block_rows,
            groups: Vec::new(),
        }
    }

    /// Writes the segments of the row group that was just closed, given with their field ids.
    pub(crate) fn write_group<W: Write + Send>(
        &mut self,
        file: &mut SerializedFileWriter<W>,
        rows: usize,
        segments: Vec<(i32, Segment)>,
    ) -> Result<(), ParquetError> {
        let mut stored = Vec::new();
        for (field_id, Segment { coding, buckets }) in segments {
            let (offset, mut bucket_bytes) = (file.bytes_written() as u64, Vec::new());
            for bucket in buckets {
                let place = attached::write(file, &bucket)?;
                bucket_bytes.push(place.end - place.start);
            }
            stored.push(Stored {
                field_id,
                coding,
                offset,
                bucket_bytes,
            });
        }
        self.groups.push(Group {
            rows,
            segments: stored,
        });
        Ok(())
    }

    /// `None` if no column is indexed.
    pub(crate) fn footer_entry(&self) -> Option<KeyValue> {
        self.groups.iter().find(|of| !of.segments.is_empty())?;
        attached::footer_entry(WORDS_KEY, VERSION, self)
    }

    /// `None` unless the footer has an intact directory of this version and of these row groups.
    pub(crate) fn of(footer: &ParquetMetaData) -> Option<Self> {
        let directory: Self = attached::directory(footer, WORDS_KEY, VERSION)?;
        let rows = |group: &Group| {
            let is_covered = super::block_rows(group.rows) <= directory.block_rows;
            i64::try_from(group.rows).ok().filter(|_| is_covered)
        };
        let actual = footer.row_groups().iter().map(|of| Some(of.num_rows()));
        let fits = directory.block_rows > 0 && directory.groups.iter().map(rows).eq(actual);
        fits.then_some(directory)
    }
}

impl Stored {
    /// The position of the bucket that a hash belongs in.
    pub(crate) fn bucket(&self, hash: u64) -> Option<Range<u64>> {
        let (before, rest) = (self.bucket_bytes).split_at_checked(self.coding.bucket(hash))?;
        let from = (before.iter()).try_fold(self.offset, |at, bytes| at.checked_add(*bytes))?;
        Some(from..from.checked_add(*rest.first()?)?)
    }
}
