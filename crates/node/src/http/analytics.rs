//! Analytics over HTTP: the messages of `analytics.proto` as JSON. A client that accepts server-sent
//! events gets progress reports. Closing the connection cancels the request.

use std::convert::Infallible;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::sse::{Event, Sse};
use axum::response::{IntoResponse as _, Response};
use axum::routing::post;
use futures::{StreamExt as _, TryStreamExt as _};
use http::header::ACCEPT;
use http::{HeaderMap, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use watershed_memory::Purpose;
use watershed_schema::TenantId;

use super::{Context, answer, body};
use crate::analytics::{self, Question, Reply};
use crate::refusal::Refusal;
use crate::tenant;

/// The largest request body, in bytes.
const BODY_BYTES_MAX: usize = 1 << 20;
const EVENTS: &str = "text/event-stream";

pub(super) fn routes() -> Router<Context> {
    let ask = |of: fn(&[u8]) -> serde_json::Result<Question>| {
        post(move |State(context): State<Context>, request: Request| {
            requested(context, request, of)
        })
    };
    Router::new()
        .route(
            "/v1/analytics/track",
            ask(|text| question(text, Question::Track)),
        )
        .route(
            "/v1/analytics/funnel",
            ask(|text| question(text, Question::Funnel)),
        )
        .route(
            "/v1/analytics/cohort",
            ask(|text| question(text, Question::Cohort)),
        )
        .route(
            "/v1/analytics/ratio",
            ask(|text| question(text, Question::Ratio)),
        )
}

fn question<Q: DeserializeOwned>(
    text: &[u8],
    of: impl FnOnce(Q) -> Question,
) -> serde_json::Result<Question> {
    serde_json::from_slice(text).map(of)
}

async fn requested(
    context: Context,
    request: Request,
    of: fn(&[u8]) -> serde_json::Result<Question>,
) -> Response {
    let is_watched = accepts_events(request.headers());
    match read(request, of).await {
        Err(refusal) => answer::refusal_json(&refusal),
        Ok((tenant, question)) if is_watched => {
            let reply = analytics::watched(&context.engine, tenant, question);
            let events = Sse::new(reply.map(|reply| Ok::<_, Infallible>(event(reply.as_ref()))));
            let memory = context.engine.memory().clone();
            events.into_response().map(|body| {
                let chunks = body.into_data_stream();
                Body::from_stream(chunks.map_ok(move |chunk| memory.charge(Purpose::Query, chunk)))
            })
        }
        Ok((tenant, question)) => {
            let answered = analytics::answered(&context.engine, &tenant, &question).await;
            match answered.and_then(|reply| to_json(&reply)) {
                Ok(answer) => answer::json(StatusCode::OK, &answer),
                Err(refusal) => answer::refusal_json(&refusal),
            }
        }
    }
}

fn accepts_events(headers: &HeaderMap) -> bool {
    headers
        .get_all(ACCEPT)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .any(|kinds| kinds.contains(EVENTS))
}

async fn read(
    request: Request,
    of: fn(&[u8]) -> serde_json::Result<Question>,
) -> Result<(TenantId, Question), Refusal> {
    let (parts, body) = request.into_parts();
    let tenant = tenant::of(&parts.headers)?;
    let body = body::plain(&parts, body, BODY_BYTES_MAX).await?;
    let question = of(&body).map_err(|error| Refusal::Invalid(format!("body: {error}")))?;
    Ok((tenant, question))
}

fn event(reply: Result<&Reply, &Refusal>) -> Event {
    let encoded = reply
        .map_err(Clone::clone)
        .and_then(|reply| Ok((name(reply), to_json(reply)?)));
    let (name, data) = encoded.unwrap_or_else(|refusal| {
        (
            "error",
            json!({ "code": refusal.code() as i32, "message": refusal.to_string() }),
        )
    });
    Event::default().event(name).data(data.to_string())
}

fn name(reply: &Reply) -> &'static str {
    if matches!(reply, Reply::Progress(_)) {
        "progress"
    } else {
        "answer"
    }
}

fn to_json(reply: &Reply) -> Result<Value, Refusal> {
    fn of(message: &impl Serialize) -> Result<Value, Refusal> {
        serde_json::to_value(message).map_err(|error| Refusal::Internal(error.to_string()))
    }
    match reply {
        Reply::Progress(progress) => of(progress),
        Reply::Track(answer) => of(answer),
        Reply::Funnel(answer) => of(answer),
        Reply::Cohort(answer) => of(answer),
        Reply::Ratio(answer) => of(answer),
    }
}
