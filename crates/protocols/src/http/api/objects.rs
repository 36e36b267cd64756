//! Stored objects, of which dashboards and saved searches are served here, and the results of panels.

use std::borrow::Cow;
use std::convert::Infallible;
use std::marker::PhantomData;

use axum::body::Body;
use axum::extract::State;
use futures::StreamExt as _;
use http::StatusCode;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use watershed_panels::{Dashboard, SavedSearch};
use watershed_schema::limits::OBJECT_NAME_BYTES_MAX;
use watershed_schema::proto::{
    DeleteObjectRequest, GetObjectRequest, ListObjectsRequest, Object, PutObjectRequest,
};
use watershed_service::{Caller, DashboardEntry, PanelResult, PanelsRequest, Refusal, Service};

use crate::endpoint::{EDIT, NO_EVENTS, SCAN};
use crate::http::answer::Json;
use crate::http::openapi::{Route, get, post, tagged};
use crate::http::typed::{
    ApiError, Document, InPath, InQuery, JsonBody, Lines, Sorted, Typed, sorted,
};
use crate::http::{Authenticated, Context, answer};

pub(super) fn routes() -> Vec<Route> {
    let routes = [
        post("/v1/panels", SCAN, panels)
            .named("runPanels", "Run the queries of panels")
            .about("The response has a line for each panel as it finishes. The default range is the last hour (`docs/reference/dashboards.md`).")
            .example_body(r#"{"since": "1h", "panels": [
                {"query": {"search": "level:error", "by": "service_name"}},
                {"query": {"sql": "SELECT service_name, count(*) AS n FROM events GROUP BY 1"}, "display": "table"}
            ]}"#),
        get("/v1/dashboards", NO_EVENTS, dashboards).named("listDashboards", "List dashboards"),
        post("/v1/dashboards/{name}", EDIT.audited("object.put"), put::<Dashboard>)
            .named("putDashboard", "Create or replace a dashboard")
            .example_body(r#"{"title": "Checkout", "range": "6h", "panels": [
                {"title": "Errors", "query": {"search": "level:>=error"}, "display": "bars"}
            ]}"#),
        get("/v1/dashboards/{name}", NO_EVENTS, dashboard)
            .named("getDashboard", "Get a dashboard")
            .about("A ready-made one has the version 0."),
        post("/v1/dashboards/{name}/delete", EDIT.audited("object.deleted"), delete::<Dashboard>)
            .named("deleteDashboard", "Delete a dashboard"),
        get("/v1/searches", NO_EVENTS, searches).named("listSavedSearches", "List saved searches"),
        post("/v1/searches/{name}", EDIT.audited("object.put"), put::<SavedSearch>)
            .named("putSavedSearch", "Create or replace a saved search")
            .example_body(r#"{"search": "service_name:checkout level:>=warn"}"#),
        post("/v1/searches/{name}/delete", EDIT.audited("object.deleted"), delete::<SavedSearch>)
            .named("deleteSavedSearch", "Delete a saved search"),
    ];
    tagged("Dashboards", routes)
}

/// The document of a stored object.
pub(super) trait Kind {
    const NAME: &str;
}

impl Kind for Dashboard {
    const NAME: &str = "dashboard";
}

