//! The source, the campaign and the entry page of a visit.

use arrow::datatypes::DataType;
use datafusion::functions::expr_fn::{concat, left, nullif, regexp_replace};
use datafusion::logical_expr::{Expr, cast, when};
use datafusion::prelude::{coalesce, col, lit};
use watershed_panels::Origin;
use watershed_query::QueryError;
use watershed_query::analysis::{Entry, URL_HOST};
use watershed_schema::{Column, EventType};

/// The computed column that [`page`] reads.
pub(super) const ROUTE: &str = "http_route";
const DIRECT: &str = "(direct)";
const NONE: &str = "(none)";
/// Visitors choose these texts, so they are cut.
const LABEL_CHARS_MAX: i64 = 200;

/// The computed column that [`label`] reads, if any.
pub(super) fn field(origin: Origin) -> &'static str {
    if origin == Origin::EntryPage {
        ROUTE
    } else {
        ""
    }
}

/// The value of a visit that begins with this page view. Only other events have none.
pub(super) fn label(origin: Origin) -> Result<Expr, QueryError> {
    let sent = |column: Column| nullif(col(column.name()), lit(""));
    let choices = match origin {
        Origin::Source => vec![sent(Column::CampaignSource), other_site(), lit(DIRECT)],
        Origin::Campaign => vec![sent(Column::CampaignName), lit(NONE)],
        Origin::EntryPage => vec![page(), lit(NONE)],
    };
    let text = cast(
        left(coalesce(choices), lit(LABEL_CHARS_MAX)),
        DataType::Utf8,
    );
    of_views(text)
}

/// The [`label`] of a session's first page view, or the number for no text.
pub(super) fn of_session(session: &[Entry]) -> u32 {
    let mut labels = session.iter().map(|entry| entry.label);
    labels.find(|label| *label != 0).unwrap_or(0)
}

/// The name of a page. A screen of an app has a title, but no path.
pub(super) fn page() -> Expr {
    coalesce(vec![col(ROUTE), col(Column::PageTitle.name())])
}

/// A value of page views, and null for other events.
pub(super) fn of_views(value: Expr) -> Result<Expr, QueryError> {
    let is_view = col(Column::EventType.name()).eq(lit(EventType::Page.as_str()));
    when(is_view, value).end().map_err(QueryError::internal)
}

/// The referrer's host without `www.`, unless it is the host of the page.
pub(super) fn other_site() -> Expr {
    let host = |url: Expr| URL_HOST.call(vec![url]);
    let bare = |host: Expr| regexp_replace(host, lit(r"^www\."), lit(""), None);
    let authority = concat(vec![lit("//"), col(Column::HttpHost.name())]);
    let own = coalesce(vec![host(col(Column::HttpUrl.name())), host(authority)]);
    nullif(bare(host(col(Column::HttpReferrer.name()))), bare(own))
}
