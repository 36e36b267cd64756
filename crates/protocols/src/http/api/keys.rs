//! `/v1/keys`: list, create and revoke API keys. Fields have the names that they have in the gRPC messages.

use axum::Json;
use axum::extract::{Path, Request};
use axum::response::IntoResponse;
use http::header::CACHE_CONTROL;
use serde::Deserialize;
use serde_json::{Value, json};
use watershed_schema::proto::{ApiKey, CreateKeyRequest, RevokeKeyRequest};

use super::{ApiError, json_body};
use crate::http::Authenticated;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct NewKey {
    name: String,
    scopes: Vec<String>,
    tenants: Vec<String>,
    origins: Vec<String>,
    expires_in_ms: u64,
    events_per_second: u64,
    bytes_per_second: u64,
}

pub(super) async fn list(caller: Authenticated) -> Result<Json<Value>, ApiError> {
    let keys = caller.list_keys().await?.keys;
    Ok(Json(
        json!({ "keys": keys.iter().map(to_json).collect::<Value>() }),
    ))
}

pub(super) async fn create(
    caller: Authenticated,
    request: Request,
) -> Result<impl IntoResponse, ApiError> {
    let new: NewKey = json_body(request).await?;
    let request = CreateKeyRequest {
        name: new.name,
        scopes: new.scopes,
        tenants: new.tenants,
        origins: new.origins,
        expires_in_ms: new.expires_in_ms,
        events_per_second: new.events_per_second,
        bytes_per_second: new.bytes_per_second,
    };
    let created = caller.create_key(request).await?;
    let body = json!({
        "key": created.key.as_ref().map(to_json),
        "secret": created.secret,
        "warnings": created.warnings,
    });
    Ok(([(CACHE_CONTROL, "no-store")], Json(body)))
}

pub(super) async fn revoke(
    Path(id): Path<String>,
    caller: Authenticated,
) -> Result<Json<Value>, ApiError> {
    let revoked = caller.revoke_key(RevokeKeyRequest { id }).await?;
    Ok(Json(to_json(&revoked)))
}

fn to_json(key: &ApiKey) -> Value {
    json!({
        "id": key.id,
        "name": key.name,
        "scopes": key.scopes,
        "tenants": key.tenants,
        "origins": key.origins,
        "events_per_second": key.events_per_second,
        "bytes_per_second": key.bytes_per_second,
        "created_at_ms": key.created_at_ms,
        "created_by": key.created_by,
        "expires_at_ms": key.expires_at_ms,
        "last_used_at_ms": key.last_used_at_ms,
        "revoked_at_ms": key.revoked_at_ms,
        "replaced_by": key.replaced_by,
    })
}
