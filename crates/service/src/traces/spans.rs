//! Whole spans and their names, for the APIs of other tracing systems.

use bytes::Bytes;
use prost::Message as _;
use watershed_access::{Caller, Refusal};
use watershed_memory::{Purpose, Reservation};
use watershed_query::Lookup;
use watershed_schema::wire::{Fields, Raw};
use watershed_schema::{EventType, proto};
use watershed_supervision::boxed;
use watershed_traces::list::{Listing, Sort};
use watershed_traces::{Table, span};

use super::reading::{Reading, refusal, respond};
use crate::Service;

pub use watershed_traces::Criteria;
pub use watershed_traces::list::LIMIT_MAX;
pub use watershed_traces::map::{Map, Via};
pub use watershed_traces::span::{Detail, Name, Names, Span};

/// The memory for decoded spans and their usual response, as a multiple of the stored bytes.
const EXPANSION: usize = 3;

/// The spans of some traces, not yet decoded.
pub struct Traces {
    rows: Table,
    /// Each is a `GetTraceResponse`.
    lookups: Vec<Bytes>,
    memory: Reservation,
}

impl Traces {
    /// Makes a response of the traces, newest first, outside the threads that serve requests.
    /// No trace is without spans.
    pub async fn encode(
        self,
        encode: impl FnOnce(Vec<Vec<Span>>) -> Result<Vec<u8>, Refusal> + Send + 'static,
    ) -> Result<Bytes, Refusal> {
        let (rows, lookups) = (self.rows, self.lookups);
        let compute = move || {
            let mut spans = Vec::from_iter(Span::all(&rows));
            drop(rows);
            for response in lookups {
                let mut events = Fields::new(&response);
                while let Some((_, Raw::Bytes(event))) = events.next_field().map_err(damaged)? {
                    spans.extend(span_of(proto::Event::decode(event).map_err(damaged)?));
                }
            }
            encode(span::by_trace(spans.into_iter()))
        };
        respond(self.memory, compute)
    }
}

fn damaged(error: impl std::fmt::Display) -> Refusal {
    Refusal::Internal(format!("cannot decode the result of a lookup: {error}"))
}

fn span_of(event: proto::Event) -> Option<Span> {
    let json = |payload: Option<proto::Payload>| match payload.and_then(|payload| payload.form) {
        Some(proto::payload::Form::Json(json)) => json,
        _ => String::new(),
    };
    let is_span = event.event_type() == EventType::Trace.as_str();
    let is_failed =
        event.outcome() == "error" || event.status_code() == 0 && event.http_status() >= 500;
    is_span.then(|| Span {
        trace_id: event.trace_id.unwrap_or_default(),
        span_id: event.span_id,
        parent_id: event.parent_id,
        name: event.event_name.unwrap_or_default(),
        service: event.service_name,
        start_ns: span::start_ns(event.timestamp_ns, event.timestamp),
        duration_ns: span::duration_ns(event.duration_ms),
        status_code: event.status_code,
        is_failed,
        attributes: json(event.attributes),
        context: json(event.context),
        data: json(event.data),
    })
}

impl Service {
    /// The spans of the traces with these ids.
    #[boxed]
    pub async fn traces_by_id(&self, caller: &Caller, ids: &[String]) -> Result<Traces, Refusal> {
        let (mut lookups, mut memory) = (Vec::new(), self.memory().empty(Purpose::Query));
        for id in ids {
            let events = self.lookup(caller, Lookup::Trace, id).await?;
            memory.grow(EXPANSION * events.len()).await?;
            lookups.push(events);
        }
        Ok(Traces {
            rows: Table::default(),
            lookups,
            memory,
        })
    }

    /// The spans of the newest traces that have a matching span.
    #[boxed]
    pub async fn search_traces(
        &self,
        caller: &Caller,
        criteria: &Criteria,
        limit: Option<u32>,
        detail: Detail,
    ) -> Result<Traces, Refusal> {
        let scope = criteria.scope().map_err(refusal)?;
        let listing = Listing::new(scope, Sort::Newest, limit).map_err(refusal)?;
        let mut reading = Reading::new(self, caller);
        let picked = reading.table(Some(listing.pick_sql())).await?;
        let rows = reading.table(listing.spans_sql(&picked, detail)).await?;
        let mut memory = reading.memory;
        // The rows are already counted twice.
        memory.grow(memory.bytes()).await?;
        Ok(Traces {
            rows,
            lookups: Vec::new(),
            memory,
        })
    }

    /// Makes a response of the names among the matching spans, which are sorted.
    pub async fn span_names(
        &self,
        caller: &Caller,
        criteria: &Criteria,
        names: Names,
        encode: impl FnOnce(Vec<Name>) -> Result<Vec<u8>, Refusal> + Send + 'static,
    ) -> Result<Bytes, Refusal> {
        let sql =
            watershed_reports::names::span_names_sql(names, &criteria.scope().map_err(refusal)?);
        let mut reading = Reading::new(self, caller);
        let rows = reading.table(Some(sql.into())).await?;
        reading.respond(move || encode(Names::read(&rows)))
    }
}
