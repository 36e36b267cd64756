//! The computed columns that depend only on their own row. Streams have them too.

use datafusion::common::Result;
use datafusion::functions::string::expr_fn::lower;
use datafusion::logical_expr::{Expr, case, when};
use datafusion::prelude::{coalesce, lit};
use watershed_schema::conventions::LEVELS;
use watershed_schema::{Column, EventType};

use super::{Needs, column};
use crate::fingerprint;
use crate::functions::shown::SHOWN_PATH;
use crate::functions::spans::{CLIENT, CONSUMER, IS_REQUEST, PRODUCER, SERVER};
use crate::functions::{
    CALLED_HOST, IS_CRAWLER, JSON_GET, SPAN_KIND, SPAN_WEIGHT, STATEMENT_TEMPLATE, URL_HOST,
    URL_ROUTE, USER_AGENT,
};

pub(crate) const SAMPLE_WEIGHT: &str = "sample_weight";
pub(crate) const PRODUCT_TYPES: [EventType; 2] = [EventType::Track, EventType::Page];

/// The expression of such a column.
pub(crate) fn value(name: &str, needs: &Needs) -> Result<Option<Expr>> {
    let agent = || column(Column::HttpUserAgent);
    Ok(Some(match name {
        "referrer_host" => URL_HOST.call(vec![column(Column::HttpReferrer)]),
        "browser_name" => USER_AGENT.call(vec![agent(), lit("browser")]),
        "browser_version" => USER_AGENT.call(vec![agent(), lit("browser_version")]),
        "is_crawler" => IS_CRAWLER.call(vec![agent()]),
        "span_kind" => span_kind()?,
        "error_fingerprint" => fingerprint::value(&needs.fingerprints)?,
        "is_request" => is_request(),
        "is_error" => is_error(),
        "is_product_event" => is_product_event(),
        "is_log" => is_a(EventType::Log).or(column(Column::LogMessage).is_not_null()),
        SAMPLE_WEIGHT => {
            let weight = SPAN_WEIGHT.call(vec![column(Column::Data)]);
            let types = watershed_traces::SAMPLED_TYPES.map(lit).into();
            when(column(Column::EventType).in_list(types, false), weight).otherwise(lit(1.0))?
        }
        "http_route" => http_route()?,
        "db_template" => db_template()?,
        "called_host" => called_host()?,
        _ => return Ok(None),
    }))
}

pub(crate) fn is_a(kind: EventType) -> Expr {
    column(Column::EventType).eq(lit(kind.as_str()))
}

pub(crate) fn http_route() -> Result<Expr> {
    let has_hash_path = column(Column::HttpUrl).like(lit("%#%/%"));
    let place = when(has_hash_path, column(Column::HttpUrl)).otherwise(column(Column::HttpPath))?;
    let named = JSON_GET.call(vec![column(Column::Attributes), lit("http.route")]);
    Ok(SHOWN_PATH.call(vec![coalesce(vec![named, URL_ROUTE.call(vec![place])])]))
}

fn db_template() -> Result<Expr> {
    let own = STATEMENT_TEMPLATE.call([Column::DbStatement, Column::DbSystem].map(column).into());
    let is_call = is_a(EventType::Trace).and(column(Column::DbSystem).is_not_null());
    when(is_call, coalesce(vec![own, column(Column::EventName)])).end()
}

fn called_host() -> Result<Expr> {
    let is_client = SPAN_KIND.call(vec![column(Column::Data)]).eq(lit(CLIENT));
    let is_call = (is_a(EventType::Trace).and(is_client))
        .and(column(Column::DbSystem).is_null())
        .and(column(Column::MsgSystem).is_null());
    let host = CALLED_HOST.call([Column::HttpUrl, Column::HttpHost].map(column).into());
    when(is_call, host).end()
}

/// The spans that start the work of a service, by OpenTelemetry's conventions.
fn is_request() -> Expr {
    let is_root = || column(Column::ParentId).is_null();
    // Older conventions give the kind `consumer` also to the span that waits for messages.
    let polls = ["receive", "poll"].map(lit);
    let is_poll = column(Column::MsgOperation).in_list(polls.into(), false);
    // Some instrumentations give no kind to a query or to the opening of a connection.
    let is_connection = column(Column::HttpHost).is_not_null();
    let is_call = (column(Column::DbSystem).is_not_null())
        .or(is_connection.and(column(Column::HttpMethod).is_null()));
    let by_kind = IS_REQUEST.call(vec![
        SPAN_KIND.call(vec![column(Column::Data)]),
        is_root().and(is_poll).is_not_true(),
        is_root().and(!is_call),
    ]);
    is_a(EventType::Trace).and(by_kind)
}

/// A span's own status wins over that of HTTP. As for every client, a page's request fails from 400.
fn is_error() -> Expr {
    let levels = LEVELS.into_iter().skip_while(|names| names[0] != "error");
    let levels = levels.flatten().map(|name| lit(*name));
    let status = || column(Column::HttpStatus);
    let has_no_status = column(Column::StatusCode).not_eq(lit(0_i64)).is_not_true();
    let has_failed = (column(Column::Outcome).eq(lit("error")))
        .or(lower(column(Column::LogLevel)).in_list(levels.collect(), false))
        .or(status().gt_eq(lit(500_i64)).and(has_no_status))
        .or(status().gt_eq(lit(400_i64)).and(is_a(EventType::Snippet)));
    (!is_a(EventType::Metric)).and(has_failed.is_true())
}

/// Events that are something a user did: what "any event" means.
pub fn is_product_event() -> Expr {
    has_product_type().and(!is_identity_call())
}

pub(crate) fn has_product_type() -> Expr {
    let types = PRODUCT_TYPES.map(|kind| lit(kind.as_str()));
    column(Column::EventType).in_list(types.into(), false)
}

/// Segment's calls that describe a user.
pub fn is_identity_call() -> Expr {
    let names = ["identify", "alias", "group"].map(lit);
    is_a(EventType::Track).and(column(Column::EventName).in_list(names.into(), false))
}

fn span_kind() -> Result<Expr> {
    let name = case(SPAN_KIND.call(vec![column(Column::Data)]))
        .when(lit(SERVER), lit("server"))
        .when(lit(CLIENT), lit("client"))
        .when(lit(PRODUCER), lit("producer"))
        .when(lit(CONSUMER), lit("consumer"))
        .otherwise(lit("internal"))?;
    when(is_a(EventType::Trace), name).end()
}
