//! Derived columns: a function of one column, stored beside it in a settled file.
//! `docs/internals/decisions/derived-columns.md` describes the format.
//!
//! **Invariant:** a function cannot fail, and what it returns never changes within a version. A file
//! without the column says nothing about the value: the reader computes it.

pub(crate) mod choice;
pub(crate) mod writer;

use std::collections::{BTreeMap, HashMap};

use arrow::datatypes::{DataType, Field};
use iceberg::spec::TableMetadata;
use parquet::arrow::PARQUET_FIELD_ID_META_KEY;
use parquet::file::metadata::{FileMetaData, KeyValue};
use serde::de::DeserializeOwned;
use watershed_grouping::FINGERPRINT_ATTRIBUTE;
use watershed_schema::Column;

use crate::format::encoding::DERIVED_PREFIX;

/// The key under which a [`Derivation::Path`] has its value.
pub const DERIVED_KEY: &str = "V";
/// The names of settled files have it too, so that maintenance renews older templates.
pub(crate) const TEMPLATE_VERSION: u8 = 3;
/// The places of a sender's fingerprint. Each error group needs them, so a file with exceptions
/// derives them also if no row has one.
pub const FINGERPRINT_PATHS: [(Column, &str); 2] = [
    (Column::Attributes, FINGERPRINT_ATTRIBUTE),
    (Column::Data, "fingerprint"),
];
/// Segment's calls have these values in their JSON too.
pub(crate) const REPEATED: [Column; 3] = [Column::SessionId, Column::HttpPath, Column::HttpUrl];
const FOOTER_KEY: &str = "watershed.derived";
const REPEATS_KEY: &str = "watershed.repeats";
/// Far from the ids of both our columns and those of other engines.
const FIRST_ID: i32 = 500_000;
const COLUMNS_MAX: u8 = 64;

/// A function of a column. All results are stored as text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Derivation {
    /// A JSON object with the value at this path, as it was written, under [`DERIVED_KEY`]. If the
    /// path differs in lower case, the value at that one is under the key in lower case.
    Path(String),
    /// OTLP's number of the kind in a span's `data`.
    SpanKind,
    /// The number of spans that the one with this `data` represents.
    SpanWeight,
    /// The template of a log message.
    LogTemplate,
}

impl Derivation {
    fn is_fingerprint(&self, of: Column) -> bool {
        matches!(self, Self::Path(path) if FINGERPRINT_PATHS.contains(&(of, path)))
    }

    /// The name in [`crate::Pinned::scan_footer`]. It has the version, so no other version is found.
    #[must_use]
    pub fn name(&self, of: Column) -> String {
        let of = of.name();
        match self {
            Self::Path(path) => format!("{of}:path:1:{path}"),
            Self::SpanKind => format!("{of}:span_kind:1"),
            Self::SpanWeight => format!("{of}:span_weight:1"),
            Self::LogTemplate => format!("{of}:log_template:{TEMPLATE_VERSION}"),
        }
    }
}

/// The state of a derived column. That of a file is the greatest of its row groups.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Content {
    #[default]
    Empty,
    Complete,
    /// It lacks a value.
    Abandoned,
}

/// The state of a function's results and, unless they are stored, their hash.
pub(crate) type Outcome = (Content, u128);

/// A path that has the values of a real column in a sample. It is compared with that instead of stored.
#[derive(Debug)]
struct Repeat {
    of: Column,
    path: Derivation,
    real: Column,
}

/// The derived columns of a new file.
#[derive(Debug, Default)]
pub(crate) struct Derived {
    /// In their order.
    stored: Vec<(Column, Derivation)>,
    /// Each has two places after those: that of the path, and that of the real column.
    repeats: Vec<Repeat>,
}

impl Derived {
    /// ClickHouse refuses a file with an id above the highest of its table.
    pub(crate) fn fit_into(table: &TableMetadata) -> bool {
        let ids = FIRST_ID..FIRST_ID + i32::from(COLUMNS_MAX);
        let mut fields = table.current_schema().as_struct().fields().iter();
        table.last_column_id() >= ids.end
            && fields
                .all(|field| !ids.contains(&field.id) && !field.name.starts_with(DERIVED_PREFIX))
    }

    pub(crate) fn len(&self) -> usize {
        self.stored.len()
    }

    pub(crate) fn fields(&self) -> impl Iterator<Item = Field> {
        (0..self.len()).zip(FIRST_ID..).map(|(at, id)| {
            let id = HashMap::from([(PARQUET_FIELD_ID_META_KEY.to_owned(), id.to_string())]);
            Field::new(format!("{DERIVED_PREFIX}{at}"), DataType::Utf8, true).with_metadata(id)
        })
    }

    /// Names the complete columns. The name of an empty one could be a key that was erased.
    pub(crate) fn footer_entries(&self, outcomes: &[Outcome]) -> [Option<KeyValue>; 2] {
        let all = self.stored.iter().zip(FIRST_ID..).zip(outcomes);
        let named = all.filter(|(((of, one), _), (content, _))| match content {
            Content::Empty => one.is_fingerprint(*of),
            other => *other == Content::Complete,
        });
        let names = named.map(|(((of, one), id), _)| (id.to_string(), one.name(*of)));
        let pairs = outcomes.get(self.len()..).unwrap_or_default().chunks(2);
        let equal = (self.repeats.iter().zip(pairs))
            .filter(|(_, pair)| pair[0].0 == Content::Complete && pair[0] == pair[1])
            .map(|(one, _)| (one.path.name(one.of), one.real.name().to_owned()));
        let entry = |key: &str, all: BTreeMap<String, String>| {
            (!all.is_empty())
                .then(|| KeyValue::new(key.to_owned(), serde_json::to_string(&all).ok()))
        };
        [
            entry(FOOTER_KEY, names.collect()),
            entry(REPEATS_KEY, equal.collect()),
        ]
    }
}

fn entry<T: DeserializeOwned + Default>(file: &FileMetaData, key: &str) -> T {
    let mut entries = file.key_value_metadata().into_iter().flatten();
    let entry = entries.find(|entry| entry.key == key);
    (entry.and_then(|entry| serde_json::from_str(entry.value.as_ref()?).ok())).unwrap_or_default()
}

/// The names of a file's derived columns by field id.
pub(crate) fn names(file: &FileMetaData) -> BTreeMap<i32, String> {
    let mut names: BTreeMap<i32, String> = entry(file, FOOTER_KEY);
    names.retain(|_, name| Column::from_name(name).is_none());
    names
}

/// For the name of each path that equals a real column in all rows, the name of that column.
pub(crate) fn repeats(file: &FileMetaData) -> BTreeMap<String, String> {
    entry(file, REPEATS_KEY)
}
