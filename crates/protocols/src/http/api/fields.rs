//! The columns and functions that queries can use, and the frequent values of fields.

use axum::Json;
use axum::extract::{Query, Request, State};
use serde_json::{Value, json};
use watershed_schema::{COMPUTED, Column, Kind};
use watershed_service::{FacetsResponse, JsonPathsRequest};

use super::{ApiError, json_body};
use crate::http::{Authenticated, Context};

pub(super) async fn fields(
    State(context): State<Context>,
    Query(range): Query<JsonPathsRequest>,
    caller: Authenticated,
) -> Result<Json<Value>, ApiError> {
    let columns: Vec<Value> = Column::ALL
        .iter()
        .map(|column| column.spec())
        .map(|spec| json!({ "name": spec.name, "type": type_name(spec.kind), "description": spec.doc }))
        .collect();
    let computed = COMPUTED.iter().map(
        |spec| json!({ "name": spec.name, "type": type_name(spec.kind), "description": spec.doc }),
    );
    let mut fields = json!({ "columns": columns, "computed_columns": Value::from_iter(computed), "functions": watershed_service::function_names() });
    if range != JsonPathsRequest::default() {
        fields["paths"] = json!(context.service.paths(&caller, range).await?);
    }
    Ok(Json(fields))
}

pub(in crate::http) fn type_name(kind: Kind) -> &'static str {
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
    caller: Authenticated,
    request: Request,
) -> Result<Json<FacetsResponse>, ApiError> {
    let request = json_body(request).await?;
    Ok(Json(context.service.facets(&caller, &request).await?))
}
