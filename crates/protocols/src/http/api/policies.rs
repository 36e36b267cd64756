//! `/v1/usage`, `/v1/tenants` and `/v1/policies`.

use axum::extract::State;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use watershed_policy::Policy;
use watershed_schema::proto::{
    self, GetPolicyRequest, LargestResponse, PolicyPreview, PolicyRequest, RetentionWait,
    UsageRequest, UsageResponse,
};
use watershed_service::Refusal;

use crate::endpoint::{ADMIN, CATALOG, NO_EVENTS, SAMPLE, SCAN};
use crate::http::answer::Json;
use crate::http::openapi::{Route, get, post, tagged};
use crate::http::typed::{ApiError, Document, InQuery};
use crate::http::{Authenticated, Context};

const EXAMPLE: &str =
    r#"{"rules": [{"name": "health checks", "where": "http_path:/healthz", "drop": true}]}"#;

pub(super) fn routes() -> Vec<Route> {
    let routes = [
        get("/v1/usage", SCAN, usage)
            .named("getUsage", "Count received, dropped and stored events")
            .example_query("by=type,service"),
        get("/v1/usage/largest", SAMPLE, largest)
            .named(
                "getLargest",
                "List the largest attributes, log patterns and metrics",
            )
            .about("They are estimated for the last 24 hours (`docs/reference/usage.md`)."),
        get("/v1/tenants", CATALOG, tenants).named(
            "listTenants",
            "List the tenants with data that the key may query",
        ),
        get("/v1/policies", NO_EVENTS, list)
            .named("listPolicies", "List the defaults and the stored policies"),
        post("/v1/policy/preview", SCAN, preview)
            .named("previewPolicy", "Show what a policy would drop and delete")
            .about("Nothing is stored.")
            .example_body(EXAMPLE),
        post("/v1/policy", ADMIN.audited("policy.applied"), apply)
            .named("applyPolicy", "Create or replace the tenant's policy")
            .about("All nodes obey it within seconds (`docs/reference/policies.md`).")
            .example_body(EXAMPLE),
        get("/v1/policy", NO_EVENTS, read)
            .named("getPolicy", "Get the tenant's policy")
            .about("If it has none, the result is empty and has the version 0."),
        post("/v1/policy/delete", ADMIN.audited("policy.deleted"), delete)
            .named("deletePolicy", "Delete the tenant's policy"),
    ];
    tagged("Usage and policies", routes)
}

#[derive(Serialize, JsonSchema)]
struct TenantList {
    /// Those that store events of the last 30 days, by name.
    tenants: Vec<String>,
}

/// A policy, and the retention and limits that result from it.
#[derive(Serialize, JsonSchema)]
struct StoredPolicy {
    /// `*` for the defaults.
    tenant: String,
    version: u64,
    updated_at_ms: i64,
    /// The writer of `policy`: `operator` or `tenant`.
    author: String,
    #[schemars(with = "Policy")]
    policy: Map<String, Value>,
    /// With those of the defaults and the settings. It has no rules.
    #[schemars(with = "Policy")]
    effective: Map<String, Value>,
    /// The other author's document, which applies too.
    #[schemars(with = "Option<Policy>")]
    other_policy: Option<Map<String, Value>>,
    /// The parts of the effective retention that do not apply yet.
    waits: Vec<RetentionWait>,
}

/// The options of a change and its preview.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent parameters of a URL"
)]
struct ChangeOptions {
    /// The defaults of all tenants, instead of the tenant's policy.
    defaults: bool,
    /// The tenant's own document, although the key is an admin of all tenants.
    as_tenant: bool,
    /// Ends the wait of a retention that a restore has shortened.
    confirm_restore: bool,
    /// For a preview: runs no query, so that it has no counts.
    changes_only: bool,
}

#[derive(Serialize, JsonSchema)]
struct PolicyList {
    policies: Vec<StoredPolicy>,
}

impl From<proto::StoredPolicy> for StoredPolicy {
    fn from(stored: proto::StoredPolicy) -> Self {
        Self {
            tenant: stored.tenant,
            version: stored.version,
            updated_at_ms: stored.updated_at_ms,
            policy: serde_json::from_str(&stored.policy).unwrap_or_default(),
            effective: serde_json::from_str(&stored.effective).unwrap_or_default(),
            author: stored.author,
            other_policy: serde_json::from_str(&stored.other_policy).ok(),
            waits: stored.waits,
        }
    }
}

fn request(which: ChangeOptions, file: &Document<Policy>) -> Result<PolicyRequest, Refusal> {
    let file = watershed_documents::text_of(&file.0).map_err(|error| Refusal::Invalid(error.0))?;
    Ok(PolicyRequest {
        file,
        defaults: which.defaults,
        as_tenant: which.as_tenant,
        confirm_restore: which.confirm_restore,
        changes_only: which.changes_only,
    })
}

async fn usage(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
    InQuery(request): InQuery<UsageRequest>,
) -> Result<Json<UsageResponse>, ApiError> {
    Ok(Json(Box::pin(service.usage(&caller, request)).await?))
}

async fn tenants(
    State(context): State<Context>,
    caller: Authenticated,
) -> Result<Json<TenantList>, ApiError> {
    let tenants = context.service.tenants(&caller).await?;
    Ok(Json(TenantList { tenants }))
}

async fn largest(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
) -> Result<Json<LargestResponse>, ApiError> {
    Ok(Json(Box::pin(service.largest(&caller)).await?))
}

async fn list(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
) -> Result<Json<PolicyList>, ApiError> {
    let stored = service.list_policies(&caller).await?.policies;
    Ok(Json(PolicyList {
        policies: stored.into_iter().map(Into::into).collect(),
    }))
}

async fn read(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
    InQuery(which): InQuery<GetPolicyRequest>,
) -> Result<Json<StoredPolicy>, ApiError> {
    Ok(Json(service.get_policy(&caller, which).await?.into()))
}

async fn preview(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
    InQuery(which): InQuery<ChangeOptions>,
    file: Document<Policy>,
) -> Result<Json<PolicyPreview>, ApiError> {
    Ok(Json(
        Box::pin(service.preview_policy(&caller, request(which, &file)?)).await?,
    ))
}

async fn apply(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
    InQuery(which): InQuery<ChangeOptions>,
    file: Document<Policy>,
) -> Result<Json<StoredPolicy>, ApiError> {
    Ok(Json(
        Box::pin(service.apply_policy(&caller, request(which, &file)?))
            .await?
            .into(),
    ))
}

async fn delete(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
    InQuery(which): InQuery<GetPolicyRequest>,
) -> Result<Json<StoredPolicy>, ApiError> {
    Ok(Json(
        Box::pin(service.delete_policy(&caller, which))
            .await?
            .into(),
    ))
}
