//! The measure of a query's work that does not depend on the machine.

/// Counts rows of which a column is decoded.
pub(super) fn count(rows: usize) {
    metrics::counter!("watershed_query_rows_decoded_total").increment(rows as u64);
}
