//! The facts that a data file's statistics prove. Pruning, deletion, retention, compaction and the
//! single-tenant shortcut read statistics only through this module.
//!
//! A bound is not a value: long strings are truncated, downwards in the lower bound and upwards in
//! the upper one. A missing bound or count proves nothing.
//!
//! Earlier releases left row groups with truncated statistics out of a file's string bounds, and
//! still do so during a rolling upgrade. They never set `sort_order_id` in a manifest entry, and this
//! release always does. The string bounds of an entry without it are therefore ignored, unless the
//! file has a single row group, until [`crate::Lake::repair_statistics`] has replaced them.

pub(crate) mod field_names;
pub(crate) mod footer;
pub(crate) mod positions;

use std::collections::{BTreeSet, HashMap};
use std::ops::Bound;

use iceberg::spec::{DataFile, Datum, PrimitiveLiteral};
use watershed_schema::{Column, Kind, seen};

use crate::schema::id;

/// Iceberg's reserved id of the unsorted order, which is valid for any file of any table.
pub(crate) const SORT_ORDER_ID: i32 = 0;

/// Columns whose bounds are kept in memory.
const NUMBERS: [Column; 3] = [Column::Timestamp, Column::Shard, Column::Sequence];
const TEXTS: [Column; 7] = [
    Column::Ns,
    Column::EventType,
    Column::ActorId,
    Column::AnonymousId,
    Column::TraceId,
    Column::SessionId,
    Column::Id,
];

/// The reliable statistics of one data file. The default proves nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct FileStatistics {
    numbers: [Option<(i64, i64)>; NUMBERS.len()],
    max_seen_us: Option<i64>,
    texts: [TextBounds; TEXTS.len()],
    /// In the order of the column ids, which start at 1.
    nulls: Vec<Nulls>,
    nan_columns: Vec<Column>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
struct TextBounds {
    lower: Option<Box<str>>,
    upper: Option<Box<str>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
enum Nulls {
    None,
    All,
    Possible,
}

/// Whether the string and binary bounds of a manifest entry may miss values of the file.
pub(crate) fn needs_repair(file: &DataFile) -> bool {
    file.sort_order_id().is_none() && file.split_offsets().is_none_or(|groups| groups.len() != 1)
}

/// Whether these bounds are those of a file with several shards, which needs [`positions`].
pub(crate) fn has_several_shards(lower: &HashMap<i32, Datum>, upper: &HashMap<i32, Datum>) -> bool {
    number(lower, Column::Shard) != number(upper, Column::Shard)
}

impl FileStatistics {
    pub(crate) fn of(file: &DataFile) -> Self {
        let (lower, upper) = (file.lower_bounds(), file.upper_bounds());
        let nulls = |column: &Column| match file.null_value_counts().get(&id(*column)) {
            Some(0) => Nulls::None,
            Some(nulls) if *nulls == file.record_count() => Nulls::All,
            _ => Nulls::Possible,
        };
        let may_be_nan = |column: &Column| {
            column.kind() == Kind::Float
                && nulls(column) != Nulls::All
                && file.nan_value_counts().get(&id(*column)) != Some(&0)
        };
        let texts = if needs_repair(file) {
            Default::default()
        } else {
            TEXTS.map(|column| TextBounds {
                lower: text(lower, column),
                upper: text(upper, column),
            })
        };
        let is_imported = nulls(&Column::WorkflowId) == Nulls::None
            && !needs_repair(file)
            && [lower, upper].iter().all(|bounds| {
                text(bounds, Column::WorkflowId).is_some_and(|id| seen::is_import(&id))
            });
        let newest = number(upper, Column::Timestamp).zip(number(upper, Column::IngestedAt));
        Self {
            max_seen_us: newest.map(|(own, arrived)| seen::at_us(own, Some(arrived), is_imported)),
            numbers: NUMBERS.map(|column| number(lower, column).zip(number(upper, column))),
            texts,
            nulls: Column::ALL.iter().map(nulls).collect(),
            nan_columns: Column::ALL.iter().copied().filter(may_be_nan).collect(),
        }
    }

