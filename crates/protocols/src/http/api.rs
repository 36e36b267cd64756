//! JSON endpoints for traces, sessions, fields, facets and the state of the cluster (`docs/http-api.md`).

mod alerts;
mod events;
mod fields;
mod groups;
mod keys;
mod objects;
mod search;
mod status;
mod traces;

use axum::Router;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use serde::de::DeserializeOwned;
use watershed_service::Refusal;

use super::{Context, answer};
use crate::inbound;
pub(super) use fields::type_name;

const BODY_BYTES_MAX: usize = 1 << 20;

pub(super) fn routes() -> Router<Context> {
    Router::new()
        .merge(alerts::routes())
        .merge(objects::routes())
        .route("/v1/traces/{id}", get(events::trace))
        .route("/v1/traces/{id}/tree", get(traces::tree))
        .route("/v1/search/traces", get(traces::list))
        .route("/v1/services", get(traces::services))
        .route("/v1/services/map", get(traces::map))
        .route("/v1/sessions/{id}", get(events::session))
        .route("/v1/search", get(search::search))
        .route("/v1/errors", get(groups::errors))
        .route("/v1/errors/{fingerprint}", get(groups::error))
        .route("/v1/errors/{fingerprint}/status", post(groups::set_status))
        .route("/v1/logs/patterns", get(groups::log_patterns))
        .route("/v1/fields", get(fields::fields))
        .route("/v1/facets", post(fields::facets))
        .route("/v1/keys", get(keys::list).post(keys::create))
        .route("/v1/keys/{id}/revoke", post(keys::revoke))
        .route("/v1/status", get(status::status))
        .route("/v1/cluster", get(status::cluster))
        .route("/v1/lake", get(status::lake))
        .route("/v1/dead-letters", get(status::dead_letters))
        .route("/v1/dead-letters/replay", post(status::replay))
}

/// An error that is sent as the JSON of a `google.rpc.Status`.
struct ApiError(Refusal);

impl<E: Into<Refusal>> From<E> for ApiError {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        answer::refusal_json(&self.0)
    }
}

async fn body(request: Request) -> Result<bytes::Bytes, Refusal> {
    let (parts, content) = request.into_parts();
    inbound::plain(&parts, content, BODY_BYTES_MAX).await
}

fn parameters<T: DeserializeOwned>(uri: &http::Uri) -> Result<T, Refusal> {
    let parsed = axum::extract::Query::try_from_uri(uri).map(|query| query.0);
    parsed.map_err(|error| Refusal::Invalid(error.body_text()))
}

async fn json_body<T: DeserializeOwned>(request: Request) -> Result<T, Refusal> {
    let content = body(request).await?;
    serde_json::from_slice(&content).map_err(|error| Refusal::Invalid(format!("body: {error}")))
}
