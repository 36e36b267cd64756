//! Remembers the rows of a file that have a tenant or an id. A search page asks for the same id
//! several times: for its list, its facets and each further page.

use std::ops::Range;
use std::sync::Arc;

use watershed_schema::Column;

/// A search for values in one column of a file.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RowLookup {
    /// The file.
    pub path: String,
    /// The column.
    pub column: Column,
    /// A row matches if it has one of these.
    pub values: Vec<String>,
}

/// For each row group, the rows that may match, in order.
pub type FoundRows = Arc<[Vec<Range<usize>>]>;

pub(super) fn bytes_of(lookup: &RowLookup, rows: &FoundRows) -> usize {
    let values = lookup.values.iter();
    let values = values.map(|value| size_of::<String>() + value.len());
    let groups = rows.iter();
    let groups = groups.map(|of| size_of_val(of) + of.capacity() * size_of::<Range<usize>>());
    values.chain(groups).sum()
}