    /// Inclusive bounds of `timestamp`, `_shard` or `_seq`.
    #[must_use]
    pub fn range(&self, column: Column) -> Option<(i64, i64)> {
        self.numbers[NUMBERS.iter().position(|kept| *kept == column)?]
    }

    /// The first and the last `timestamp`, if every row has one.
    #[must_use]
    pub fn times_us(&self) -> Option<(i64, i64)> {
        (self.range(Column::Timestamp)).filter(|_| self.nulls(Column::Timestamp) == Nulls::None)
    }

    /// A time after which rules see none of its events for the first time.
    #[must_use]
    pub fn max_seen_us(&self) -> i64 {
        self.max_seen_us.unwrap_or(i64::MAX)
    }

    /// Inclusive bounds of a string column.
    pub(crate) fn text_range(&self, column: Column) -> Option<(&str, &str)> {
        let bounds = self.text_bounds(column)?;
        bounds.lower.as_deref().zip(bounds.upper.as_deref())
    }

    /// False only if no row has this value.
    #[must_use]
    pub fn may_contain(&self, column: Column, value: &str) -> bool {
        !self.is_all_null(column)
            && self.text_bounds(column).is_none_or(|bounds| {
                bounds.lower.as_deref().is_none_or(|lower| lower <= value)
                    && bounds.upper.as_deref().is_none_or(|upper| value <= upper)
            })
    }

    /// False only if no row has one of these values.
    pub(crate) fn may_contain_any(&self, column: Column, values: &BTreeSet<String>) -> bool {
        let lower = self.text_bounds(column).and_then(|of| of.lower.as_deref());
        let from = (Bound::Included(lower.unwrap_or("")), Bound::Unbounded);
        (values.range::<str, _>(from).next()).is_some_and(|least| self.may_contain(column, least))
    }

    /// The value that every row has.
    #[must_use]
    pub fn only_value(&self, column: Column) -> Option<&str> {
        let (lower, upper) = self.text_range(column)?;
        (lower == upper && self.nulls(column) == Nulls::None).then_some(lower)
    }

    /// True only if the column is null in every row.
    #[must_use]
    pub fn is_all_null(&self, column: Column) -> bool {
        self.nulls(column) == Nulls::All
    }

    /// Approximate size in memory.
    pub(crate) fn memory_bytes(&self) -> usize {
        let texts = self.texts.iter().flat_map(|of| [&of.lower, &of.upper]);
        size_of::<Self>() + self.nulls.len() + texts.flatten().map(|text| text.len()).sum::<usize>()
    }

    fn text_bounds(&self, column: Column) -> Option<&TextBounds> {
        Some(&self.texts[TEXTS.iter().position(|kept| *kept == column)?])
    }

    fn nulls(&self, column: Column) -> Nulls {
        let known = self.nulls.get(usize::from(column.id()) - 1);
        known.copied().unwrap_or(Nulls::Possible)
    }
}

/// Decodes a bound of a column whose bounds are kept, or give [`FileStatistics::max_seen_us`].
pub(crate) fn kept_bound(field_id: i32, bytes: &[u8]) -> Option<Datum> {
    let column = Column::from_id(field_id.try_into().ok()?)?;
    if TEXTS.contains(&column) || column == Column::WorkflowId {
        return str::from_utf8(bytes).ok().map(Datum::string);
    }
    let short = || bytes.try_into().ok().map(i32::from_le_bytes).map(i64::from);
    let number = bytes.try_into().ok().map(i64::from_le_bytes).or_else(short);
    number
        .filter(|_| NUMBERS.contains(&column) || column == Column::IngestedAt)
        .map(Datum::long)
}

fn number(bounds: &HashMap<i32, Datum>, column: Column) -> Option<i64> {
    match bounds.get(&id(column))?.literal() {
        PrimitiveLiteral::Int(number) => Some(i64::from(*number)),
        PrimitiveLiteral::Long(number) => Some(*number),
        _ => None,
    }
}

fn text(bounds: &HashMap<i32, Datum>, column: Column) -> Option<Box<str>> {
    match bounds.get(&id(column))?.literal() {
        PrimitiveLiteral::String(text) => Some(text.as_str().into()),
        _ => None,
    }
}
