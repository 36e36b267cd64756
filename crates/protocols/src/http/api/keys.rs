//! `/v1/keys`: the messages of `keys.proto` as JSON.

use http::HeaderValue;
use http::header::CACHE_CONTROL;
use schemars::JsonSchema;
use serde::Deserialize;
use watershed_schema::proto::{
    ApiKey, CreateKeyRequest, CreatedKey, ListKeysResponse, RevokeKeyRequest,
};

use crate::endpoint::KEY_ADMIN;
use crate::http::Authenticated;
use crate::http::openapi::{Route, get, post, tagged};
use crate::http::typed::{ApiError, InPath, JsonBody, Sorted, sorted};

pub(super) fn routes() -> Vec<Route> {
    let routes = [
        get("/v1/keys", KEY_ADMIN, list)
            .named("listKeys", "List API keys")
            .about("The oldest first, including those that expired or were revoked recently."),
        post("/v1/keys", KEY_ADMIN.audited("key.created"), create)
            .named("createKey", "Create an API key")
            .about("Only this response has the secret. A key cannot grant more than it has. The first key of an open node locks out all clients without one.")
            .example_body(r#"{"name": "checkout", "scopes": ["ingest"], "tenants": ["default"]}"#),
        post("/v1/keys/{id}/revoke", KEY_ADMIN.audited("key.revoked"), revoke)
            .named("revokeKey", "Revoke an API key")
            .about("Its open streams end. Revoking it again changes nothing."),
    ];
    tagged("Keys", routes)
}

#[derive(Deserialize, JsonSchema)]
struct Key {
    /// The `id` of the key.
    id: String,
}

async fn list(caller: Authenticated) -> Result<Sorted<ListKeysResponse>, ApiError> {
    Ok(sorted(caller.list_keys().await?))
}

async fn create(
    caller: Authenticated,
    body: JsonBody<CreateKeyRequest>,
) -> Result<Sorted<CreatedKey>, ApiError> {
    let mut response = sorted(caller.create_key(body.parse()?).await?);
    let headers = response.0.headers_mut();
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}

async fn revoke(
    InPath(Key { id }): InPath<Key>,
    caller: Authenticated,
) -> Result<Sorted<ApiKey>, ApiError> {
    Ok(sorted(caller.revoke_key(RevokeKeyRequest { id }).await?))
}
