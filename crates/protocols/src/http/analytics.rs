//! Analytics over HTTP: the messages of `analytics.proto` as JSON. A client that accepts server-sent
//! events gets progress reports. Closing the connection cancels the request.

use std::convert::Infallible;
use std::marker::PhantomData;

use axum::body::Body;
use axum::extract::State;
use axum::response::sse::{Event, Sse};
use axum::response::{IntoResponse as _, Response};
use futures::{StreamExt as _, TryStreamExt as _};
use http::header::ACCEPT;
use http::{HeaderMap, StatusCode};
use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use watershed_memory::Purpose;
use watershed_schema::proto;
use watershed_service::{Caller, Question, Refusal, Reply, Service};

use super::answer::{EVENTS, Failure};
use super::openapi::{Draft, Part, Route, post, tagged};
use super::typed::{ApiError, JsonBody, Typed};
use super::{Authenticated, Context, answer};
use crate::endpoint::SCAN;
use crate::http::answer::Json;

const ABOUT: &str = "Without a range, it covers all time (`docs/reference/analytics.md`). With \
    `Accept: text/event-stream`, the events `progress` come first, and then `answer` or `error`.";

pub(super) fn routes() -> Vec<Route> {
    let routes = [
        post("/v1/analytics/track", SCAN, ask::<proto::TrackRequest>)
            .named("analyzeTrack", "Count events, or aggregate a field")
            .example_body(r#"{"event": "Signup", "by": "properties.plan", "every": "day", "since": "7days"}"#),
        post("/v1/analytics/funnel", SCAN, ask::<proto::FunnelRequest>)
            .named("analyzeFunnel", "Count the actors that reach each step of a funnel")
            .example_body(r#"{"steps": [{"event": "Signup"}, {"event": "Purchase"}], "within": "1d"}"#),
        post("/v1/analytics/cohort", SCAN, ask::<proto::CohortRequest>)
            .named("analyzeCohorts", "Count the actors that return")
            .example_body(r#"{"anchor": {"event": "Signup"}, "activity": {"event": "Purchase"}, "periods": 4}"#),
        post("/v1/analytics/ratio", SCAN, ask::<proto::RatioRequest>)
            .named("analyzeRatio", "Divide the counts of two events")
            .example_body(r#"{"a": {"event": "Purchase"}, "b": {"event": "Signup"}}"#),
        post("/v1/analytics/sessions", SCAN, ask::<proto::SessionsRequest>)
            .named("analyzeSessions", "Count sessions and their bounces")
            .example_body(r#"{"every": "day", "since": "7days"}"#),
        post("/v1/analytics/paths", SCAN, ask::<proto::PathsRequest>)
            .named("analyzePaths", "List the frequent paths after or before an event")
            .example_body(r#"{"event": {"event": "Signup"}, "depth": 2}"#),
        post("/v1/analytics/dropoff", SCAN, ask::<proto::DropoffRequest>)
            .named("analyzeDropoff", "Find what the actors that left a funnel have in common")
            .example_body(r#"{"funnel": {"steps": [{"event": "Signup"}, {"event": "Purchase"}], "within": "1d"}, "step": 2}"#),
    ];
    tagged("Analytics", routes.map(|route| route.about(ABOUT)))
}

/// A request, and the message of its result.
trait Analysis: DeserializeOwned {
    type Response: JsonSchema;
    const QUESTION: fn(Self) -> Question;
}

macro_rules! analyses {
    ($($variant:ident: $request:ident -> $response:ident,)+) => {
        $(impl Analysis for proto::$request {
            type Response = proto::$response;
            const QUESTION: fn(Self) -> Question = Question::$variant;
        })+

        fn to_json(reply: &Reply) -> Result<Value, Refusal> {
            match reply {
                Reply::Progress(progress) => encode::<proto::Progress>(progress),
                $(Reply::$variant(response) => encode::<proto::$response>(response),)+
            }
        }
    };
}
analyses! {
    Track: TrackRequest -> TrackResponse,
    Funnel: FunnelRequest -> FunnelResponse,
    Cohort: CohortRequest -> CohortResponse,
    Ratio: RatioRequest -> RatioResponse,
    Sessions: SessionsRequest -> SessionsResponse,
    Paths: PathsRequest -> PathsResponse,
    Dropoff: DropoffRequest -> DropoffResponse,
}

/// The form of a result: JSON, or server-sent events.
struct WithProgress<T>(PhantomData<T>);

impl<T: JsonSchema> Part for WithProgress<T> {
    fn describe(draft: &mut Draft<'_>) {
        Json::<T>::describe(draft);
        let progress = draft.written::<proto::Progress>();
        let (result, error) = (draft.written::<T>(), draft.written::<Failure>());
        draft.events(&[
            (&["progress"], progress),
            (&["answer"], result),
            (&["error"], error),
        ]);
    }
}

async fn ask<A: Analysis>(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
    headers: HeaderMap,
    body: JsonBody<A>,
) -> Result<Typed<WithProgress<A::Response>>, ApiError> {
    let request = A::QUESTION(body.parse()?);
    Ok(Typed::new(
        handle(&service, &caller, request, &headers).await?,
    ))
}

async fn handle(
    service: &Service,
    caller: &Caller,
    request: Question,
    headers: &HeaderMap,
) -> Result<Response, Refusal> {
    if !accepts_events(headers) {
        let reply = service.analyze(caller, &request).await?;
        return Ok(answer::json(StatusCode::OK, &to_json(&reply)?));
    }
    let replies = service.analyze_with_progress(caller, request).await?;
    let events = Sse::new(replies.map(|reply| Ok::<_, Infallible>(event(reply.as_ref()))));
    let memory = service.memory().clone();
    Ok(events.into_response().map(|body| {
        let chunks = body.into_data_stream();
        Body::from_stream(chunks.map_ok(move |chunk| memory.charge(Purpose::Query, chunk)))
    }))
}

fn accepts_events(headers: &HeaderMap) -> bool {
    headers
        .get_all(ACCEPT)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .any(|kinds| kinds.contains(EVENTS))
}

fn event(reply: Result<&Reply, &Refusal>) -> Event {
    let encoded = reply
        .map_err(Clone::clone)
        .and_then(|reply| Ok((name(reply), to_json(reply)?)));
    let (name, data) = encoded.unwrap_or_else(|refusal| ("error", json!(Failure::from(&refusal))));
    Event::default().event(name).data(data.to_string())
}

fn name(reply: &Reply) -> &'static str {
    if matches!(reply, Reply::Progress(_)) {
        "progress"
    } else {
        "answer"
    }
}

fn encode<T: Serialize>(message: &T) -> Result<Value, Refusal> {
    serde_json::to_value(message).map_err(|error| Refusal::Internal(error.to_string()))
}
