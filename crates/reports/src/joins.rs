//! The kinds of events that share their traces, and those that do not (`docs/reference/console.md#add-data`).

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_alerts::EVENT_NAME;
use watershed_query::QueryError;
use watershed_schema::Placeholders;
use watershed_schema::sql::Sql;
use watershed_supervision::boxed;

use crate::exceptions::naming;
use crate::selection::between;
use crate::{Reader, time, whole};

/// The newest events of each kind whose traces are looked up.
const EVENTS_MAX: usize = 200;
const WINDOW_US: i64 = 3_600_000_000;
/// Senders batch their events, so the rest of a younger trace may not have arrived.
const DELAY_US: i64 = 30_000_000;
/// SQL for a place in a trace, as the children of that span have it.
const PLACE: &str = "concat(trace_id, ' ', parent_id)";

/// The joins between the kinds of a tenant's events.
#[derive(Debug, Serialize, JsonSchema)]
pub struct Joins {
    /// The start of the hour that was examined, RFC 3339.
    from: String,
    /// Its end, inclusive.
    to: String,
    joins: Vec<Join>,
}

/// One kind of events, and the number of them that are joined.
#[derive(Debug, Serialize, JsonSchema)]
struct Join {
    /// `page_views`, `calls`, `requests`, `changes` or `logs`.
    name: &'static str,
    /// `works` if nine in ten are joined, `partial` if fewer are, `missing` if none is, and `unknown` without such events.
    state: &'static str,
    /// The newest, up to 200.
    events: usize,
    joined: usize,
    /// Whether the hour has more.
    is_truncated: bool,
}

/// The SQL that defines a join.
struct Kind<'a> {
    name: &'static str,
    events: &'a str,
    /// The trace of such an event, or a [`PLACE`] in it.
    key: &'a str,
    /// The condition for the event that is expected there.
    partner: &'a str,
}

#[derive(Deserialize)]
struct Event {
    trace: Option<String>,
    wanted: Option<String>,
    is_own_partner: bool,
}

/// The condition that an event names a person, as error groups test it, or a session.
fn names_visitor(placeholders: &Placeholders) -> String {
    let [user, visitor] = naming(placeholders);
    format!("{user} OR {visitor} OR session_id IS NOT NULL")
}

fn kinds(names_visitor: &str) -> [Kind<'_>; 5] {
    let in_trace = |name, events, partner| Kind {
        name,
        events,
        key: "trace_id",
        partner,
    };
    [
        // Other views, such as the later ones of a single-page application, need no request.
        in_trace(
            "page_views",
            "event_type = 'page' AND json_get(context, 'navigation') <> 'back_forward'",
            "is_request",
        ),
        // A call with a parent may be in the trace of its page, which has the page's own request.
        Kind {
            name: "calls",
            events: "event_type = 'snippet' AND snippet_initiator IN ('fetch', 'xmlhttprequest')
                AND (span_id IS NOT NULL OR url_host(http_url) = url_host(http_referrer))",
            key: "CASE WHEN parent_id IS NULL THEN trace_id ELSE concat(trace_id, ' ', coalesce(span_id, parent_id)) END",
            partner: "is_request",
        },
        in_trace("requests", "is_request", names_visitor),
        in_trace(
            "changes",
            "event_type = 'cdc' AND db_operation IN ('INSERT', 'UPDATE', 'UPSERT', 'DELETE')",
            "is_request",
        ),
        in_trace(
            "logs",
            "is_log AND event_type <> 'trace' AND (event_source = 'snippet') IS NOT TRUE",
            "event_type = 'trace'",
        ),
    ]
}

impl Reader {
    /// The joins in the hour before a time, without its last seconds.
    #[boxed]
    pub async fn joins(&self, at_us: i64) -> Result<Joins, QueryError> {
        let (from_us, to_us) = (at_us - DELAY_US - WINDOW_US, at_us - DELAY_US);
        let (named, mut joins) = (names_visitor(self.engine.placeholders()), Vec::new());
        for kind in kinds(&named) {
            joins.push(self.join(&kind, from_us, to_us).await?);
        }
        Ok(Joins {
            from: time(from_us),
            to: time(to_us),
            joins,
        })
    }

    async fn join(&self, kind: &Kind<'_>, from_us: i64, to_us: i64) -> Result<Join, QueryError> {
        let Kind { key, partner, .. } = kind;
        let sql = format!(
            "SELECT trace_id AS trace, {key} AS wanted, ({partner}) IS TRUE AS is_own_partner FROM events
             WHERE {} AND {} AND event_name <> '{EVENT_NAME}' ORDER BY timestamp DESC LIMIT {}",
            between(from_us, to_us),
            kind.events,
            EVENTS_MAX + 1
        );
        let mut events = self.select::<Event>(sql).await?;
        let is_truncated = events.len() > EVENTS_MAX;
        events.truncate(EVENTS_MAX);
        let open = || events.iter().filter(|event| !event.is_own_partner);
        let traces = Sql::list(open().filter_map(|event| event.trace.as_deref()));
        let wanted = Sql::list(open().filter_map(|event| event.wanted.as_deref()));
        let mut found = BTreeSet::new();
        if !traces.is_empty() {
            let sql = format!(
                "SELECT DISTINCT CASE WHEN {PLACE} IN ({wanted}) THEN {PLACE} ELSE trace_id END AS id FROM events
                 WHERE trace_id IN ({traces}) AND {} AND ({partner})",
                whole::around(from_us, to_us)
            );
            found.extend(self.ids(sql).await?);
        }
        let is_joined = |event: &&Event| {
            event.is_own_partner || event.wanted.as_ref().is_some_and(|id| found.contains(id))
        };
        let joined = events.iter().filter(is_joined).count();
        Ok(Join {
            name: kind.name,
            state: match (events.len(), joined) {
                (0, _) => "unknown",
                (_, 0) => "missing",
                (all, _) if joined * 10 < all * 9 => "partial",
                _ => "works",
            },
            events: events.len(),
            joined,
            is_truncated,
        })
    }
}
