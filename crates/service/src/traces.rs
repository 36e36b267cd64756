//! Service figures, the service map, the trace list and the trace tree, for a caller.

mod reading;
pub mod spans;

use bytes::Bytes;
use serde::Serialize;
use watershed_access::{Caller, Refusal};
use watershed_reports::services::{self, Report};
use watershed_reports::{Reader, whole};
use watershed_schema::Column;
use watershed_supervision::boxed;
use watershed_traces::list::{Listing, Sort};
use watershed_traces::map::Map;
use watershed_traces::{Scope, tree};

use crate::{Service, TimeRange};
use reading::{Reading, refusal};

fn json(value: &impl Serialize) -> Result<Vec<u8>, Refusal> {
    serde_json::to_vec(value).map_err(|error| Refusal::Internal(error.to_string()))
}

impl TimeRange {
    /// All spans of the range. Without a start, that is one hour.
    pub fn spans(&self) -> Result<Scope, Refusal> {
        let now_us = watershed_actors::now_us();
        Scope::between(self.from.as_deref(), self.to.as_deref(), now_us).map_err(refusal)
    }
}

impl Service {
    /// The figures by service, or by operation if the scope names a service, as JSON.
    #[boxed]
    pub async fn service_figures(&self, caller: &Caller, scope: Scope) -> Result<Bytes, Refusal> {
        let mut reading = Reading::new(self, caller);
        let bins = reading.table(Some(services::sql(&scope).into())).await?;
        reading.respond(move || json(&Report::of(&scope, &bins).map_err(refusal)?))
    }

    /// The services of the scope's environment that fail or are silent at its end, as JSON.
    #[boxed]
    pub async fn service_health(&self, caller: &Caller, scope: Scope) -> Result<Bytes, Refusal> {
        let run =
            |reader: Reader| async move { reader.health(scope.to_us, &scope.environment).await };
        let health = self.report(caller, run).await?;
        Reading::new(self, caller).respond(move || json(&health))
    }

    /// The joins between the kinds of events at a time, as JSON.
    #[boxed]
    pub async fn joins(&self, caller: &Caller, at_us: i64) -> Result<Bytes, Refusal> {
        let run = |reader: Reader| async move { reader.joins(at_us).await };
        let joins = self.report(caller, run).await?;
        Reading::new(self, caller).respond(move || json(&joins))
    }

    /// The statements and the called hosts of a scope as JSON, or only the statements of one database system.
    #[boxed]
    pub async fn outgoing_calls(
        &self,
        caller: &Caller,
        scope: Scope,
        database: String,
    ) -> Result<Bytes, Refusal> {
        let run = |reader: Reader| async move { reader.calls(&scope, &database).await };
        let calls = self.report(caller, run).await?;
        Reading::new(self, caller).respond(move || json(&calls))
    }

    /// The calls between services, as JSON.
    #[boxed]
    pub async fn service_map(
        &self,
        caller: &Caller,
        scope: Scope,
        is_exact: bool,
    ) -> Result<Bytes, Refusal> {
        self.service_map_as(caller, scope, is_exact, |map| json(&map))
            .await
    }

    /// Makes a response of the calls between services.
    pub async fn service_map_as(
        &self,
        caller: &Caller,
        scope: Scope,
        is_exact: bool,
        encode: impl FnOnce(Map) -> Result<Vec<u8>, Refusal> + Send + 'static,
    ) -> Result<Bytes, Refusal> {
        let map = self
            .report(caller, |reader| async move {
                reader.service_map(scope, is_exact).await
            })
            .await?;
        Reading::new(self, caller).respond(move || encode(map))
    }

    /// The newest or slowest traces as JSON, and whether there may be more. If `is_whole`, different events
    /// may meet the terms of the search.
    #[boxed]
    pub async fn trace_list(
        &self,
        caller: &Caller,
        mut scope: Scope,
        is_whole: bool,
        sort: Sort,
        limit: Option<u32>,
    ) -> Result<(Bytes, bool), Refusal> {
        if is_whole {
            scope = whole::traces(scope).map_err(|error| Refusal::Invalid(error.to_string()))?;
        }
        let listing = Listing::new(scope, sort, limit).map_err(refusal)?;
        let mut reading = Reading::new(self, caller);
        let picked = reading.table(Some(listing.pick_sql())).await?;
        let summaries = reading.table(listing.summary_sql(&picked)).await?;
        let mut traces = listing.traces(&picked, &summaries);
        let spans = reading.table(listing.skew_sql(&traces)).await?;
        let is_full = listing.is_full(&picked);
        let finish = move || {
            listing.finish(&mut traces, &spans);
            json(&traces)
        };
        Ok((reading.respond(finish)?, is_full))
    }

    /// A trace as a tree in JSON. Each row has these columns of its event.
    #[boxed]
    pub async fn trace_tree(
        &self,
        caller: &Caller,
        trace_id: &str,
        columns: &[Column],
    ) -> Result<Bytes, Refusal> {
        let mut reading = Reading::new(self, caller);
        let names: Vec<_> = columns
            .iter()
            .map(|column| format!("\"{}\"", column.name()))
            .collect();
        let sql = tree::sql(trace_id, &names.join(", "));
        let events = reading.table(Some(sql)).await?;
        if events.row_count() > tree::EVENTS_MAX {
            return Err(Refusal::TooLarge(format!(
                "trace {trace_id} has more than {} events; GET /v1/traces/{{id}} returns them without the tree",
                tree::EVENTS_MAX
            )));
        }
        let count = columns.len();
        reading.respond(move || tree::to_json(&events, count).map_err(refusal))
    }
}
