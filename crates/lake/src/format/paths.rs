//! Paths of data files. Partition values are escaped, so that no path leaves the table's folder.
//! Readers take paths from manifests, so older folder layouts remain readable.

use std::fmt::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use iceberg::spec::{
    Literal, PartitionField, PartitionKey, PartitionSpec, PrimitiveLiteral, Struct,
};
use iceberg::writer::file_writer::location_generator::{FileNameGenerator, LocationGenerator};
use uuid::Uuid;
use watershed_schema::{Epoch, Seq, ShardId};

use super::s3_tables::is_in_s3_tables;
use crate::partitioning::Partitioning;

/// The parts of a file name. They differ between writers, so that a deposed leader never overwrites
/// another's file.
#[derive(Clone, Copy, Debug)]
pub struct FileName {
    /// The shard.
    pub shard: ShardId,
    /// First sequence number of the range.
    pub from_seq: Seq,
    /// First sequence number after the range.
    pub to_seq: Seq,
    /// Epoch of the writer.
    pub epoch: Epoch,
    /// Set when other rows of the range may be in files of these names.
    pub apart: Option<Uuid>,
}

impl FileName {
    /// The numbers in the name of a staged file, `SHARD-FROM-TO-EPOCH….parquet`. Other engines pad
    /// their numbers with zeros.
    pub(crate) fn of(path: &str) -> Option<Self> {
        let name = path.rsplit('/').next()?;
        let mut parts = name.strip_suffix(".parquet")?.split('-');
        let mut number = || {
            let part = parts.next()?;
            part.parse::<u64>().ok().filter(|n| n.to_string() == part)
        };
        Some(Self {
            shard: ShardId(number()?.try_into().ok()?),
            from_seq: Seq(number()?),
            to_seq: Seq(number()?),
            epoch: Epoch(number()?),
            apart: None,
        })
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Folders(pub(crate) String);

impl LocationGenerator for Folders {
    fn generate_location(&self, key: Option<&PartitionKey>, file: &str) -> String {
        let folder = key.map_or_else(|| "all".to_owned(), |key| folder(key.spec(), key.data()));
        let path = format!("{}/data/{folder}/{file}", self.0.trim_end_matches('/'));
        match path.strip_suffix(".parquet") {
            // A repeated flush could not overwrite the files of its first attempt.
            Some(stem) if is_in_s3_tables(stem) => format!("{stem}-{}.parquet", Uuid::now_v7()),
            _ => path,
        }
    }
}

/// A partition for people: `hour=2026-11-26-13/event_type=trace`.
pub(crate) fn folder(spec: &PartitionSpec, values: &Struct) -> String {
    let fields = spec.fields().iter().zip(values.iter());
    fields
        .map(|(field, value)| part(field, value))
        .collect::<Vec<_>>()
        .join("/")
}

fn part(field: &PartitionField, value: Option<&Literal>) -> String {
    let time = Partitioning::of_transform(field.transform);
    match (time, value) {
        (Some(by), Some(Literal::Primitive(PrimitiveLiteral::Int(time)))) => {
            format!("{}={}", by.as_str(), by.text(*time))
        }
        (None, Some(Literal::Primitive(PrimitiveLiteral::String(text)))) => {
            format!("{}={}", field.name, escape(text))
        }
        _ => format!("{}=null", field.name),
    }
}

/// Keeps `[A-Za-z0-9_-]`, writes every other byte as `%XX`.
fn escape(text: &str) -> String {
    text.bytes().fold(String::new(), |mut out, byte| {
        if byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-') {
            out.push(char::from(byte));
        } else {
            write!(out, "%{byte:02X}").expect("invariant: a String takes every write");
        }
        out
    })
}

/// The second file of one partition gets `-1`, the third `-2`.
#[derive(Clone, Debug)]
pub(crate) struct Names(FileName, Arc<AtomicU32>);

impl Names {
    pub(crate) fn new(name: FileName) -> Self {
        Self(name, Arc::default())
    }
}

impl FileNameGenerator for Names {
    fn generate_file_name(&self) -> String {
        let FileName {
            shard,
            from_seq,
            to_seq,
            epoch,
            apart,
        } = self.0;
        let apart = apart.map_or_else(String::new, |apart| format!("-{apart}"));
        match self.1.fetch_add(1, Ordering::Relaxed) {
            0 => format!("{shard}-{from_seq}-{to_seq}-{epoch}{apart}.parquet"),
            more => format!("{shard}-{from_seq}-{to_seq}-{epoch}{apart}-{more}.parquet"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::escape;

    #[test]
    fn no_value_leaves_its_folder() {
        assert_eq!(escape("../../x"), "%2E%2E%2F%2E%2E%2Fx");
        assert_eq!(escape("trace"), "trace");
        assert_eq!(escape("%2E=ä"), "%252E%3D%C3%A4");
    }
}
