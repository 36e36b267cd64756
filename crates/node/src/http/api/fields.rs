//! The columns and functions that queries can use, and the frequent values of fields.

use axum::Json;
use axum::extract::{Query, Request, State};
use http::HeaderMap;
use serde_json::{Value, json};
use watershed_query::{FacetsResponse, PathsRequest};
use watershed_schema::{Column, Kind};

use super::{ApiError, json_body};
use crate::http::Context;
use crate::tenant;

pub(super) async fn fields(
    State(context): State<Context>,
    Query(range): Query<PathsRequest>,
    headers: HeaderMap,
) -> Result<Json<Value>, ApiError> {
    let columns: Vec<Value> = Column::ALL
        .iter()
        .map(|column| column.spec())
        .map(|spec| json!({ "name": spec.name, "type": type_name(spec.kind), "description": spec.doc }))
        .collect();
    let mut fields = json!({ "columns": columns, "functions": watershed_query::function_names() });
    if range != PathsRequest::default() {
        fields["paths"] = json!(context.engine.paths(tenant::of(&headers)?, range).await?);
    }
    Ok(Json(fields))
}

fn type_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Text => "text",
        Kind::Json | Kind::Payload => "json",
        Kind::Int | Kind::Int32 => "integer",
        Kind::Float => "double",
        Kind::Bool => "boolean",
        Kind::Bytes => "bytes",
        Kind::Time => "timestamp",
    }
}

pub(super) async fn facets(
    State(context): State<Context>,
    request: Request,
) -> Result<Json<FacetsResponse>, ApiError> {
    let tenant = tenant::of(request.headers())?;
    let request = json_body(request).await?;
    Ok(Json(context.engine.facets(&tenant, &request).await?))
}
