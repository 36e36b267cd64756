//! The columns of `events` that are not stored, but computed when a query names them.

use crate::Kind;

/// A computed column.
#[derive(Clone, Copy, Debug)]
pub struct Computed {
    /// Name in SQL.
    pub name: &'static str,
    /// Form of the values.
    pub kind: Kind,
    /// Meaning.
    pub doc: &'static str,
}

const fn column(name: &'static str, kind: Kind, doc: &'static str) -> Computed {
    Computed { name, kind, doc }
}

/// All computed columns. The first four depend on other events.
pub const COMPUTED: &[Computed] = &[
    column(
        "person_id",
        Kind::Text,
        "the user, also of anonymous events that are linked to them, or else anonymous_id",
    ),
    column("person", Kind::Json, "the person's latest traits"),
    column(
        "group_id",
        Kind::Text,
        "the group of the event, or else of its person",
    ),
    column("group", Kind::Json, "the group's latest traits"),
    column("referrer_host", Kind::Text, "the host of http_referrer"),
    column("browser_name", Kind::Text, "the browser in http_user_agent"),
    column("browser_version", Kind::Text, "the browser's version"),
    column(
        "is_crawler",
        Kind::Bool,
        "whether http_user_agent names a crawler",
    ),
    column(
        "span_kind",
        Kind::Text,
        "server, client, producer, consumer or internal; null for other events than spans",
    ),
    column(
        "error_fingerprint",
        Kind::Text,
        "the group of an exception, from its type and stack trace; null for other events",
    ),
    column(
        "is_request",
        Kind::Bool,
        "whether it is a span in which a service handled a request, a message or a scheduled job",
    ),
    column(
        "is_error",
        Kind::Bool,
        "whether it reports a failure, by its outcome, its log level or its HTTP status",
    ),
    column(
        "is_product_event",
        Kind::Bool,
        "whether it is a page view or a tracked event, other than identify, alias and group",
    ),
    column(
        "is_log",
        Kind::Bool,
        "whether it is a log line, of any source",
    ),
    column(
        "sample_weight",
        Kind::Float,
        "the number of events that it represents; above 1 for a sampled one",
    ),
    column(
        "http_route",
        Kind::Text,
        "the attribute http.route, or else http_path with :id in place of each id",
    ),
    column(
        "db_template",
        Kind::Text,
        "of a span that calls a database: its statement without values and lists of columns, or else its name",
    ),
    column(
        "called_host",
        Kind::Text,
        "of a client span that calls no database or queue: the host and port of http_url, or else http_host",
    ),
];
