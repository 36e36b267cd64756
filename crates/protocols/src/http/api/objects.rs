//! Dashboards, saved searches and silences, which are stored objects, and the results of panels.

use std::convert::Infallible;

use axum::body::Body;
use axum::extract::{Path, Request, State};
use axum::response::Response;
use axum::routing::{MethodRouter, get, post};
use axum::{Json, Router};
use futures::StreamExt as _;
use http::{StatusCode, Uri};
use serde::Deserialize;
use serde_json::{Value, json};
use watershed_schema::proto::{
    DeleteObjectRequest, GetObjectRequest, ListObjectsRequest, Object, PutObjectRequest,
};

use super::{ApiError, body, json_body, parameters};
use crate::http::{Authenticated, Context, answer};

const DASHBOARD: &str = "dashboard";

type Outcome = Result<Json<Value>, ApiError>;

pub(super) fn routes() -> Router<Context> {
    Router::new()
        .route("/v1/panels", post(panels))
        .route("/v1/dashboards", get(dashboards))
        .route("/v1/dashboards/{name}", put(DASHBOARD).get(dashboard))
        .route("/v1/dashboards/{name}/delete", delete(DASHBOARD))
        .route("/v1/searches", list("search", "searches"))
        .route("/v1/searches/{name}", put("search"))
        .route("/v1/searches/{name}/delete", delete("search"))
        .route("/v1/silences", list("silence", "silences"))
        .route("/v1/silences/{name}", put("silence"))
        .route("/v1/silences/{name}/delete", delete("silence"))
        .route("/v1/rules/{name}/delete", delete("alert_rule"))
}

/// The version that a change replaces. A new object has 0.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Expected {
    version: u64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Listing {
    ready_made: Option<bool>,
}

/// The stored document, with its name and version.
fn document(object: Object) -> Value {
    let mut members: serde_json::Map<_, _> =
        serde_json::from_slice(&object.value).unwrap_or_default();
    members.extend([
        ("name".to_owned(), object.name.into()),
        ("version".to_owned(), object.version.into()),
    ]);
    members.into()
}

fn list(kind: &'static str, member: &'static str) -> MethodRouter<Context> {
    get(
        async move |State(context): State<Context>, caller: Authenticated| -> Outcome {
            let listed = context
                .service
                .list_objects(
                    &caller,
                    ListObjectsRequest {
                        kind: kind.to_owned(),
                    },
                )
                .await?;
            Ok(Json(
                json!({ member: Value::from_iter(listed.objects.into_iter().map(document)) }),
            ))
        },
    )
}

fn put(kind: &'static str) -> MethodRouter<Context> {
    post(
        async move |State(context): State<Context>,
                    Path(name): Path<String>,
                    caller: Authenticated,
                    request: Request|
                    -> Outcome {
            let Expected { version } = parameters(request.uri())?;
            let request = PutObjectRequest {
                kind: kind.to_owned(),
                name,
                expected_version: version,
                value: body(request).await?,
            };
            Ok(Json(
                json!({ "version": context.service.put_object(&caller, request).await?.version }),
            ))
        },
    )
}

fn delete(kind: &'static str) -> MethodRouter<Context> {
    post(
        async move |State(context): State<Context>,
                    Path(name): Path<String>,
                    caller: Authenticated,
                    uri: Uri|
                    -> Outcome {
            let Expected { version } = parameters(&uri)?;
            let request = DeleteObjectRequest {
                kind: kind.to_owned(),
                name,
                expected_version: version,
            };
            context.service.delete_object(&caller, request).await?;
            Ok(Json(json!({})))
        },
    )
}

async fn dashboards(State(context): State<Context>, caller: Authenticated, uri: Uri) -> Outcome {
    let Listing { ready_made } = parameters(&uri)?;
    let listed = context
        .service
        .dashboards(&caller, ready_made != Some(false))
        .await?;
    Ok(Json(json!({ "dashboards": listed })))
}

async fn dashboard(
    State(context): State<Context>,
    Path(name): Path<String>,
    caller: Authenticated,
) -> Outcome {
    let request = GetObjectRequest {
        kind: DASHBOARD.to_owned(),
        name,
    };
    Ok(Json(document(
        context.service.get_object(&caller, request).await?,
    )))
}

async fn panels(
    State(context): State<Context>,
    caller: Authenticated,
    request: Request,
) -> Result<Response, ApiError> {
    let lines = context
        .service
        .panels(caller.0, json_body(request).await?)?;
    let lines = Body::from_stream(lines.map(Ok::<_, Infallible>));
    Ok(answer::respond(
        StatusCode::OK,
        "application/x-ndjson",
        lines,
    ))
}
