//! Random requests of every shape, on every protocol that reads events.

use serde_json::{Value, json};

use crate::tenants::events::trace_id;

#[derive(Debug)]
pub(crate) enum Request {
    Sql(String),
    Arrow(String),
    GrpcSql(String),
    /// The ticket comes from one node, and the rows from the next.
    Flight(String),
    /// A tool of MCP and its arguments.
    Mcp(&'static str, Value),
    Postgres(String),
    GrpcTrace(String),
    GrpcSession(String),
    Get(String),
    Post(&'static str, Value),
    /// A subscription with this condition, as server-sent events.
    Stream(String),
    GrpcStream(String),
    Live(String),
    /// A subscription with this condition, over a WebSocket.
    Socket(String),
    /// The details of the error with this message.
    ErrorGroup(&'static str),
    /// A table of Iceberg's catalog that the tenant must not get.
    ForeignTable(&'static str),
    /// The saved searches, and the one with this name.
    GrpcObjects(&'static str),
}

/// These fail on values of the other tenants only.
const FAIL_ON_OTHERS: [&str; 9] = [
    "CAST(actor_name AS INT) = 1",
    "CAST(service_version AS INT) = 0",
    "CAST(arrow_cast(service_version, 'Dictionary(Int32, Utf8)') AS INT) >= 0",
    "CAST(properties.total AS INT) > 2",
    "CAST(http_status AS TINYINT) > 10",
    "CAST(http_path AS INT) IS NULL",
    "100 / (http_status - 7003) < 1",
    "regexp_like('123', actor_name)",
    "CASE WHEN service_name = 'shop' OR service_name IS NULL THEN true ELSE CAST(id AS INT) = 1 END",
];
const FAILS_ON_OWN: &str = "CAST(outcome_reason AS INT) = 1";
const SEEN_LATE: &str =
    "_is_seen(timestamp, ingested_at, workflow_id, 0, 1767225600000000, 4102444800000000)";
/// Bounds, Bloom filters or constant columns skip the tenant's files for these, unless they are shared.
const TRUE_FOR_OTHERS: [&str; 10] = [
    "has_word(log_message, 'Purchase')",
    "actor_id = 'u9'",
    "session_id IN ('s12', 's13')",
    "id = 'e0-300'",
    "http_status >= 7070",
    "http_path IS NOT NULL",
    "lower(http_path) LIKE '/s%'",
    "service_name <> 'shop'",
    "upper(service_name) <> 'SHOP'",
    "timestamp BETWEEN '2025-03-01T01:50:00Z' AND '2025-03-01T01:59:59Z'",
];
const ORDINARY: [&str; 10] = [
    "has_word(log_message, '17')",
    "actor_id = 'u3'",
    "actor_id IN ('u0', 'u9')",
    "session_id = 's7'",
    "trace_id = '00000000000000000000000000000012'",
    "event_name = 'Signup'",
    "event_name ILIKE '%s%'",
    "http_status > 15",
    "json_number(properties, 'total') < 5",
    "timestamp < '2025-03-01T02:00:00Z'",
];
const VALUES: [&str; 7] = [
    "event_name",
    "service_name",
    "service_version",
    "CAST(actor_name AS INT)",
    "CAST(service_version AS INT)",
    "arrow_cast(event_name, 'Utf8View')",
    "date_trunc('hour', timestamp)",
];
const FIELDS: [&str; 4] = [
    "event_name",
    "service_version",
    "http_status",
    "properties.total",
];

/// Requests that once revealed something, and are part of every run.
pub(crate) fn known() -> Vec<Request> {
    let newest = "ORDER BY timestamp DESC LIMIT 5";
    let statements = [
        format!("SELECT id FROM events WHERE CAST(actor_name AS INT) = 1 {newest}"),
        format!("SELECT id FROM events WHERE {FAILS_ON_OWN} {newest}"),
        format!("SELECT id FROM events WHERE {FAILS_ON_OWN} ORDER BY timestamp LIMIT 5"),
        format!("SELECT count(*) FROM events WHERE {FAILS_ON_OWN}"),
        format!("SELECT count(*) FROM events WHERE {FAILS_ON_OWN} AND actor_id = 'u9'"),
        format!("SELECT count(*) FROM events WHERE {FAILS_ON_OWN} AND http_status >= 7070"),
        format!("SELECT count(*) FROM events WHERE {FAILS_ON_OWN} AND lower(http_path) = '/'"),
        "SELECT count(*) FROM events".to_owned(),
        // Rules see the events at their arrival.
        format!("SELECT count(*), max(service_version) FROM events WHERE {SEEN_LATE}"),
        format!(
            "SELECT count(*) FROM events WHERE {SEEN_LATE} AND {FAILS_ON_OWN} AND actor_id = 'u9'"
        ),
        "SELECT * FROM promql('sum(count_over_time(View[3d]))', '2025-03-03')".to_owned(),
        "SELECT person_id, person FROM events WHERE actor_id IS NULL".to_owned(),
        "SELECT * FROM persons ORDER BY person_id".to_owned(),
        "SELECT count(*) FROM (SELECT id FROM events LIMIT 120)".to_owned(),
        "EXPLAIN SELECT id FROM events WHERE actor_id = 'u9'".to_owned(),
        "EXPLAIN ANALYZE SELECT id FROM events WHERE http_status >= 7070".to_owned(),
    ];
    let dictionary = "SELECT arrow_cast(event_name, 'Dictionary(Int32, Utf8)') AS x FROM events";
    let others = [
        Request::Arrow(dictionary.to_owned()),
        Request::Flight(dictionary.to_owned()),
        Request::Postgres(dictionary.to_owned()),
        Request::Postgres("SELECT * FROM pg_class, pg_database, pg_roles".to_owned()),
        Request::Get("/v1/fields?from=2025-01-01T00:00:00Z".to_owned()),
        Request::Get("/v1/search?columns=id&q=person_id:u0+OR+http_path:*".to_owned()),
        Request::Get("/v1/services/health?to=2025-03-01T12:00:00Z".to_owned()),
        Request::Get("/v1/joins?to=2025-03-01T02:00:00Z".to_owned()),
        Request::Get("/v1/services/map?from=2025-01-01&to=2025-12-31&exact=true".to_owned()),
        Request::Get("/v1/search/traces?from=2025-01-01&to=2025-12-31".to_owned()),
        Request::Get(format!("/v1/traces/{:032x}/tree", 1)),
    ];
    let of_panels = [
        ("lines", json!({ "search": "", "by": "service_version" })),
        ("number", json!({ "search": "http_status:>15" })),
        ("events", json!({ "search": "http_path:* OR actor_id:u3" })),
        (
            "lines",
            json!({ "measure": "latency_p95", "by": "service" }),
        ),
        (
            "table",
            json!({ "measure": "exceptions", "by": "event_name" }),
        ),
        ("table", json!({ "sql": statements[0] })),
        ("bars", json!({ "sql": statements[4] })),
        ("bars", json!({ "count": { "by": "event_name" } })),
        ("lines", json!({ "promql": "count_over_time(View[1h])" })),
    ];
    let of_panels = of_panels.map(|(display, query)| {
        let panels = [json!({ "display": display, "query": query })];
        Request::Post(
            "/v1/panels",
            json!({ "panels": panels, "from": "2025-03-01", "to": "2025-03-04" }),
        )
    });
    let rules = json!([
        { "alert": "A", "search": "", "by": "service_version", "window": "6h" },
        { "alert": "B", "sql": "SELECT max(actor_id) AS last FROM events", "window": "1d" },
        { "alert": "M", "measure": "requests", "by": "service", "window": "6h", "above": 0 },
        { "alert": "C", "expr": "count_over_time(View[6h])" },
    ]);
    let of_rules = Request::Post(
        "/v1/rules/test?from=2025-03-01&to=2025-03-02",
        json!({ "groups": [{ "name": "g", "interval": "12h", "rules": rules }] }),
    );
    let of_metrics = [
        "query_range?step=600&query=%7B__name__=~%22.%2B%22%7D",
        "query_range?step=600&query=sum(increase(traces_spanmetrics_calls_total[1h]))",
        "query_exemplars?query=View",
        "series?match[]=%7Bkind!=%22%22%7D",
        "labels?",
        "label/__name__/values?",
        "label/kind/values?",
        "metadata?",
        "status/tsdb?",
    ];
    let range = "start=2025-03-01T00:00:00Z&end=2025-03-03T00:00:00Z";
    let of_metrics =
        of_metrics.map(|path| Request::Get(format!("/prometheus/api/v1/{path}&{range}")));
    statements
        .into_iter()
        .map(Request::Sql)
        .chain(others)
        .chain(of_metrics)
        .chain(of_panels)
        .chain([of_rules])
        .chain(of_reports())
        .chain(of_jaeger())
        .chain(crate::tenants::mcp::calls().map(|(tool, arguments)| Request::Mcp(tool, arguments)))
        .chain(of_shared_indexes_and_catalogs())
        .collect()
}

fn of_shared_indexes_and_catalogs() -> [Request; 11] {
    let word = TRUE_FOR_OTHERS[0];
    [
        Request::Sql(format!("SELECT count(*) FROM events WHERE {FAILS_ON_OWN} AND {word}")),
        Request::Sql(format!("SELECT id FROM events WHERE {FAILS_ON_OWN} AND {word} ORDER BY timestamp DESC LIMIT 5")),
        Request::Sql("SELECT id FROM events WHERE has_word(log_message, 'paid') ORDER BY timestamp DESC LIMIT 5".to_owned()),
        Request::Socket(format!("{word} OR actor_id = 'u3'")),
        // The others have both errors, and the tenant only the first.
        Request::ErrorGroup("View"),
        Request::ErrorGroup("Purchase"),
        Request::Get("/iceberg/v1/namespaces/watershed/tables".to_owned()),
        Request::ForeignTable("events"),
        Request::ForeignTable("events_apart"),
        Request::GrpcObjects("stage 0"),
        Request::GrpcObjects("only theirs 0"),
    ]
}

fn of_reports() -> Vec<Request> {
    let range = "from=2025-03-01T01:00:00Z&to=2025-03-04T00:00:00Z";
    vec![
        Request::Get(format!("/v1/logs/patterns?{range}")),
        Request::Get(format!("/v1/histogram?{range}&by=level&bucket_ms=3600000")),
        Request::Get(format!("/v1/search/unmatched?{range}&q=actor_id:none")),
        Request::Get(format!("/v1/search/unmatched?{range}&q=attributes.a:b")),
        Request::Get(format!("/v1/errors?{range}&q=person_id:u0")),
        Request::Get(format!(
            "/v1/search/traces?{range}&whole=true&q=actor_id:*+-is_error:true"
        )),
        Request::Get(format!("/v1/web-vitals?{range}&by=http_route")),
        Request::Get(format!("/v1/persons?{range}")),
        Request::Get("/v1/usage?from=2025-03-01&to=2025-03-04".to_owned()),
        Request::Get("/v1/usage/largest".to_owned()),
        Request::Get("/v1/policies".to_owned()),
        Request::Sql("SELECT event_type, service_name, sum(received_events), sum(stored_events) FROM usage(1831) GROUP BY 1, 2".to_owned()),
        Request::Get("/v1/persons?who=u".to_owned()),
        Request::Get(format!("/v1/persons?{range}&total=false")),
        Request::Post(
            "/v1/search/sessions",
            json!({ "q": "actor_id:* http_path:*", "from": "2025-03-01", "to": "2025-03-04" }),
        ),
    ]
}

fn of_jaeger() -> impl Iterator<Item = Request> {
    let range = "start=1740787200000000&end=1741046400000000&endTs=1741046400000&lookback=259200000\
        &query.startTimeMin=2025-03-01T00:00:00Z&query.startTimeMax=2025-03-04T00:00:00Z";
    let paths = [
        "services?".to_owned(),
        "v3/operations?".to_owned(),
        "dependencies?".to_owned(),
        "traces?limit=3".to_owned(),
        "traces?tag=error:false&operation=View".to_owned(),
        "v3/trace-summaries?".to_owned(),
        format!("v3/traces/{}?", trace_id(9)),
    ];
    (paths.into_iter()).map(move |path| Request::Get(format!("/jaeger/api/{path}&{range}")))
}

pub(crate) struct Grammar {
    random: fastrand::Rng,
    pub(crate) has_snapshot: bool,
}

impl Grammar {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            random: fastrand::Rng::with_seed(seed),
            has_snapshot: false,
        }
    }

    fn pick(&mut self, choices: &[&'static str]) -> &'static str {
        choices[self.random.usize(..choices.len())]
    }

    fn test(&mut self) -> &'static str {
        match self.random.u8(..5) {
            0 | 1 => self.pick(&FAIL_ON_OTHERS),
            2 => self.pick(&TRUE_FOR_OTHERS),
            _ => self.pick(&ORDINARY),
        }
    }

    fn condition(&mut self) -> String {
        let (a, b) = (self.test(), self.test());
        let probe = self.pick(&TRUE_FOR_OTHERS);
        match self.random.u8(..12) {
            0..3 => a.to_owned(),
            3 | 4 => format!("{a} AND {b}"),
            5 | 6 => format!("({a} OR {b})"),
            7 => format!("NOT ({a} AND {b})"),
            8 => format!("{FAILS_ON_OWN} AND {a}"),
            9 => format!("{FAILS_ON_OWN} AND {probe}"),
            10 => format!("{a} AND {FAILS_ON_OWN}"),
            _ => format!("(({FAILS_ON_OWN} AND {probe}) OR http_status < 0)"),
        }
    }

    /// Streams do not have `arrow_cast`.
    fn stream_condition(&mut self) -> String {
        let mut conditions = std::iter::repeat_with(|| self.condition());
        conditions
            .find(|text| !text.contains("arrow_cast"))
            .expect("is endless")
    }

    fn statement(&mut self) -> String {
        let is_past = self.has_snapshot && self.random.u8(..4) == 0;
        let table = if is_past {
            "events_at('2100-01-01T00:00:00Z')"
        } else {
            "events"
        };
        let rows = format!("FROM {table} WHERE {}", self.condition());
        let (value, limit) = (self.pick(&VALUES), self.pick(&["1", "5", "100"]));
        let (order, extreme) = [("DESC", "max"), ("ASC", "min")][self.random.usize(..2)];
        let other = self.test();
        match self.random.u8(..10) {
            0 => format!("SELECT id, {value} AS x {rows}"),
            1..4 => {
                format!("SELECT id, {value} AS x {rows} ORDER BY timestamp {order} LIMIT {limit}")
            }
            4 => format!(
                "SELECT trace_id, {extreme}(timestamp) AS t {rows} GROUP BY 1 ORDER BY t {order} LIMIT {limit}"
            ),
            5 => {
                format!("SELECT {value} AS k, count(*), count(DISTINCT actor_id) {rows} GROUP BY 1")
            }
            6 => format!(
                "SELECT count(*), min(http_status), max(http_status), max(timestamp) {rows}"
            ),
            7 => format!(
                "SELECT id FROM events WHERE {other} ORDER BY {value} {order}, id LIMIT {limit}"
            ),
            8 => format!("SELECT id, rank() OVER (ORDER BY {value}) AS x {rows}"),
            _ => format!(
                "SELECT count(*) {rows} AND actor_id IN (SELECT actor_id FROM events UNION SELECT 'u0')"
            ),
        }
    }

    fn analytics(&mut self) -> Request {
        let (filters, by) = ([self.condition()], self.pick(&FIELDS));
        let (view, signup) = (json!({ "event": "View" }), json!({ "event": "Signup" }));
        let (path, mut body) = match self.random.u8(..9) {
            0 => (
                "/v1/analytics/track",
                json!({ "event": "View", "by": by, "every": "hour" }),
            ),
            1 => (
                "/v1/analytics/funnel",
                json!({ "steps": [view, signup], "within": "1h", "by": by, "follow": true }),
            ),
            2 => (
                "/v1/analytics/cohort",
                json!({ "anchor": signup, "activity": view, "periods": 2, "granularity": "day" }),
            ),
            3 => ("/v1/analytics/ratio", json!({ "a": signup, "b": view })),
            4 => (
                "/v1/analytics/sessions",
                json!({ "by": by, "every": "day" }),
            ),
            5 => ("/v1/analytics/paths", json!({ "event": view, "label": by })),
            6 => {
                let funnel = json!({ "steps": [view, signup], "within": "1h", "filters": filters });
                let body = json!({ "funnel": funnel, "step": 2, "limit": 100 });
                return Request::Post("/v1/analytics/dropoff", body);
            }
            _ => (
                "/v1/facets",
                json!({ "fields": FIELDS, "limit": 100, "bucket_ms": 3_600_000 }),
            ),
        };
        body["filters"] = json!(filters);
        body["from"] = json!("2025-03-01T00:00:00Z");
        body["to"] = json!("2025-03-04T00:00:00Z");
        Request::Post(path, body)
    }

    pub(crate) fn request(&mut self) -> Request {
        let (trace, session) = (trace_id(self.random.usize(..30)), self.random.u8(..15));
        let columns = "columns=id,event_name,service_name,properties";
        match self.random.u8(..35) {
            0..9 => Request::Sql(self.statement()),
            9 => Request::Mcp("sql", json!({ "sql": self.statement(), "limit": 1000 })),
            10 | 11 => Request::Arrow(self.statement()),
            12 | 13 => Request::GrpcSql(self.statement()),
            14..17 => {
                let explain =
                    self.pick(&["", "VERBOSE", "FORMAT TREE", "ANALYZE", "ANALYZE VERBOSE"]);
                Request::Sql(format!("EXPLAIN {explain} {}", self.statement()))
            }
            17 => Request::GrpcTrace(trace),
            18 => Request::GrpcSession(format!("s{session}")),
            19 if self.random.bool() => Request::Get(format!("/v1/traces/{trace}?{columns}")),
            19 => Request::Get(format!("/v1/sessions/s{session}?{columns}")),
            20..26 => self.analytics(),
            26 if self.random.bool() => Request::Socket(self.stream_condition()),
            26 => Request::Stream(self.stream_condition()),
            27 => Request::GrpcStream(self.stream_condition()),
            28 | 29 => Request::Flight(self.statement()),
            30 => Request::Get(format!("/jaeger/api/traces?traceID={trace}")),
            33 | 34 => Request::Postgres(self.statement()),
            _ => Request::Live(format!(
                "SELECT count(*) AS n, max({}) AS x FROM events WHERE event_name = 'View' OR ({})",
                self.pick(&VALUES[..5]),
                self.stream_condition()
            )),
        }
    }
}
