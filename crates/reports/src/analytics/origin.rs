//! The source, the campaign and the entry page of a visit.

use datafusion::logical_expr::Expr;
use watershed_panels::Origin;
use watershed_query::QueryError;
use watershed_query::analysis::{Entry, visits};

/// The value of a visit that begins with this page view. Only other events have none.
pub(super) fn label(origin: Origin) -> Result<Expr, QueryError> {
    let label = match origin {
        Origin::Source => visits::source(),
        Origin::Campaign => visits::campaign(),
        Origin::EntryPage => visits::entry_page(),
    };
    label.map_err(QueryError::internal)
}

/// The [`label`] of a session's first page view, or the number for no text.
pub(super) fn of_session(session: &[Entry]) -> u32 {
    let mut labels = session.iter().map(|entry| entry.label);
    labels.find(|label| *label != 0).unwrap_or(0)
}
