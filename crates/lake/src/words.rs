//! The word index of a merged file: for each word of some text columns, the blocks of rows that
//! may contain it. `docs/internals/decisions/word-index.md` describes the format.
//!
//! The index may name too many blocks, never too few. Whatever cannot be verified means all blocks.

mod bits;
pub(crate) mod collector;
pub(crate) mod condition;
pub(crate) mod directory;
pub(crate) mod segment;
pub(crate) mod tokens;

use watershed_schema::Column;

/// Rises when an index gains words that searches need, so that older files settle again.
pub(crate) const WORDS_VERSION: u8 = 1;

/// The columns whose words are indexed. Files of earlier releases have only the first of them.
pub(crate) const COLUMNS: [Column; 16] = [
    Column::LogMessage,
    Column::ErrorMessage,
    Column::Attributes,
    Column::Properties,
    Column::Traits,
    Column::EventName,
    Column::ServiceName,
    Column::ErrorType,
    Column::HttpPath,
    Column::ActorId,
    Column::ActorName,
    Column::HttpMethod,
    Column::DbStatement,
    Column::DbRowId,
    Column::DbAfter,
    Column::PageTitle,
];
/// Those with many words in a row, and therefore with large segments.
pub(crate) const LONG: &[Column] = COLUMNS.split_at(4).0;
/// The columns whose whole values are indexed.
pub(crate) const KEYS: [Column; 2] = [Column::ActorId, Column::AnonymousId];

/// A set of the blocks of one row group, with a bit for each.
pub(crate) type Blocks = u128;

/// The rows of a block, in files whose row groups have at most so many.
pub(crate) fn block_rows(group_rows_max: usize) -> usize {
    group_rows_max.div_ceil(Blocks::BITS as usize)
}

/// The members of a set, in order.
pub(crate) fn members(mut set: Blocks) -> impl Iterator<Item = u32> {
    std::iter::from_fn(move || {
        let next = (set != 0).then(|| set.trailing_zeros())?;
        set &= set - 1;
        Some(next)
    })
}
