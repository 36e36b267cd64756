//! The error responses of a REST catalog.

use iceberg::{Error, ErrorKind};
use reqwest::{Response, StatusCode};
use serde_json::Value;

/// The part of a response that is read; most of a long one is a stack trace.
const BODY_BYTES_MAX: usize = 64 << 10;
const REASON_CHARS_MAX: usize = 400;
/// Parts of the error types that mean that another writer came first. The specification has
/// `AlreadyExistsException` and `CommitFailedException` as examples, and catalogs use others too.
const RACES: [&str; 5] = ["exist", "commit", "conflict", "concurrent", "requirement"];

/// An error response, with the catalog's own reason.
#[derive(Debug, thiserror::Error)]
#[error("{status}: {reason}")]
pub struct Failure {
    pub(super) status: StatusCode,
    path: String,
    /// In lower case; empty if the response has none.
    error_type: String,
    reason: String,
}

impl Failure {
    pub(super) async fn read(mut response: Response) -> Self {
        let mut body = Vec::new();
        while body.len() < BODY_BYTES_MAX
            && let Ok(Some(chunk)) = response.chunk().await
        {
            body.extend_from_slice(&chunk);
        }
        let json: Value = serde_json::from_slice(&body).unwrap_or_default();
        let error_type = json["error"]["type"].as_str().unwrap_or_default();
        let reason = match json["error"]["message"].as_str() {
            Some(message) => format!("{error_type}: {message}"),
            None => String::from_utf8_lossy(&body).into_owned(),
        };
        let reason = String::from_iter(reason.chars().take(REASON_CHARS_MAX));
        Self {
            status: response.status(),
            path: response.url().path().to_owned(),
            error_type: error_type.to_ascii_lowercase(),
            reason: reason.replace(char::is_control, " "),
        }
    }

    /// The response that caused an error, if one did.
    #[must_use]
    pub fn of(error: &Error) -> Option<&Self> {
        std::error::Error::source(error)?.downcast_ref()
    }

    /// Whether the credentials lack a permission.
    #[must_use]
    pub fn is_forbidden(&self) -> bool {
        self.status == StatusCode::FORBIDDEN
    }

    /// Whether the same request would fail again.
    #[must_use]
    pub fn is_refusal(&self) -> bool {
        matches!(self.status.as_u16(), 400 | 403 | 406 | 409 | 422 | 501) && !self.is_race()
    }

    /// Whether another writer came first. R2 has 409 for blocked properties too, and 400 for some races.
    pub(super) fn is_race(&self) -> bool {
        let name = &self.error_type;
        match self.status {
            StatusCode::CONFLICT => name.is_empty() || RACES.iter().any(|part| name.contains(part)),
            StatusCode::BAD_REQUEST => name == "concurrentupdateerror",
            _ => false,
        }
    }

    pub(super) fn into_error(self, kind: ErrorKind) -> Error {
        Error::new(kind, format!("catalog: {}", self.path)).with_source(self)
    }
}
