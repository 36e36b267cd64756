//! Reasons to refuse access, and their form in each protocol.

use std::time::Duration;

use axum::extract::ws::{CloseFrame, Message, WebSocket, close_code};
use axum::response::{IntoResponse as _, Response};
use http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_ORIGIN, CONTENT_TYPE, ORIGIN,
    RETRY_AFTER, VARY, WWW_AUTHENTICATE,
};
use http::{HeaderMap, HeaderValue, StatusCode};
use prost::Message as _;
use serde_json::{Value, json};
use tonic::{Code, Status};
use watershed_schema::TenantId;

use super::token::redact;
use crate::refusal::Refusal;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Denial {
    #[error(
        "an API key is required: send `Authorization: Bearer KEY`, or set WATERSHED_KEY for the command line"
    )]
    MissingKey,
    #[error("the API key is not valid")]
    InvalidKey,
    #[error("the API key has expired")]
    Expired,
    #[error("the API key was revoked")]
    Revoked,
    #[error("the API key does not have the scope `{0}`")]
    Scope(&'static str),
    #[error("the API key is not valid for tenant `{0}`")]
    Tenant(TenantId),
    #[error("the API key has several tenants; select one with the header x-scope-orgid")]
    NoTenant,
    #[error("this request needs an API key for all tenants (`*`)")]
    AllTenants,
    #[error("tenant `_audit` is read-only")]
    AuditReadOnly,
    #[error("the public key does not allow the origin {0:?}")]
    Origin(String),
    #[error("a public key works only for the HTTP endpoints that web pages send to")]
    PublicKey,
    /// No decision was possible.
    #[error(transparent)]
    Undecided(#[from] Refusal),
}

impl Denial {
    /// The label in metrics and audit events.
    pub(super) fn reason(&self) -> &'static str {
        match self {
            Self::MissingKey => "missing_key",
            Self::InvalidKey => "invalid_key",
            Self::Expired => "expired_key",
            Self::Revoked => "revoked_key",
            Self::Scope(_) | Self::PublicKey => "scope",
            Self::Tenant(_) | Self::NoTenant | Self::AllTenants | Self::AuditReadOnly => "tenant",
            Self::Origin(_) => "origin",
            Self::Undecided(Refusal::Unavailable(_)) => "unavailable",
            Self::Undecided(_) => "unreadable_request",
        }
    }

    fn codes(&self) -> (Code, StatusCode) {
        match self {
            Self::MissingKey | Self::InvalidKey | Self::Expired | Self::Revoked => {
                (Code::Unauthenticated, StatusCode::UNAUTHORIZED)
            }
            Self::Undecided(refusal) => (refusal.code(), refusal.http()),
            _ => (Code::PermissionDenied, StatusCode::FORBIDDEN),
        }
    }

    fn message(&self) -> String {
        redact(&self.to_string()).into_owned()
    }

    /// The last message of a WebSocket or of server-sent events.
    pub(crate) fn to_stream_error(&self) -> Value {
        json!({ "type": "error", "code": "unauthenticated", "message": self.message() })
    }

    /// Sends the reason and closes the socket, without waiting long for a client that does not read.
    pub(crate) async fn close(&self, socket: &mut WebSocket) {
        let frame = CloseFrame {
            code: close_code::POLICY,
            reason: self.reason().into(),
        };
        let closing = async {
            socket
                .send(self.to_stream_error().to_string().into())
                .await?;
            socket.send(Message::Close(Some(frame))).await
        };
        drop(tokio::time::timeout(Duration::from_secs(1), closing).await);
    }

    /// A `google.rpc.Status` in the encoding of the request, as OTLP requires.
    pub(super) fn to_http(&self, request: &HeaderMap) -> Response {
        const PROTOBUF: &str = "application/x-protobuf";
        let (code, status) = self.codes();
        let (code, message) = (code as i32, self.message());
        let kind = request
            .get(CONTENT_TYPE)
            .and_then(|kind| kind.to_str().ok());
        let mut response = if kind.is_some_and(|kind| kind.to_lowercase().starts_with(PROTOBUF)) {
            let body = tonic_types::Status {
                code,
                message,
                details: Vec::new(),
            };
            (status, [(CONTENT_TYPE, PROTOBUF)], body.encode_to_vec()).into_response()
        } else {
            (
                status,
                axum::Json(json!({ "code": code, "message": message })),
            )
                .into_response()
        };
        let headers = response.headers_mut();
        if status == StatusCode::UNAUTHORIZED {
            headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        if let Self::Undecided(refusal) = self
            && let Some(wait) = refusal.retry_after()
        {
            headers.insert(RETRY_AFTER, wait.as_secs().max(1).into());
        }
        // A page that cannot read the status sees a network error and retries indefinitely.
        if let Some(origin) = request.get(ORIGIN) {
            headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
            headers.insert(
                ACCESS_CONTROL_ALLOW_CREDENTIALS,
                HeaderValue::from_static("true"),
            );
            headers.insert(VARY, ORIGIN.into());
        }
        response
    }
}

impl From<Denial> for Status {
    fn from(denial: Denial) -> Self {
        match denial {
            Denial::Undecided(refusal) => refusal.into(),
            denial => Self::new(denial.codes().0, denial.message()),
        }
    }
}
