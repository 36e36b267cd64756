//! The texts that reports of visits need of each event. They have prepared packs.
#![expect(
    clippy::missing_errors_doc,
    reason = "only building a `CASE` can fail, which no request causes"
)]

use arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::functions::expr_fn::{btrim, concat, left, nullif, regexp_replace, upper};
use datafusion::logical_expr::{Expr, cast, when};
use datafusion::prelude::{coalesce, col, lit};
use watershed_schema::{Column, EventType};

use crate::computed::row::{http_route, is_a};
use crate::functions::{JSON_GET, JSON_NUMBER, URL_HOST};

const DIRECT: &str = "(direct)";
const NONE: &str = "(none)";
/// Visitors choose these texts, so they are cut.
const LABEL_CHARS_MAX: i64 = 200;
const CURRENCY_CHARS_MAX: i64 = 12;
/// In Segment's specification, these events repeat the revenue of an order.
const REPEATS: [&str; 4] = [
    "Checkout Started",
    "Order Updated",
    "Order Cancelled",
    "Order Refunded",
];

/// The names of [`texts`] in packs.
pub(crate) const NAMES: [&str; 4] = ["_source", "_campaign", "_entry_page", "_revenue"];

pub(crate) fn texts() -> Result<[Expr; 4]> {
    Ok([source()?, campaign()?, entry_page()?, revenue()?])
}

/// The source of a visit that begins with this page view. Only other events have none.
pub fn source() -> Result<Expr> {
    let sent = sent(Column::CampaignSource);
    label(vec![sent, other_site(), lit(DIRECT)])
}

/// The same for its campaign.
pub fn campaign() -> Result<Expr> {
    label(vec![sent(Column::CampaignName), lit(NONE)])
}

/// The same for its [`page`].
pub fn entry_page() -> Result<Expr> {
    label(vec![page()?, lit(NONE)])
}

fn sent(column: Column) -> Expr {
    nullif(col(column.name()), lit(""))
}

fn label(choices: Vec<Expr>) -> Result<Expr> {
    let text = left(coalesce(choices), lit(LABEL_CHARS_MAX));
    of_views(cast(text, DataType::Utf8))
}

/// The name of a page. A screen of an app has a title, but no path.
pub fn page() -> Result<Expr> {
    Ok(coalesce(vec![http_route()?, col(Column::PageTitle.name())]))
}

/// A value of page views, and null for other events.
pub fn of_views(value: Expr) -> Result<Expr> {
    when(is_a(EventType::Page), value).end()
}

/// The referrer's host without `www.`, unless it is the host of the page.
pub fn other_site() -> Expr {
    let host = |url: Expr| URL_HOST.call(vec![url]);
    let bare = |host: Expr| regexp_replace(host, lit(r"^www\."), lit(""), None);
    let authority = concat(vec![lit("//"), col(Column::HttpHost.name())]);
    let own = coalesce(vec![host(col(Column::HttpUrl.name())), host(authority)]);
    nullif(bare(host(col(Column::HttpReferrer.name()))), bare(own))
}

fn property(key: &str) -> Vec<Expr> {
    vec![col(Column::Properties.name()), lit(key)]
}

fn has_amount() -> Expr {
    JSON_GET.call(property("revenue")).not_eq(lit(""))
}

/// An event's amount, a space and its currency. The amount is empty without revenue, and `?` if it is no number.
pub fn price() -> Result<Expr> {
    let amount = coalesce(vec![
        cast(JSON_NUMBER.call(property("revenue")), DataType::Utf8),
        when(has_amount(), lit("?")).end()?,
    ]);
    let currency = btrim(vec![JSON_GET.call(property("currency"))]);
    let currency = upper(left(currency, lit(CURRENCY_CHARS_MAX)));
    let text = concat(vec![amount, lit(" "), currency]);
    Ok(cast(text, DataType::Utf8))
}

/// The [`price`] of the tracked events that bring revenue, and null for all others.
pub fn revenue() -> Result<Expr> {
    let is_positive = JSON_NUMBER.call(property("revenue")).gt(lit(0.0));
    let is_first = col(Column::EventName.name()).in_list(REPEATS.map(lit).into(), true);
    let has_revenue = coalesce(vec![is_positive, has_amount()]);
    let is_conversion = is_a(EventType::Track).and(is_first).and(has_revenue);
    when(is_conversion, price()?).end()
}
