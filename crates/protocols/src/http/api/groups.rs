//! `/v1/errors` and `/v1/logs/patterns`: exceptions and log messages in groups.

use axum::Json;
use axum::extract::{Path, Request, State};
use http::Uri;
use serde::{Deserialize, Serialize};
use watershed_service::{
    ErrorDetails, ErrorGroups, ErrorStatus, LogPatterns, Refusal, Selection, TimeRange,
};

use super::{ApiError, json_body, parameters};
use crate::http::{Authenticated, Context};

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Options {
    q: String,
    since: String,
    from: String,
    to: String,
    timezone: String,
    status: Option<ErrorStatus>,
    persons: Option<bool>,
}

impl Options {
    /// Refuses the options that were not taken out before.
    fn selection(self) -> Result<Selection, Refusal> {
        if self.status.is_some() || self.persons.is_some() {
            let message = "status, persons: only GET /v1/errors has these parameters";
            return Err(Refusal::Invalid(message.to_owned()));
        }
        let range = TimeRange::of(&self.since, &self.from, &self.to, &self.timezone)?;
        Selection::new(self.q, &range)
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Change {
    status: ErrorStatus,
}

pub(super) async fn errors(
    State(Context { service, .. }): State<Context>,
    uri: Uri,
    caller: Authenticated,
) -> Result<Json<ErrorGroups>, ApiError> {
    let mut options = parameters::<Options>(&uri)?;
    let (status, persons) = (options.status.take(), options.persons.take() == Some(true));
    let selection = options.selection()?;
    Ok(Json(
        service.errors(&caller, &selection, status, persons).await?,
    ))
}

pub(super) async fn error(
    State(Context { service, .. }): State<Context>,
    Path(fingerprint): Path<String>,
    uri: Uri,
    caller: Authenticated,
) -> Result<Json<ErrorDetails>, ApiError> {
    let selection = parameters::<Options>(&uri)?.selection()?;
    Ok(Json(
        service.error(&caller, &selection, &fingerprint).await?,
    ))
}

pub(super) async fn set_status(
    State(Context { service, .. }): State<Context>,
    Path(fingerprint): Path<String>,
    caller: Authenticated,
    request: Request,
) -> Result<Json<Change>, ApiError> {
    let change: Change = json_body(request).await?;
    service
        .set_error_status(&caller, &fingerprint, change.status)
        .await?;
    Ok(Json(change))
}

pub(super) async fn log_patterns(
    State(Context { service, .. }): State<Context>,
    uri: Uri,
    caller: Authenticated,
) -> Result<Json<LogPatterns>, ApiError> {
    let selection = parameters::<Options>(&uri)?.selection()?;
    Ok(Json(service.log_patterns(&caller, &selection).await?))
}
