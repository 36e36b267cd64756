//! Remembers the rows of a tenant in a shared file.

use std::ops::Range;
use std::sync::Arc;

use watershed_schema::TenantId;

/// A search for a tenant's rows in a file.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RowLookup {
    /// The file.
    pub path: String,
    /// The tenant.
    pub tenant: TenantId,
}

/// For each row group, the rows that may match, in order.
pub type FoundRows = Arc<[Vec<Range<usize>>]>;

pub(super) fn bytes_of(lookup: &RowLookup, rows: &FoundRows) -> usize {
    let groups = rows.iter();
    let groups = groups.map(|of| size_of_val(of) + of.capacity() * size_of::<Range<usize>>());
    lookup.tenant.as_str().len() + groups.sum::<usize>()
}
