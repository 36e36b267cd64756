//! Whole spans, for the APIs of other tracing systems.

use std::collections::BTreeMap;

use crate::Table;

/// OpenTelemetry's name for a service that has none.
pub const UNKNOWN_SERVICE: &str = "unknown_service";

/// The columns from which a span can be written again.
#[derive(Clone, Debug, Default)]
pub struct Span {
    pub trace_id: String,
    pub span_id: Option<String>,
    pub parent_id: Option<String>,
    pub name: String,
    pub service: Option<String>,
    pub start_ns: u64,
    pub duration_ns: u64,
    pub status_code: Option<i64>,
    pub is_failed: bool,
    /// JSON, or empty.
    pub attributes: String,
    /// The resource and the scope as JSON, or empty.
    pub context: String,
    /// The kind, the events and the links as JSON, or empty.
    pub data: String,
}

/// The parts of spans to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    Whole,
    /// Without the JSON columns.
    Outline,
}

impl Span {
    /// The columns that [`Span::all`] reads.
    pub(crate) fn columns(detail: Detail) -> String {
        let json = match detail {
            Detail::Whole => ", attributes, context, data",
            Detail::Outline => "",
        };
        format!(
            "trace_id, span_id, parent_id, event_name, service_name, timestamp_ns, duration_ms, \
             CAST(timestamp AS BIGINT) AS start_us, status_code, is_error AS failed{json}"
        )
    }

    /// The spans in the result of [`crate::list::Listing::spans_sql`].
    pub fn all(table: &Table) -> impl Iterator<Item = Self> {
        table.rows().map(|row| {
            let text = |column| row.text(column).map(str::to_owned);
            Self {
                trace_id: text("trace_id").unwrap_or_default(),
                span_id: text("span_id"),
                parent_id: text("parent_id"),
                name: text("event_name").unwrap_or_default(),
                service: text("service_name"),
                start_ns: start_ns(row.int("timestamp_ns"), row.int("start_us")),
                duration_ns: duration_ns(row.float("duration_ms")),
                status_code: row.int("status_code"),
                is_failed: row.is("failed"),
                attributes: text("attributes").unwrap_or_default(),
                context: text("context").unwrap_or_default(),
                data: text("data").unwrap_or_default(),
            }
        })
    }

    /// The name of the service, or [`UNKNOWN_SERVICE`].
    #[must_use]
    pub fn service(&self) -> &str {
        self.service.as_deref().unwrap_or(UNKNOWN_SERVICE)
    }

    /// The end, in nanoseconds since 1970.
    #[must_use]
    pub fn end_ns(&self) -> u64 {
        self.start_ns.saturating_add(self.duration_ns)
    }
}

/// The start of a span from its columns `timestamp_ns` and `timestamp`; 0 before 1970.
#[must_use]
pub fn start_ns(exact: Option<i64>, start_us: Option<i64>) -> u64 {
    let ns = exact.unwrap_or(start_us.unwrap_or_default().saturating_mul(1000));
    ns.try_into().unwrap_or_default()
}

/// The duration of a span from its column.
#[must_use]
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the cast saturates"
)]
pub fn duration_ns(ms: Option<f64>) -> u64 {
    ms.filter(|ms| ms.is_finite())
        .map_or(0, |ms| (ms * 1e6).round() as u64)
}

/// Groups spans by trace: the newest trace first, and its spans by start.
pub fn by_trace(spans: impl Iterator<Item = Span>) -> Vec<Vec<Span>> {
    let mut traces = BTreeMap::<_, Vec<_>>::new();
    for span in spans {
        traces.entry(span.trace_id.clone()).or_default().push(span);
    }
    let mut traces = Vec::from_iter(traces.into_values());
    for spans in &mut traces {
        spans.sort_by(|a, b| (a.start_ns, &a.span_id).cmp(&(b.start_ns, &b.span_id)));
    }
    traces.sort_by_key(|spans| std::cmp::Reverse(spans[0].start_ns));
    traces
}

/// A list of the distinct names among spans.
#[derive(Clone, Copy, Debug)]
pub enum Names {
    Services,
    Operations,
    OperationsWithKinds,
}

/// The name of a service or an operation.
#[derive(Debug)]
pub struct Name {
    pub name: String,
    /// `server`, `client` and so on; empty unless it was requested.
    pub kind: String,
}

impl Names {
    /// Reads the columns `name` and `span_kind`.
    #[must_use]
    pub fn read(table: &Table) -> Vec<Name> {
        let names = table.rows().map(|row| Name {
            name: row.text("name").unwrap_or_default().to_owned(),
            kind: row.text("span_kind").unwrap_or_default().to_owned(),
        });
        names.collect()
    }
}
