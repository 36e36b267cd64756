//! `/v1/rules`, with the messages of `alerts.proto` as JSON, and `/v1/silences`.

use axum::extract::State;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_schema::proto::{
    ApplyRulesRequest, ApplyRulesResponse, DismissAlertsRequest, DismissAlertsResponse,
    ListRulesResponse, TestRulesRequest, TestRulesResponse,
};
use watershed_service::{Refusal, RuleFile, Silence};

use super::objects::{self, Kind, Stored};
use crate::endpoint::{EDIT, NO_EVENTS, SCAN};
use crate::http::answer::Json;
use crate::http::openapi::{Route, get, post, tagged};
use crate::http::typed::{ApiError, Document, InQuery, JsonBody};
use crate::http::{Authenticated, Context};

const EXAMPLE: &str = r#"{"groups": [{"name": "checkout", "interval": "1m", "rules": [
    {"alert": "ManyErrors", "search": "level:>=error", "by": "service_name", "window": "5m", "above": 0}
]}]}"#;

pub(super) fn routes() -> Vec<Route> {
    let routes = [
        get("/v1/rules", NO_EVENTS, list)
            .named("listRules", "List the groups of rules with their alerts"),
        post("/v1/rules", EDIT.audited("rules.applied"), apply)
            .named("applyRules", "Create or replace groups of rules")
            .about("Nothing is stored unless the whole file is valid (`docs/reference/alerts.md`).")
            .example_body(EXAMPLE),
        post("/v1/rules/test", SCAN, test)
            .named("testRules", "Evaluate rules over the past")
            .about("Nothing is stored or sent. The default range is the past week.")
            .without(&["file"])
            .example_query("since=1h")
            .example_body(EXAMPLE),
        post(
            "/v1/rules/{name}/delete",
            EDIT.audited("object.deleted"),
            objects::delete::<RuleFile>,
        )
        .named("deleteRuleGroup", "Delete a group of rules")
        .about("Its alerts are resolved."),
        post(
            "/v1/alerts/dismiss",
            EDIT.audited("alerts.dismissed"),
            dismiss,
        )
        .named("dismissAlerts", "End alerts that have no data")
        .about("Those with all of the labels end, and their destinations learn of that.")
        .example_body(r#"{"labels": {"service_name": "checkout"}}"#),
        get("/v1/silences", NO_EVENTS, silences).named("listSilences", "List silences"),
        post(
            "/v1/silences/{name}",
            EDIT.audited("object.put"),
            objects::put::<Silence>,
        )
        .named("putSilence", "Create or replace a silence")
        .example_body(r#"{"matchers": "{alertname=\"ManyErrors\"}", "ends_at_ms": 4000000000000}"#),
        post(
            "/v1/silences/{name}/delete",
            EDIT.audited("object.deleted"),
            objects::delete::<Silence>,
        )
        .named("deleteSilence", "Delete a silence"),
    ];
    tagged("Alerts", routes)
}

impl Kind for RuleFile {
    const NAME: &str = "alert_rule";
}

impl Kind for Silence {
    const NAME: &str = "silence";
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Expected {
    /// For a file with one group: the version to replace, or 0 if the group must be new.
    version: Option<u64>,
}

#[derive(Serialize, JsonSchema)]
struct SilenceList {
    silences: Vec<Stored<Silence>>,
}

fn text(file: &Document<RuleFile>) -> Result<String, Refusal> {
    watershed_documents::text_of(&file.0).map_err(|error| Refusal::Invalid(error.0))
}

async fn list(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
) -> Result<Json<ListRulesResponse>, ApiError> {
    Ok(Json(service.rules(&caller).await?))
}

async fn apply(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
    InQuery(Expected { version }): InQuery<Expected>,
    file: Document<RuleFile>,
) -> Result<Json<ApplyRulesResponse>, ApiError> {
    let request = ApplyRulesRequest {
        file: text(&file)?,
        expected_version: version,
    };
    Ok(Json(Box::pin(service.apply_rules(&caller, request)).await?))
}

async fn test(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
    InQuery(range): InQuery<TestRulesRequest>,
    file: Document<RuleFile>,
) -> Result<Json<TestRulesResponse>, ApiError> {
    let request = TestRulesRequest {
        file: text(&file)?,
        ..range
    };
    Ok(Json(Box::pin(service.test_rules(&caller, request)).await?))
}

async fn dismiss(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
    body: JsonBody<DismissAlertsRequest>,
) -> Result<Json<DismissAlertsResponse>, ApiError> {
    Ok(Json(service.dismiss_alerts(&caller, body.parse()?).await?))
}

async fn silences(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
) -> Result<Json<SilenceList>, ApiError> {
    let silences = objects::list(&service, &caller).await?;
    Ok(Json(SilenceList { silences }))
}
