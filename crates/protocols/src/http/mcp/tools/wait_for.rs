//! The tool `wait_for`: a short subscription, whose resume token is the position.
//!
//! **Invariant:** the returned position is after exactly the events of the result.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use chrono::DateTime;
use futures::StreamExt as _;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;
use tokio::time::{Instant, timeout_at};
use watershed_schema::proto::subscribe_request::Start;
use watershed_schema::proto::{Filter, SubscribeRequest};
use watershed_schema::{Column, Kind};
use watershed_service::Refusal;
use watershed_streams::{JsonMessage, token_text};

use super::{Outcome, Tool};
use crate::http::mcp::arguments::{self, COLUMNS, ROWS_MAX, count, number};
use crate::http::mcp::call::Call;
use crate::http::mcp::line::{Line, TEXT_BYTES_DEFAULT};
use crate::http::mcp::report::Report;
use crate::http::mcp::rows::internal;

/// Common clients give up a call after a minute.
const TIMEOUT_SECONDS_MAX: usize = 50;
/// The time after the first event in which further ones join the result. It is short, because a
/// deletion does not reach the events that a call holds.
const GATHERING: Duration = Duration::from_millis(300);

/// Shows the effects of your own change. Call it without a position to get one; make the change; then call it with the
/// position to receive the spans, logs, clicks and database changes that were stored since, waiting for the first if there
/// is none yet. Each result has the next position: continue with it, and no event is missed or repeated.
#[derive(Deserialize, JsonSchema)]
pub(super) struct WaitFor {
    /// From the previous result. Leave it out to start now.
    #[serde(default)]
    position: String,
    /// A search that the events must match, such as: service:cart -event_type:metric. A position works only with the query that it was taken with.
    #[serde(default)]
    query: String,
    /// Columns instead of the usual ones, such as attributes or db_after; ["*"] for all.
    #[serde(default)]
    columns: Vec<String>,
    /// The longest wait for the first event. SDKs often send their events only every 5 seconds.
    #[serde(default = "number::<10>")]
    #[schemars(range(min = 1, max = TIMEOUT_SECONDS_MAX))]
    timeout_seconds: usize,
    /// The most events to return.
    #[serde(default = "number::<50>")]
    #[schemars(range(min = 1, max = ROWS_MAX))]
    limit: usize,
}

type Event<'a> = BTreeMap<&'a str, &'a RawValue>;

#[derive(Deserialize)]
struct Delivery<'a> {
    #[serde(default, borrow)]
    events: Vec<Event<'a>>,
}

/// A result that grows.
struct Received {
    report: Report,
    position: String,
    columns: Vec<Column>,
    limit: usize,
}

impl Tool for WaitFor {
    async fn run(self, call: &Call) -> Outcome {
        let seconds = count("timeout_seconds", self.timeout_seconds, TIMEOUT_SECONDS_MAX)?;
        let wait = Duration::from_secs(seconds as u64);
        if let Some(request) = watershed_memory::request::Scope::current() {
            request.extend(request.deadline() + wait);
        }
        let mut end = Instant::now() + wait;
        let mut received = Received {
            report: Report::new(call.link("explore", &[("q", &self.query)])),
            position: String::new(),
            columns: arguments::columns(&self.columns, &format!("{COLUMNS} id"))?,
            limit: count("limit", self.limit, ROWS_MAX)?,
        };
        let streams = call.service.subscriptions(&call.caller).await?;
        let mut messages = pin!(streams.subscribe(self.request()).await.map_err(renamed)?);
        let first = messages.next().await.ok_or_else(|| internal("is empty"))?;
        received.add(&JsonMessage::of(
            first.map_err(|error| streams.refusal(error))?,
        ))?;
        let state = loop {
            if self.position.is_empty() {
                break "Now make your change.";
            }
            let is_empty = received.report.rows() == 0;
            match timeout_at(end, messages.next()).await {
                Ok(Some(Ok(message))) => {
                    if !received.add(&JsonMessage::of(message))? {
                        break "Cut: more events are waiting.";
                    }
                }
                Ok(Some(Err(error))) if is_empty => return Err(renamed(streams.refusal(error))),
                // After an error, the next call continues, or reports it.
                _ => end = Instant::now(),
            }
            match (received.report.rows(), Instant::now() >= end) {
                (0, true) => break "No matching event has arrived.",
                (_, true) => break "More events may follow.",
                (1.., false) if is_empty => end = Instant::now() + GATHERING,
                _ => {}
            }
        };
        let Received {
            mut report,
            position,
            ..
        } = received;
        report.note(format!(
            "{state} To continue, call wait_for with the same query and position: {position}"
        ));
        Ok(report)
    }
}

impl WaitFor {
    fn request(&self) -> SubscribeRequest {
        let query = self.query.trim();
        let where_sql = (!query.is_empty()).then(|| arguments::condition(query));
        SubscribeRequest {
            filter: Some(Filter {
                where_sql: where_sql.unwrap_or_default(),
                ..Filter::default()
            }),
            start: Some(match self.position.as_str() {
                "" => Start::Now(true),
                token => Start::ResumeToken(token.as_bytes().to_vec().into()),
            }),
            ..SubscribeRequest::default()
        }
    }
}

/// Names the arguments of the tool in place of the fields of a subscription.
fn renamed(refusal: Refusal) -> Refusal {
    match refusal {
        Refusal::Invalid(reason) => Refusal::Invalid(match reason.split_once(": ") {
            Some(("resume_token", reason)) => format!(
                "position: {reason}; pass it unchanged, with the query that it was taken with, or leave it out to start now"
            ),
            Some(("filter.where_sql", reason)) => format!("query: {reason}"),
            _ => reason,
        }),
        other => other,
    }
}

impl Received {
    /// Returns whether all of the message has fitted.
    fn add(&mut self, message: &JsonMessage) -> Result<bool, Refusal> {
        let members = format!("{{{}}}", message.members.trim_end_matches(','));
        if message.kind == "gap" {
            let gap = format!("{{\"_missing_events\":{members}}}");
            if !self.push(Line::of_json(&gap, TEXT_BYTES_DEFAULT)) {
                return Ok(false);
            }
        }
        let delivery: Delivery<'_> = serde_json::from_str(&members).map_err(internal)?;
        let mut consumed = String::new();
        for event in &delivery.events {
            if !self.push(self.line(event)) {
                self.position += &consumed;
                return Ok(false);
            }
            let [shard, seq] =
                ["_shard", "_seq"].map(|name| event.get(name).map_or("", |number| number.get()));
            consumed = format!("~{shard}:{seq}");
        }
        self.position = token_text(&message.token);
        Ok(true)
    }

    fn push(&mut self, line: Line) -> bool {
        self.report.rows() < self.limit && self.report.push(line)
    }

    fn line(&self, event: &Event<'_>) -> Line {
        let members = self.columns.iter().filter_map(|column| {
            let value = event.get(column.name())?.get();
            let time = (column.kind() == Kind::Time)
                .then(|| DateTime::from_timestamp_micros(value.parse().ok()?));
            Some(match time.flatten() {
                Some(time) => format!("\"{}\":{}", column.name(), json!(arguments::text(time))),
                None => format!("\"{}\":{value}", column.name()),
            })
        });
        let json = format!("{{{}}}", Vec::from_iter(members).join(","));
        Line::of_json(&json, TEXT_BYTES_DEFAULT)
    }
}
