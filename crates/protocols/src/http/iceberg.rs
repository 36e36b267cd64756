//! The read-only Iceberg REST catalog under `/iceberg` (`docs/reference/engines.md`). It has no credentials
//! and no settings for the storage: readers bring their own.

use axum::extract::{Path, Query, State};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Json, Router};
use http::{Method, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};
use watershed_service::Refusal;

use super::{Authenticated, Context};
use crate::codes;

pub(crate) const PATH: &str = "/iceberg/{*path}";
const NAMESPACE: &str = "watershed";
const ENDPOINTS: [&str; 6] = [
    "GET /v1/{prefix}/namespaces",
    "GET /v1/{prefix}/namespaces/{namespace}",
    "HEAD /v1/{prefix}/namespaces/{namespace}",
    "GET /v1/{prefix}/namespaces/{namespace}/tables",
    "GET /v1/{prefix}/namespaces/{namespace}/tables/{table}",
    "HEAD /v1/{prefix}/namespaces/{namespace}/tables/{table}",
];

pub(super) fn routes() -> Router<Context> {
    Router::new().route(PATH, get(read))
}

#[derive(Deserialize)]
struct Parameters {
    #[serde(default)]
    parent: String,
}

async fn read(
    State(Context { service, .. }): State<Context>,
    Path(path): Path<String>,
    Query(Parameters { parent }): Query<Parameters>,
    method: Method,
    caller: Authenticated,
) -> Response {
    let segments = Vec::from_iter(path.split('/').filter(|segment| !segment.is_empty()));
    let body = match segments[..] {
        ["v1", "config"] => Ok(json!({ "defaults": {}, "overrides": {}, "endpoints": ENDPOINTS })),
        ["v1", "namespaces"] => match parent.as_str() {
            "" => Ok(json!({ "namespaces": [[NAMESPACE]] })),
            NAMESPACE => Ok(json!({ "namespaces": [] })),
            _ => return no_namespace(),
        },
        ["v1", "namespaces", NAMESPACE] => {
            Ok(json!({ "namespace": [NAMESPACE], "properties": {} }))
        }
        ["v1", "namespaces", NAMESPACE, "tables"] => {
            service.table_names(&caller).await.map(|names| {
                let table = |name| json!({ "namespace": [NAMESPACE], "name": name });
                json!({ "identifiers": names.into_iter().map(table).collect::<Value>() })
            })
        }
        ["v1", "namespaces", NAMESPACE, "tables", name] => {
            service.table(&caller, name).await.map(|pinned| {
                let (location, metadata) =
                    (pinned.table.metadata_location(), pinned.table.metadata());
                json!({ "metadata-location": location, "metadata": metadata, "config": {} })
            })
        }
        ["v1", "namespaces", other, ..] if other != NAMESPACE => return no_namespace(),
        _ => {
            let message = "no such endpoint; GET /iceberg/v1/config lists them";
            return error(StatusCode::NOT_FOUND, "NotFoundException", message);
        }
    };
    match body {
        Ok(_) if method == Method::HEAD => StatusCode::NO_CONTENT.into_response(),
        Ok(body) => Json(body).into_response(),
        Err(refusal) => {
            let kind = match refusal {
                Refusal::NotFound(_) => "NoSuchTableException",
                Refusal::Denied(_) => "ForbiddenException",
                _ => "ServiceUnavailableException",
            };
            error(codes::http(&refusal), kind, &refusal.to_string())
        }
    }
}

fn no_namespace() -> Response {
    let message = "namespace: the only one is watershed";
    error(StatusCode::NOT_FOUND, "NoSuchNamespaceException", message)
}

/// The response to every method that would change the catalog.
pub(crate) fn refuse_write() -> Response {
    let message = "this catalog is read-only";
    error(StatusCode::FORBIDDEN, "ForbiddenException", message)
}

fn error(status: StatusCode, kind: &str, message: &str) -> Response {
    let error = json!({ "message": message, "type": kind, "code": status.as_u16() });
    (status, Json(json!({ "error": error }))).into_response()
}
