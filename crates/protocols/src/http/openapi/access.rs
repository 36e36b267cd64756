//! The parts of an operation that follow from its access rule: keys, the tenant and errors.

use serde_json::{Value, json};
use watershed_access::Access;

use super::Draft;
use super::schemas::Schemas;
use crate::headers::TENANT;
use crate::http::answer::{Failure, JSON};

/// The responses of `codes.rs`, of the guard and of the listener.
#[rustfmt::skip]
const ERRORS: [(u16, &str, &str); 12] = [
    (400, "Invalid", "The request is invalid, or cannot be applied in the current state."),
    (401, "Unauthenticated", "The key is missing, unknown, expired or revoked."),
    (403, "Forbidden", "The key lacks the scope or the tenant, or the origin or the host is not allowed."),
    (404, "NotFound", "The path names something that does not exist, or that is turned off."),
    (408, "SlowBody", "The body arrived too slowly."),
    (409, "Conflict", "The stored version is not the expected one."),
    (413, "TooLarge", "The request or its result exceeds a limit. Do not repeat it unchanged."),
    (415, "NotJson", "A web page sent the request with another content type than JSON."),
    (429, "Overloaded", "A rate limit or the capacity of the node is reached. Retry later."),
    (500, "Internal", "The node failed."),
    (503, "Unavailable", "The node is starting or stopping, or lacks a quorum or its lake. Retry later."),
    (504, "Deadline", "The deadline has passed."),
];
const RETRY_HEADERS: [(&str, &str); 3] = [
    ("Retry-After", "The seconds to wait."),
    ("RateLimit-Policy", "The rate limit that was reached."),
    ("RateLimit", "The time until that limit has capacity again."),
];

pub(super) fn describe(access: Access, path: &str, draft: &mut Draft<'_>) {
    let (scope, note) = match access {
        Access::Public | Access::AnyKey => (None, ""),
        Access::Metrics => (
            Some("query"),
            " for all tenants, unless the setting `metrics_public` is on",
        ),
        Access::Ingest => (Some("ingest"), ""),
        Access::Query | Access::Catalog => (Some("query"), ""),
        Access::Edit => (Some("edit"), ""),
        Access::Admin => (Some("admin"), ""),
        Access::KeyAdmin => (Some("admin"), ", and covers the keys of its tenants"),
        Access::ClusterAdmin => (Some("admin"), " for all tenants"),
    };
    let is_protected = access != Access::Public;
    let schemes = ["bearer", "basic", "header"].into_iter();
    let schemes = schemes.chain((access == Access::Ingest).then_some("parameter"));
    let schemes = schemes.filter(|_| is_protected);
    draft.json["security"] = schemes
        .map(|name| json!({ name: Vec::from_iter(scope) }))
        .collect();
    let needs = match scope {
        Some(scope) => format!("Needs the scope `{scope}`{note}."),
        None if is_protected => "Needs any key.".to_owned(),
        None => "Needs no key.".to_owned(),
    };
    let about = draft.json["description"].as_str().unwrap_or_default();
    draft.json["description"] = format!("{about}\n\n{needs}").trim().into();
    if matches!(
        access,
        Access::Ingest | Access::Query | Access::Edit | Access::Admin
    ) {
        let tenant = json!({ "$ref": "#/components/parameters/Tenant" });
        draft.parameter_list().push(tenant);
    }
    let changes_policy = path.starts_with("/v1/policy") && access == Access::Admin;
    for (status, name, _) in ERRORS {
        let is_possible = match status {
            400 | 403 | 429 | 503 => true,
            404 => path.contains('{') || path.starts_with("/v1/sign-in/") || changes_policy,
            408 => draft.json.get("requestBody").is_some(),
            409 => access == Access::Edit || changes_policy,
            415 => path == "/v1/sql" || path.starts_with("/v1/analytics/"),
            _ => is_protected,
        };
        let (responses, status) = (&mut draft.json["responses"], status.to_string());
        if is_possible && responses.get(&status).is_none() {
            responses[status] = json!({ "$ref": format!("#/components/responses/{name}") });
        }
    }
}

/// The objects that [`describe`] refers to.
pub(super) fn components(schemas: &mut Schemas) -> Value {
    let schema = schemas.responses.subschema_for::<Failure>();
    let mut responses = json!({});
    for (status, name, about) in ERRORS {
        responses[name] =
            json!({ "description": about, "content": { JSON: { "schema": schema } } });
        let count = match status {
            429 => RETRY_HEADERS.len(),
            503 => 1,
            _ => 0,
        };
        for (header, about) in &RETRY_HEADERS[..count] {
            responses[name]["headers"][header] =
                json!({ "description": about, "schema": { "type": "string" } });
        }
    }
    json!({
        "responses": responses,
        "parameters": { "Tenant": {
            "name": TENANT,
            "in": "header",
            "description": "The tenant. Without it, that is the only tenant of the key, or else `default`.",
            "schema": { "type": "string" },
        } },
        "securitySchemes": {
            "bearer": { "type": "http", "scheme": "bearer", "description": "An API key." },
            "basic": {
                "type": "http", "scheme": "basic",
                "description": "An API key as the password, with any user name.",
            },
            "header": {
                "type": "apiKey", "in": "header", "name": "x-api-key",
                "description": "An API key, where `Authorization` is meant for a proxy.",
            },
            "parameter": {
                "type": "apiKey", "in": "query", "name": "key",
                "description": "An API key, for senders that cannot set headers.",
            },
        },
    })
}
