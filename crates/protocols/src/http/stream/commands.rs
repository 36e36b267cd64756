//! Requests for streams: WebSocket commands and URL parameters.

use std::time::Duration;

use futures::future::Either;
use schemars::JsonSchema;
use serde::Deserialize;
use watershed_client::Start;
use watershed_documents::duration::{self, Place};
use watershed_schema::proto;
use watershed_streams::LiveRequest;

use watershed_service::Refusal;

/// The default length of a live query's windows, and their wait for late events.
const EVERY_DEFAULT: Duration = Duration::from_secs(1);
const LATENESS_DEFAULT: Duration = Duration::from_secs(5);

/// A message of a WebSocket client.
#[derive(Debug, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum Command {
    Subscribe(Box<Subscribe>),
    Unsubscribe {
        id: String,
    },
    /// Everything up to this token has been dealt with.
    Ack {
        token: String,
    },
    Ping,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Subscribe {
    /// The id in the server's messages. The default is a number.
    pub(super) id: Option<String>,
    topics: Vec<String>,
    filter: Predicates,
    /// `now` (default), `earliest`, a time, or a token.
    from: String,
    on_lag: Lag,
    /// Whether the client acknowledges: then no more than a window of bytes is on its way.
    pub(super) acks: bool,
    /// A live query: rows of its windows instead of events.
    sql: Option<String>,
    /// Length of its windows, and how long they wait for events that come late.
    every: Option<String>,
    lateness: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Predicates {
    event_types: Vec<String>,
    service_names: Vec<String>,
    trace_ids: Vec<String>,
    session_ids: Vec<String>,
    /// A SQL condition, without `WHERE`.
    #[serde(rename = "where")]
    condition: String,
}

/// The reaction to a reader that is more than 10 000 events behind a shard.
#[derive(Clone, Copy, Debug, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "OnLag")]
enum Lag {
    /// It receives all events.
    #[default]
    CatchUp,
    /// It skips them and receives a `gap`.
    Drop,
}

impl Command {
    pub(super) fn parse(text: &str) -> Result<Self, Refusal> {
        serde_json::from_str(text).map_err(|error| Refusal::Invalid(format!("message: {error}")))
    }
}

impl Subscribe {
    /// The requested live query, if it is one.
    pub(super) fn into_request(
        mut self,
    ) -> Result<Either<LiveRequest, proto::SubscribeRequest>, Refusal> {
        let spans = (
            span("every", self.every.take())?,
            span("lateness", self.lateness.take())?,
        );
        let lonely = [("every", spans.0), ("lateness", spans.1)]
            .into_iter()
            .find(|(_, span)| span.is_some());
        match (self.sql.take(), lonely) {
            (None, Some((name, _))) => Err(Refusal::Invalid(format!(
                "{name}: is of a live query, sql is missing"
            ))),
            (None, None) => Ok(Either::Right(self.events()?)),
            (Some(sql), _) => {
                let (every, lateness) = (
                    spans.0.unwrap_or(EVERY_DEFAULT),
                    spans.1.unwrap_or(LATENESS_DEFAULT),
                );
                Ok(Either::Left(LiveRequest {
                    sql,
                    every,
                    lateness,
                    request: self.events()?,
                }))
            }
        }
    }

    fn events(self) -> Result<proto::SubscribeRequest, Refusal> {
        let Predicates {
            event_types,
            service_names,
            trace_ids,
            session_ids,
            condition: where_sql,
        } = self.filter;
        let on_lag = match self.on_lag {
            Lag::CatchUp => proto::OnLag::CatchUp,
            Lag::Drop => proto::OnLag::Drop,
        };
        let from = if self.from.is_empty() {
            "now"
        } else {
            &self.from
        };
        let start: Start = from
            .parse()
            .map_err(|error| Refusal::Invalid(format!("from: {error}")))?;
        Ok(proto::SubscribeRequest {
            filter: Some(proto::Filter {
                topics: self.topics,
                event_types,
                service_names,
                trace_ids,
                session_ids,
                where_sql,
            }),
            start: Some(start.into()),
            on_lag: on_lag.into(),
        })
    }
}

/// The query of an address, for server-sent events: `?topic=trace.*&topic=log.**&from=earliest`.
#[derive(Debug, Default, JsonSchema)]
pub(super) struct Query {
    /// Only events whose topic matches one of these patterns, such as `trace.**`.
    topic: Vec<String>,
    /// Only events of these types.
    event_type: Vec<String>,
    /// Only events of these services.
    service_name: Vec<String>,
    /// Only events of these traces.
    trace_id: Vec<String>,
    /// Only events of these sessions.
    session_id: Vec<String>,
    /// A SQL condition, without `WHERE`.
    r#where: String,
    /// `now` (the default), `earliest`, a time, or a token.
    pub(super) from: String,
    /// `catch_up` by default.
    on_lag: Lag,
    /// The tenant, for pages that cannot set the header.
    #[schemars(with = "String")]
    pub(super) tenant: Vec<String>,
    /// A live query: `SELECT … FROM events [WHERE …] [GROUP BY …]`. Its rows are sent instead of events.
    pub(super) sql: Option<String>,
    /// The length of a live query's windows; `1s` by default.
    every: Option<String>,
    /// The time for which they wait for late events; `5s` by default.
    lateness: Option<String>,
}

impl Query {
    pub(super) fn parse(query: &str) -> Result<Self, Refusal> {
        let mut all = Self::default();
        for (key, value) in url::form_urlencoded::parse(query.as_bytes()) {
            all.take(&key, value.into_owned())?;
        }
        Ok(all)
    }

    fn take(&mut self, key: &str, value: String) -> Result<(), Refusal> {
        match key {
            "topic" => self.topic.push(value),
            "event_type" => self.event_type.push(value),
            "service_name" => self.service_name.push(value),
            "trace_id" => self.trace_id.push(value),
            "session_id" => self.session_id.push(value),
            "where" => self.r#where = value,
            "from" => self.from = value,
            "on_lag" if value == "catch_up" => self.on_lag = Lag::CatchUp,
            "on_lag" if value == "drop" => self.on_lag = Lag::Drop,
            "on_lag" => {
                return Err(Refusal::Invalid(
                    "on_lag: must be catch_up or drop".to_owned(),
                ));
            }
            "tenant" => self.tenant.push(value),
            "sql" => self.sql = Some(value),
            "every" => self.every = Some(value),
            "lateness" => self.lateness = Some(value),
            other => return Err(Refusal::Invalid(format!("query: `{other}` is unknown"))),
        }
        Ok(())
    }

    pub(super) fn into_subscribe(self) -> Subscribe {
        Subscribe {
            topics: self.topic,
            filter: Predicates {
                event_types: self.event_type,
                service_names: self.service_name,
                trace_ids: self.trace_id,
                session_ids: self.session_id,
                condition: self.r#where,
            },
            from: self.from,
            on_lag: self.on_lag,
            sql: self.sql,
            every: self.every,
            lateness: self.lateness,
            ..Subscribe::default()
        }
    }
}

fn span(field: &str, text: Option<String>) -> Result<Option<Duration>, Refusal> {
    let parse = |text: String| {
        duration::parse(&text, Place::Setting).ok_or_else(|| {
            Refusal::Invalid(format!(
                "{field}: \"{text:.40}\" is not a duration, for example 5s or 500ms"
            ))
        })
    };
    text.map(parse).transpose()
}
