//! The newest or slowest traces that have a matching span, one row each.
//!
//! The first statement picks the traces, and the second sums up all of their spans. A third reads
//! those whose length could come from clock skew, so that the list agrees with the tree.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_schema::sql::literal;

use crate::scope::{HOUR_US, spans_between, time};
use crate::span::{Detail, Span};
use crate::tree::Tree;
use crate::{Error, Event, Scope, Table};

/// The most traces of a list.
pub const LIMIT_MAX: u32 = 1000;
/// The slowest traces are those of this many longest spans.
const LONGEST_SPANS: u32 = 10_000;
/// The most spans that are read to correct clock skew.
const CORRECTED_SPANS_MAX: i64 = 50_000;

/// The order of the list.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "TraceSort")]
pub enum Sort {
    #[default]
    Newest,
    Slowest,
}

/// A request for the list.
pub struct Listing {
    scope: Scope,
    sort: Sort,
    limit: u32,
}

/// A row of the list. Name, service and path are those of the root, or else of the first span.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "TraceSummary")]
pub struct Trace {
    pub trace_id: String,
    pub name: Option<String>,
    pub service: Option<String>,
    pub http_path: Option<String>,
    /// Whether a span without a parent is stored.
    pub has_root: bool,
    /// RFC 3339.
    pub started_at: String,
    pub duration_ms: f64,
    pub spans: i64,
    pub failed_spans: i64,
    /// The longest matching span, if the list is sorted by it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub match_ms: Option<f64>,
    #[serde(skip)]
    start_us: i64,
    #[serde(skip)]
    longest_ms: f64,
}

impl Listing {
    /// A request for at most `limit` traces; the default is 100.
    ///
    /// # Errors
    /// [`Error::Invalid`] for a limit that is out of range.
    pub fn new(scope: Scope, sort: Sort, limit: Option<u32>) -> Result<Self, Error> {
        let limit = limit.unwrap_or(100);
        if !(1..=LIMIT_MAX).contains(&limit) {
            let message = format!("limit: {limit} is not between 1 and {LIMIT_MAX}");
            return Err(Error::Invalid(message));
        }
        Ok(Self { scope, sort, limit })
    }

    /// The statement that picks the traces. Neither form keeps a group for every trace.
    #[must_use]
    pub fn pick_sql(&self) -> String {
        let spans = format!(
            "events WHERE {} AND trace_id IS NOT NULL",
            self.scope.condition()
        );
        let limit = self.limit;
        match self.sort {
            Sort::Newest => format!(
                "SELECT trace_id, max(timestamp) AS latest FROM {spans} \
                 GROUP BY trace_id ORDER BY latest DESC LIMIT {limit}"
            ),
            Sort::Slowest => format!(
                "SELECT trace_id, max(duration_ms) AS longest FROM (SELECT trace_id, duration_ms FROM {spans} \
                 ORDER BY duration_ms DESC NULLS LAST LIMIT {LONGEST_SPANS}) \
                 GROUP BY trace_id ORDER BY longest DESC NULLS LAST, trace_id LIMIT {limit}"
            ),
        }
    }

    /// Whether the picked traces have reached the limit.
    #[must_use]
    pub fn is_full(&self, picked: &Table) -> bool {
        picked.row_count() >= self.limit as usize
    }

