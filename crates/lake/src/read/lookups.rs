//! Remembers the rows of a file that have a tenant or an id. A search page asks for the same id
//! several times: for its list, its facets and each further page.

use std::ops::Range;
use std::sync::Arc;

use watershed_schema::Column;

use super::Pinned;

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

impl Pinned {
    /// The cached result of a lookup, or that of `find`, which is then cached.
    ///
    /// # Errors
    /// Those of `find`.
    pub async fn rows_of<E>(
        &self,
        lookup: RowLookup,
        find: impl Future<Output = Result<FoundRows, E>>,
    ) -> Result<FoundRows, E> {
        let kept = &self.files.cache().lookups;
        if let Some(rows) = kept.get(&lookup).await {
            return Ok(rows);
        }
        let rows = find.await?;
        kept.insert(lookup, Arc::clone(&rows)).await;
        Ok(rows)
    }
}

pub(super) fn bytes_of(lookup: &RowLookup, rows: &FoundRows) -> usize {
    let values = lookup.values.iter();
    let values = values.map(|value| size_of::<String>() + value.len());
    let groups = rows.iter();
    let groups = groups.map(|of| size_of_val(of) + of.capacity() * size_of::<Range<usize>>());
    values.chain(groups).sum()
}
