//! The arguments and results of handlers. Each adds its type to the OpenAPI document.

use std::marker::PhantomData;

use axum::body::Body;
use axum::extract::{FromRequest, FromRequestParts, Path, Query, Request};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::request::Parts;
use http::{HeaderValue, StatusCode};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use watershed_service::Refusal;

use super::answer;
use super::openapi::{Draft, Part};
use crate::http::answer::Json;
use crate::inbound;
use crate::sql::REQUEST_BYTES_MAX;

const BODY_LIMIT: &str = "At most 1 MiB.";
const _: () = assert!(REQUEST_BYTES_MAX == 1 << 20, "as in `BODY_LIMIT`");

/// An error that is sent as the JSON of a `google.rpc.Status`.
pub(super) struct ApiError(Refusal);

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

// === Arguments ===

/// The parameters in the path.
pub(super) struct InPath<T>(pub(super) T);

impl<T: DeserializeOwned + Send, S: Send + Sync> FromRequestParts<S> for InPath<T> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        let parsed = Path::<T>::from_request_parts(parts, state).await;
        Ok(Self(
            parsed
                .map_err(|error| Refusal::Invalid(error.body_text()))?
                .0,
        ))
    }
}

impl<T: JsonSchema> Part for InPath<T> {
    fn describe(draft: &mut Draft<'_>) {
        draft.parameters("path", T::json_schema);
    }
}

/// The parameters in the query.
pub(super) struct InQuery<T>(pub(super) T);

impl<T: DeserializeOwned, S: Sync> FromRequestParts<S> for InQuery<T> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        let parsed = Query::<T>::try_from_uri(&parts.uri);
        Ok(Self(
            parsed
                .map_err(|error| Refusal::Invalid(error.body_text()))?
                .0,
        ))
    }
}

impl<T: JsonSchema> Part for InQuery<T> {
    fn describe(draft: &mut Draft<'_>) {
        draft.parameters("query", T::json_schema);
    }
}

/// A body of JSON. Its memory is reserved until this is dropped.
pub(super) struct JsonBody<T>(pub(super) Bytes, PhantomData<fn() -> T>);

/// A body of YAML or JSON, which the service parses.
pub(super) struct Document<T>(pub(super) Bytes, PhantomData<fn() -> T>);

async fn body(request: Request) -> Result<Bytes, Refusal> {
    let (parts, content) = request.into_parts();
    inbound::plain(&parts, content, REQUEST_BYTES_MAX).await
}

/// For a type that borrows from the body.
pub(super) fn parse<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, Refusal> {
    serde_json::from_slice(body).map_err(|error| Refusal::Invalid(format!("body: {error}")))
}

impl<T: DeserializeOwned> JsonBody<T> {
    pub(super) fn parse(&self) -> Result<T, Refusal> {
        parse(&self.0)
    }
}

impl<T, S: Sync> FromRequest<S> for JsonBody<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, _: &S) -> Result<Self, ApiError> {
        Ok(Self(body(request).await?, PhantomData))
    }
}

impl<T, S: Sync> FromRequest<S> for Document<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, _: &S) -> Result<Self, ApiError> {
        Ok(Self(body(request).await?, PhantomData))
    }
}

impl<T: JsonSchema> Part for JsonBody<T> {
    fn describe(draft: &mut Draft<'_>) {
        let schema = draft.parsed::<T>();
        draft.body(answer::JSON, schema, BODY_LIMIT);
    }
}

impl<T: JsonSchema> Part for Document<T> {
    fn describe(draft: &mut Draft<'_>) {
        JsonBody::<T>::describe(draft);
        let schema = draft.parsed::<T>();
        draft.body("application/yaml", schema, BODY_LIMIT);
    }
}

// === Results ===

/// A response that is encoded already, or streamed. `Form` describes it.
pub(super) struct Typed<Form>(pub(super) Response, PhantomData<fn() -> Form>);

impl<Form> Typed<Form> {
    pub(super) fn new(response: Response) -> Self {
        Self(response, PhantomData)
    }
}

impl<T> Typed<Json<T>> {
    /// JSON that the service has made of a `T`.
    pub(super) fn encoded(json: impl Into<Body>) -> Self {
        Self::new(answer::respond(StatusCode::OK, answer::JSON, json))
    }
}

/// JSON with its members ordered by name.
pub(super) type Sorted<T> = Typed<Json<T>>;

pub(super) fn sorted<T: Serialize>(value: T) -> Sorted<T> {
    Typed::new(answer::json(StatusCode::OK, &json!(value)))
}

impl<Form> IntoResponse for Typed<Form> {
    fn into_response(self) -> Response {
        self.0
    }
}

impl<Form: Part> Part for Typed<Form> {
    fn describe(draft: &mut Draft<'_>) {
        Form::describe(draft);
    }
}

/// The form of an array of JSON that has a limit. An object says in a member that it is cut off.
pub(super) struct Capped<T>(PhantomData<T>);

const TRUNCATED: &str = "x-truncated";

impl<T> Typed<Capped<T>> {
    pub(super) fn capped(mut response: Response, is_full: bool) -> Self {
        if is_full {
            (response.headers_mut()).insert(TRUNCATED, HeaderValue::from_static("true"));
        }
        Self::new(response)
    }
}

impl<T: JsonSchema> Part for Capped<T> {
    fn describe(draft: &mut Draft<'_>) {
        Json::<Vec<T>>::describe(draft);
        let about = "`true` if the list has reached its limit, so that more may match.";
        draft.header(TRUNCATED, about);
    }
}

/// The form of a line of JSON for each `T`.
pub(super) struct Lines<T>(PhantomData<T>);

impl<T: JsonSchema> Part for Lines<T> {
    fn describe(draft: &mut Draft<'_>) {
        let item = draft.written::<T>();
        draft.response(answer::NDJSON, item);
    }
}