    /// The spans of these traces, up to an hour outside the range.
    fn spans_of<'a>(&self, ids: impl Iterator<Item = &'a str>) -> Option<String> {
        let ids: Vec<_> = ids.map(literal).collect();
        let spans = spans_between(self.scope.from_us - HOUR_US, self.scope.to_us + HOUR_US);
        (!ids.is_empty())
            .then(|| format!("events WHERE {spans} AND trace_id IN ({})", ids.join(", ")))
    }

    /// The statement for all spans of the picked traces, unless there is none.
    #[must_use]
    pub fn spans_sql(&self, picked: &Table, detail: Detail) -> Option<String> {
        let spans = self.spans_of(picked.rows().filter_map(|row| row.text("trace_id")))?;
        Some(format!("SELECT {} FROM {spans}", Span::columns(detail)))
    }

    /// The statement for [`Listing::traces`], unless no trace was picked.
    #[must_use]
    pub fn summary_sql(&self, picked: &Table) -> Option<String> {
        let spans = self.spans_of(picked.rows().filter_map(|row| row.text("trace_id")))?;
        let first = ["event_name", "service_name", "http_path"].map(|column| {
            format!("first_value({column} ORDER BY parent_id IS NOT NULL, timestamp, span_id) AS {column}")
        });
        Some(format!(
            "SELECT trace_id, {}, bool_or(parent_id IS NULL) AS has_root, count(*) AS spans, \
             sum(CAST(is_error AS BIGINT)) AS failed, max(duration_ms) AS longest, \
             min(CAST(timestamp AS BIGINT)) AS start_us, \
             max(CAST(timestamp AS BIGINT) + greatest(duration_ms, 0) * 1000) AS end_us \
             FROM {spans} GROUP BY trace_id",
            first.join(", ")
        ))
    }

    /// The rows, not yet corrected or sorted.
    #[must_use]
    pub fn traces(&self, picked: &Table, summaries: &Table) -> Vec<Trace> {
        let is_filtered = !(self.scope.search.is_empty() && self.scope.service.is_empty());
        let matches = picked.rows().filter(|_| is_filtered);
        let matches: BTreeMap<_, _> = matches
            .map(|row| (row.text("trace_id"), row.float("longest")))
            .collect();
        let traces = summaries.rows().map(|row| {
            let text = |column| row.text(column).map(str::to_owned);
            let start_us = row.int("start_us").unwrap_or_default();
            let length_us = row
                .float("end_us")
                .map_or(0.0, |end_us| end_us - start_us as f64);
            Trace {
                trace_id: text("trace_id").unwrap_or_default(),
                name: text("event_name"),
                service: text("service_name"),
                http_path: text("http_path"),
                has_root: row.is("has_root"),
                started_at: time(start_us),
                duration_ms: length_us.round() / 1000.0,
                spans: row.int("spans").unwrap_or_default(),
                failed_spans: row.int("failed").unwrap_or_default(),
                match_ms: matches.get(&row.text("trace_id")).copied().flatten(),
                start_us,
                longest_ms: row.float("longest").unwrap_or_default(),
            }
        });
        traces.collect()
    }

    /// The statement for the spans of the traces that are longer than their longest span.
    #[must_use]
    pub fn skew_sql(&self, traces: &[Trace]) -> Option<String> {
        let mut left = CORRECTED_SPANS_MAX;
        let doubtful = traces.iter().filter(|trace| {
            let is_read = trace.duration_ms > trace.longest_ms + 2.0 && trace.spans <= left;
            left -= if is_read { trace.spans } else { 0 };
            is_read
        });
        let spans = self.spans_of(doubtful.map(|trace| trace.trace_id.as_str()))?;
        Some(format!("SELECT {} FROM {spans}", Event::COLUMNS))
    }

    /// Corrects the rows with the result of [`Listing::skew_sql`], and sorts them.
    pub fn finish(&self, traces: &mut [Trace], spans: &Table) {
        let mut by_trace = BTreeMap::<_, Vec<_>>::new();
        for span in Event::all(spans) {
            by_trace.entry(span.trace_id).or_default().push(span);
        }
        for trace in traces.iter_mut() {
            if let Some(spans) = by_trace.get(trace.trace_id.as_str()) {
                let summary = Tree::of(spans).summary;
                (trace.started_at, trace.duration_ms) = (summary.started_at, summary.duration_ms);
            }
        }
        let length = |trace: &Trace| trace.match_ms.unwrap_or(trace.duration_ms);
        traces.sort_by(|a, b| (b.start_us, &b.trace_id).cmp(&(a.start_us, &a.trace_id)));
        if self.sort == Sort::Slowest {
            traces.sort_by(|a, b| length(b).total_cmp(&length(a)));
        }
    }
}
