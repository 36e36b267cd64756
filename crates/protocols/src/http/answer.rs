//! HTTP responses and refusals.

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderName, HeaderValue, StatusCode};
use schemars::JsonSchema;
use serde::Serialize;
use watershed_access::{Refusal, Spent};
use watershed_service::to_json_within_limits;

use crate::codes;
use crate::headers::REASON;

pub(super) const JSON: &str = "application/json";
pub(super) const NDJSON: &str = "application/x-ndjson";
pub(super) const EVENTS: &str = "text/event-stream";

/// An error, as the JSON of a `google.rpc.Status`.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Error")]
pub(super) struct Failure {
    /// A status code of gRPC, such as 3 for an invalid argument (`docs/reference/http-api.md`).
    code: i32,
    /// The reason. For invalid input it names the field, the value and the limit.
    message: String,
}

impl From<&Refusal> for Failure {
    fn from(refusal: &Refusal) -> Self {
        Self {
            code: codes::grpc(refusal) as i32,
            message: refusal.to_string(),
        }
    }
}

pub(super) fn respond(status: StatusCode, kind: &'static str, body: impl Into<Body>) -> Response {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}

pub(super) fn json(status: StatusCode, body: &impl Serialize) -> Response {
    match to_json_within_limits(body) {
        Ok(json) => respond(status, JSON, json),
        Err(refused) => refusal_json(&refused),
    }
}

/// A response of JSON.
pub(super) struct Json<T>(pub(super) T);

impl<T: Serialize> IntoResponse for Json<T> {
    fn into_response(self) -> Response {
        json(StatusCode::OK, &self.0)
    }
}

/// A refusal with a body of any kind; the wait, if there is one, in whole seconds.
pub(super) fn refusal(refusal: &Refusal, kind: &'static str, body: impl Into<Body>) -> Response {
    let mut response = respond(codes::http(refusal), kind, body);
    (response.headers_mut()).insert(REASON, HeaderValue::from_static(refusal.reason()));
    let Some(wait) = refusal.retry_after() else {
        return response;
    };
    let seconds = wait.as_secs_f64().ceil().max(1.0);
    let value =
        |text: String| HeaderValue::from_str(&text).expect("invariant: digits and our own words");
    response
        .headers_mut()
        .insert(RETRY_AFTER, value(format!("{seconds:.0}")));
    // draft-ietf-httpapi-ratelimit-headers: what the limit is, and how much of it is left for how long.
    if let Refusal::Limited {
        spent: Spent {
            what,
            quota,
            window,
        },
        ..
    } = refusal
    {
        response.headers_mut().insert(
            POLICY,
            value(format!(
                "\"{what}\";q={quota};w={:.0}",
                window.as_secs_f64().ceil()
            )),
        );
        response
            .headers_mut()
            .insert(LIMIT, value(format!("\"{what}\";r=0;t={seconds:.0}")));
    }
    response
}

const POLICY: HeaderName = HeaderName::from_static("ratelimit-policy");
const LIMIT: HeaderName = HeaderName::from_static("ratelimit");

/// A refusal as the JSON of a `google.rpc.Status`.
#[must_use]
pub fn refusal_json(refused: &Refusal) -> Response {
    let status = serde_json::json!(Failure::from(refused));
    refusal(refused, JSON, status.to_string())
}
