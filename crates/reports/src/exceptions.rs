//! SQL for the events that report an exception, which the summaries and the statements of errors share.

use serde_json::json;
use watershed_grouping::{MESSAGE_TYPE, REPORT_GAP_US};
use watershed_query::fingerprint::joined_value_sql;
use watershed_schema::sql::Sql;
use watershed_schema::{DAY_US, Placeholders, sql};

use crate::selection::MICROS;

/// The time before a range in which the first occurrence is looked for.
pub(crate) const LOOKBACK_US: i64 = 30 * DAY_US;
/// Discards most events before their stack traces are parsed.
pub(crate) const MAY_BE_EXCEPTION: &str =
    "(error_stack IS NOT NULL OR error_type IS NOT NULL AND error_message IS NOT NULL
    OR event_source = 'sentry' AND event_name = 'message' AND log_level IN ('error', 'fatal'))";
/// OpenTelemetry's conventions give these levels to exceptions that are no failure.
pub(crate) const IS_HARMFUL: &str =
    "(event_source = 'otel' AND log_level IN ('trace', 'debug')) IS NOT TRUE";
/// The reports of one failure have the same value.
pub(crate) const SCOPE: &str = "concat(coalesce(trace_id, id), ' ', service_name)";
/// Of those events, the messages that Sentry's SDKs have captured.
const IS_MESSAGE: &str = "event_source = 'sentry' AND event_name = 'message'";
/// The status of a span in Python starts with the type, which the log line of the same failure has apart.
const WITHOUT_TYPE: &str = "CASE WHEN ends_with(concat('.', error_type), concat('.', split_part(error_message, ': ', 1)))
    AND strpos(error_message, ': ') > 1 THEN substr(error_message, strpos(error_message, ': ') + 2) ELSE error_message END";
/// The fields whose frequent values describe a group.
pub(crate) const PLACES: [&str; 4] = [
    "http_route",
    "browser_name",
    "service_version",
    "resource_ns",
];

/// The aggregate `reports`, which packs the exceptions with some `carried` values.
///
/// One reporter is each logger, all requests, the children of a span, and Sentry's SDK.
pub(crate) fn reports(carried: &[Sql]) -> Sql {
    sql!(
        "_error_reports({SCOPE}, id,
           CASE WHEN span_kind IN ('server', 'consumer') THEN '' WHEN event_type = 'trace' THEN coalesce(parent_id, id)
             WHEN event_source = 'sentry' THEN event_name
             ELSE concat(event_type, log_logger, CASE WHEN log_message IS NULL THEN '' ELSE ' line' END) END,
           span_id, {MICROS}, {MICROS} + CASE WHEN duration_ms IS NULL AND event_type = 'trace' THEN {REPORT_GAP_US}
             ELSE TRY_CAST(least(greatest(duration_ms, 0), 1e12) * 1000 AS BIGINT) END,
           left({message}, 300),
           make_array(error_fingerprint, span_kind, left(exception_culprit(error_stack), 300),
             CAST(CASE WHEN json_get(attributes, 'error.fingerprint') IS NOT NULL THEN 4 ELSE 0 END
               + CASE WHEN error_stack IS NOT NULL THEN 2 ELSE 0 END
               + CASE WHEN event_type <> 'trace' THEN 1 ELSE 0 END AS TEXT){more})) AS reports", SCOPE, MICROS, REPORT_GAP_US,
        message = message(WITHOUT_TYPE),
        more = Sql::join(carried.iter().map(|value| sql!(", CAST({value} AS TEXT)", value)), "")
    )
}

/// The values that the list of groups needs.
pub(crate) fn listed() -> [Sql; 4] {
    let without_stack = sql!(
        "CASE WHEN {IS_MESSAGE} AND error_stack IS NOT NULL
           THEN exception_fingerprint('{MESSAGE_TYPE}', concat(log_logger, ' ', log_template(log_message)), '') END", IS_MESSAGE, MESSAGE_TYPE
    );
    [
        "left(error_type, 200)".into(),
        without_stack,
        "left(service_version, 512)".into(),
        "left(service_name, 512)".into(),
    ]
}

/// Those of [`PLACES`], and the group in release 0.1.4.
pub(crate) fn places() -> Vec<Sql> {
    let own = PLACES.map(|field| sql!("left({field}, 512)", field));
    own.into_iter().chain([joined_value_sql()]).collect()
}

pub(crate) fn message(own: &'static str) -> Sql {
    sql!(
        "CASE WHEN {IS_MESSAGE} THEN log_message ELSE {own} END",
        IS_MESSAGE,
        own
    )
}

/// Gives `$user` and `$visitor` their meaning: that an event names a user, and an anonymous id.
pub(crate) fn with_naming(statement: &Sql, placeholders: &Placeholders) -> Sql {
    let [user, visitor] = naming(placeholders);
    (statement.substitute("$user", &user)).substitute("$visitor", &visitor)
}

pub(crate) fn naming(placeholders: &Placeholders) -> [Sql; 2] {
    let list = Sql::text(&json!(placeholders.ids()).to_string());
    ["actor_id", "anonymous_id"].map(|id| sql!("_names_person({id}, {list})", id, list))
}
