//! The column `error_fingerprint`, and its values in earlier releases.
//!
//! An event keeps an earlier value in a request that names it, so that stored searches, rules and
//! statements select the same events as before.

use std::collections::BTreeSet;

use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::common::{Result, ScalarValue};
use datafusion::functions::string::expr_fn::concat;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Expr, LogicalPlan, ScalarUDF, when};
use datafusion::prelude::{coalesce, col, lit};
use watershed_grouping::{EARLIER_RELEASES, MESSAGE_TYPE, may_be_of};
use watershed_lake::FINGERPRINT_PATHS;
use watershed_schema::sql;
use watershed_schema::sql::Sql;
use watershed_schema::{Column, EventType};

use crate::functions::{
    CHOSEN_FINGERPRINT, EARLIER_FINGERPRINT, EARLIER_TEMPLATE, JSON_GET, LOG_TEMPLATE,
};

/// The SQL function for other values than those of an event.
pub(crate) const FUNCTION: &str = "exception_fingerprint";

fn joined(names: &BTreeSet<String>) -> String {
    names.iter().map(String::as_str).collect()
}

/// The releases that can have given one of these values.
fn releases(names: &BTreeSet<String>) -> String {
    let may_have = |release: &&str| names.iter().any(|name| may_be_of(release, name));
    Vec::from_iter(EARLIER_RELEASES.into_iter().filter(may_have)).join(" ")
}

/// A metric point can have an `error_type`, but is not an exception.
pub(crate) fn value(names: &BTreeSet<String>) -> Result<Expr> {
    let column = |column: Column| col(column.name());
    let is_a = |kind: EventType| column(Column::EventType).eq(lit(kind.as_str()));
    let [kind, message, stack] =
        [Column::ErrorType, Column::ErrorMessage, Column::ErrorStack].map(column);
    let is_of_sentry = || column(Column::EventSource).eq(lit("sentry"));
    let [attribute, member] =
        FINGERPRINT_PATHS.map(|(of, path)| JSON_GET.call(vec![column(of), lit(path)]));
    let member = when(is_of_sentry().or(is_a(EventType::Snippet)), member).end()?;
    let sent = coalesce(vec![attribute, member]);
    let chosen = |kind: Expr, [message, earlier_message]: [Expr; 2]| {
        let current =
            CHOSEN_FINGERPRINT.call(vec![kind.clone(), message, stack.clone(), sent.clone()]);
        if names.is_empty() {
            return current;
        }
        let (releases, names) = (lit(releases(names)), lit(joined(names)));
        let earlier = vec![
            kind,
            earlier_message,
            stack.clone(),
            sent.clone(),
            releases,
            names,
        ];
        coalesce(vec![EARLIER_FINGERPRINT.call(earlier), current])
    };
    let is_message = (is_of_sentry().and(kind.clone().is_null()))
        .and(column(Column::EventName).eq(lit("message")))
        .and(column(Column::LogLevel).in_list(vec![lit("error"), lit("fatal")], false));
    let text = |template: &ScalarUDF| {
        let template = template.call(vec![column(Column::LogMessage)]);
        concat(vec![column(Column::LogLogger), lit(" "), template])
    };
    let texts = [text(&LOG_TEMPLATE), text(&EARLIER_TEMPLATE)];
    let is_exception = kind.clone().is_not_null().or(stack.clone().is_not_null());
    when(is_a(EventType::Metric), lit(ScalarValue::Utf8(None)))
        .when(is_message, chosen(lit(MESSAGE_TYPE), texts))
        .when(is_exception, chosen(kind, [message.clone(), message]))
        .end()
}

/// Gives a call of [`FUNCTION`] the earlier values that are named.
pub(crate) fn in_call(part: Expr, names: &BTreeSet<String>) -> Transformed<Expr> {
    match &part {
        Expr::ScalarFunction(call) if call.name() == FUNCTION && !names.is_empty() => {
            let mut earlier = call.args.clone();
            earlier.extend([String::new(), releases(names), joined(names)].map(lit));
            Transformed::yes(coalesce(vec![EARLIER_FINGERPRINT.call(earlier), part]))
        }
        _ => Transformed::no(part),
    }
}

/// The same for all calls in a plan.
pub(crate) fn in_calls(plan: LogicalPlan, names: &BTreeSet<String>) -> Result<LogicalPlan> {
    let changed = plan.transform_up_with_subqueries(|node| {
        let preserver = NamePreserver::new(&node);
        node.map_expressions(|expr| {
            let name = preserver.save(&expr);
            let changed = expr.transform_up(|part| Ok(in_call(part, names)))?;
            Ok(changed.update_data(|expr| name.restore(expr)))
        })
    });
    Ok(changed?.data)
}

/// The same cases as `value`.
fn sql(releases: &str, names: &str) -> Sql {
    let rest = sql!(
        "error_stack, coalesce(json_get(attributes, 'error.fingerprint'), CASE WHEN event_source = 'sentry' \
         OR event_type = 'snippet' THEN json_get(data, 'fingerprint') END), {releases}, {names}",
        releases = Sql::text(releases),
        names = Sql::text(names)
    );
    sql!(
        "CASE WHEN event_type = 'metric' THEN NULL WHEN event_source = 'sentry' AND error_type IS NULL \
         AND event_name = 'message' AND log_level IN ('error', 'fatal') \
         THEN _earlier_fingerprint('{MESSAGE_TYPE}', concat(log_logger, ' ', _earlier_template(log_message)), {rest}) \
         WHEN error_type IS NOT NULL OR error_stack IS NOT NULL THEN _earlier_fingerprint(error_type, error_message, {rest}) END",
        MESSAGE_TYPE,
        rest
    )
}

/// SQL for the earlier values of an event that have the form of one of these, between spaces.
#[must_use]
pub fn earlier_values_sql(names: &BTreeSet<String>) -> Sql {
    sql(&releases(names), "")
}

/// SQL for the earlier value of an event that is one of these.
#[must_use]
pub fn named_value_sql(names: &BTreeSet<String>) -> Sql {
    sql(&releases(names), &joined(names))
}

/// SQL for the value in release 0.1.4 of an event that now has the value of another browser's.
#[must_use]
pub fn joined_value_sql() -> Sql {
    sql!(
        "CASE WHEN _joined(error_type, error_message, error_stack) IS NOT NULL THEN {value} END",
        value = sql(EARLIER_RELEASES[0], "")
    )
}
