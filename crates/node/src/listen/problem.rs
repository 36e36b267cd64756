//! Errors that the listener answers itself, as a `google.rpc.Status` in the request's encoding.

use axum::response::{IntoResponse as _, Response};
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderMap, HeaderValue, StatusCode};
use prost::Message as _;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

const PROTOBUF: &str = "application/x-protobuf";
const RETRY_SECONDS: u64 = 1;

/// The encoding of a request, by its `content-type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    Grpc,
    Protobuf,
    Json,
    Other,
}

impl Encoding {
    pub(super) fn of(headers: &HeaderMap) -> Self {
        let value = headers
            .get(CONTENT_TYPE)
            .and_then(|value| value.to_str().ok());
        let media_type = value
            .and_then(|value| value.split([';', '+']).next())
            .unwrap_or_default()
            .trim();
        [
            ("application/grpc", Self::Grpc),
            (PROTOBUF, Self::Protobuf),
            ("application/json", Self::Json),
        ]
        .into_iter()
        .find(|(name, _)| name.eq_ignore_ascii_case(media_type))
        .map_or(Self::Other, |(_, encoding)| encoding)
    }
}

#[derive(Debug)]
pub(super) struct Problem {
    pub(super) status: StatusCode,
    message: String,
}

impl Problem {
    pub(super) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self {
            status,
            message: message.into(),
        }
    }

    pub(super) fn into_response(self, encoding: Encoding) -> Response {
        let Self { status, message } = self;
        let code = match status {
            StatusCode::FORBIDDEN => Code::PermissionDenied,
            StatusCode::NOT_FOUND if encoding != Encoding::Grpc => Code::NotFound,
            StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED => Code::Unimplemented,
            StatusCode::TOO_MANY_REQUESTS => Code::ResourceExhausted,
            _ => Code::InvalidArgument,
        };
        let may_retry = code == Code::ResourceExhausted;
        let mut response = match encoding {
            Encoding::Grpc if may_retry => {
                let retry = ErrorDetails::with_retry_info(Some(std::time::Duration::from_secs(
                    RETRY_SECONDS,
                )));
                return Status::with_error_details(code, message, retry).into_http();
            }
            Encoding::Grpc => return Status::new(code, message).into_http(),
            Encoding::Protobuf => {
                let body = tonic_types::Status {
                    code: code as i32,
                    message,
                    details: Vec::new(),
                };
                (status, [(CONTENT_TYPE, PROTOBUF)], body.encode_to_vec()).into_response()
            }
            Encoding::Json | Encoding::Other => {
                let body = serde_json::json!({ "code": code as i32, "message": message });
                (status, axum::Json(body)).into_response()
            }
        };
        if may_retry {
            response
                .headers_mut()
                .insert(RETRY_AFTER, HeaderValue::from(RETRY_SECONDS));
        }
        response
    }
}
