//! The positions of a file's segments, kept in its footer.
//!
//! Other engines copy footer entries into files that they rewrite. A bucket's checksum therefore
//! covers its position, and no block is skipped without reading a bucket.

use std::io::Write;
use std::ops::Range;

use parquet::errors::ParquetError;
use parquet::file::metadata::{KeyValue, ParquetMetaData};
use parquet::file::writer::SerializedFileWriter;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::segment::{Coding, Segment};

pub(crate) const WORDS_KEY: &str = "watershed.words";
const VERSION: u32 = 2;

#[derive(Serialize, Deserialize)]
struct Envelope<'a> {
    version: u32,
    crc: u32,
    #[serde(borrow)]
    directory: &'a RawValue,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Directory {
    /// The version that decided what letters are.
    pub(crate) unicode: (u8, u8, u8),
    /// Whether a word with a long s is also there with an `s`.
    #[serde(default)]
    pub(crate) is_folded: bool,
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
                let from = file.bytes_written() as u64;
                file.write_all(&checksum(from, &bucket))?;
                file.write_all(&bucket)?;
                bucket_bytes.push(file.bytes_written() as u64 - from);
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
        let directory = serde_json::value::to_raw_value(self).ok()?;
        let envelope = Envelope {
            version: VERSION,
            crc: crc32fast::hash(directory.get().as_bytes()),
            directory: &directory,
        };
        let json = serde_json::to_string(&envelope).ok()?;
        Some(KeyValue::new(WORDS_KEY.to_owned(), json))
    }

    /// `None` unless the footer has an intact directory of this version and of these row groups.
    pub(crate) fn of(footer: &ParquetMetaData) -> Option<Self> {
        let mut entries = footer.file_metadata().key_value_metadata()?.iter();
        let entry = entries.find(|entry| entry.key == WORDS_KEY)?;
        let envelope: Envelope<'_> = serde_json::from_str(entry.value.as_ref()?).ok()?;
        let json = envelope.directory.get();
        if envelope.version != VERSION || envelope.crc != crc32fast::hash(json.as_bytes()) {
            return None;
        }
        let directory: Self = serde_json::from_str(json).ok()?;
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

/// The contents of a bucket that was read from this offset, if its checksum is right.
pub(crate) fn verified(offset: u64, stored: &[u8]) -> Option<&[u8]> {
    let (expected, bucket) = stored.split_first_chunk()?;
    (*expected == checksum(offset, bucket)).then_some(bucket)
}

fn checksum(offset: u64, bucket: &[u8]) -> [u8; 4] {
    let mut crc = crc32fast::Hasher::new();
    crc.update(&offset.to_le_bytes());
    crc.update(bucket);
    crc.finalize().to_le_bytes()
}