impl Kind for SavedSearch {
    const NAME: &str = "search";
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct Named {
    /// Any text without control characters, other than `.` and `..`.
    #[schemars(length(min = 1, max = OBJECT_NAME_BYTES_MAX), example = &"checkout")]
    name: String,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Expected {
    /// The stored version that is replaced or deleted. Leave it out to create an object.
    version: u64,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Listing {
    /// `false` leaves out the ready-made dashboards, and saves the queries that find them.
    ready_made: Option<bool>,
}

/// The version that the next change must name.
#[derive(Serialize, JsonSchema)]
pub(super) struct NewVersion {
    version: u64,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct Deleted {}

#[derive(Serialize, JsonSchema)]
struct DashboardList {
    dashboards: Vec<DashboardEntry>,
}

#[derive(Serialize, JsonSchema)]
struct SavedSearchList {
    searches: Vec<Stored<SavedSearch>>,
}

/// A `T` as it was stored, with its name and version.
#[derive(Serialize)]
#[serde(transparent, bound = "")]
pub(super) struct Stored<T> {
    members: Map<String, Value>,
    #[serde(skip)]
    kind: PhantomData<T>,
}

impl<T> From<Object> for Stored<T> {
    fn from(object: Object) -> Self {
        let mut members: Map<_, _> = serde_json::from_slice(&object.value).unwrap_or_default();
        members.extend([
            ("name".to_owned(), object.name.into()),
            ("version".to_owned(), object.version.into()),
        ]);
        Self {
            members,
            kind: PhantomData,
        }
    }
}

impl<T: JsonSchema> JsonSchema for Stored<T> {
    fn schema_name() -> Cow<'static, str> {
        format!("Stored{}", T::schema_name()).into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let mut schema = T::json_schema(generator);
        let members = schema.ensure_object();
        members["properties"]["name"] = json!({ "type": "string" });
        members["properties"]["version"] = generator.subschema_for::<u64>().into();
        if let Value::Array(required) = members.entry("required").or_insert(json!([])) {
            required.extend([json!("name"), json!("version")]);
        }
        schema
    }
}

pub(super) async fn list<T: Kind>(
    service: &Service,
    caller: &Caller,
) -> Result<Vec<Stored<T>>, Refusal> {
    let kind = T::NAME.to_owned();
    let listed = service.list_objects(caller, ListObjectsRequest { kind });
    Ok(listed
        .await?
        .objects
        .into_iter()
        .map(Stored::from)
        .collect())
}

pub(super) async fn put<T: Kind>(
    State(Context { service, .. }): State<Context>,
    InPath(Named { name }): InPath<Named>,
    caller: Authenticated,
    InQuery(Expected { version }): InQuery<Expected>,
    document: Document<T>,
) -> Result<Json<NewVersion>, ApiError> {
    let request = PutObjectRequest {
        kind: T::NAME.to_owned(),
        name,
        expected_version: version,
        value: document.0,
    };
    let version = service.put_object(&caller, request).await?.version;
    Ok(Json(NewVersion { version }))
}

pub(super) async fn delete<T: Kind>(
    State(Context { service, .. }): State<Context>,
    InPath(Named { name }): InPath<Named>,
    caller: Authenticated,
    InQuery(Expected { version }): InQuery<Expected>,
) -> Result<Json<Deleted>, ApiError> {
    let request = DeleteObjectRequest {
        kind: T::NAME.to_owned(),
        name,
        expected_version: version,
    };
    service.delete_object(&caller, request).await?;
    Ok(Json(Deleted {}))
}

async fn searches(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
) -> Result<Json<SavedSearchList>, ApiError> {
    let searches = list(&service, &caller).await?;
    Ok(Json(SavedSearchList { searches }))
}

async fn dashboards(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
    InQuery(Listing { ready_made }): InQuery<Listing>,
) -> Result<Sorted<DashboardList>, ApiError> {
    let dashboards = service
        .dashboards(&caller, ready_made != Some(false))
        .await?;
    Ok(sorted(DashboardList { dashboards }))
}

async fn dashboard(
    State(Context { service, .. }): State<Context>,
    InPath(Named { name }): InPath<Named>,
    caller: Authenticated,
) -> Result<Json<Stored<Dashboard>>, ApiError> {
    let request = GetObjectRequest {
        kind: Dashboard::NAME.to_owned(),
        name,
    };
    Ok(Json(service.get_object(&caller, request).await?.into()))
}

async fn panels(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
    body: JsonBody<PanelsRequest>,
) -> Result<Typed<Lines<PanelResult>>, ApiError> {
    let lines = service.panels(caller.0, body.parse()?)?;
    let lines = Body::from_stream(lines.map(Ok::<_, Infallible>));
    Ok(Typed::new(answer::respond(
        StatusCode::OK,
        answer::NDJSON,
        lines,
    )))
}
