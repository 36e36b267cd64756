//! Access control for HTTP and gRPC: one middleware in front of both routers.
//!
//! It looks a request up in the table of [`endpoints`], authenticates it, refuses it before its body
//! is kept if the caller lacks the right, and gives the handler an `Arc<Caller>` in the request's
//! extensions. Handlers never see a key. A route without a table entry is not served in any mode.
//! One that reads or edits is served in the scope of a request, which limits its time and memory.

mod body;
mod credential;
mod endpoints;
mod progress;
mod sentry;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{ConnectInfo, Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS,
    AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, ORIGIN, RETRY_AFTER, SEC_WEBSOCKET_PROTOCOL, VARY,
    WWW_AUTHENTICATE,
};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use http_body_util::{BodyExt as _, Limited};
use prost::Message as _;
use serde_json::json;
use tonic::{Code, Status};
use watershed_access::{Access, Caller, Credential, Refusal, redact};
use watershed_schema::TenantId;
use watershed_service::Service;
use watershed_sources::registry::{self, Protocol};

use crate::endpoint::Endpoint;
use crate::http::{iceberg, refusal_json};
use crate::patience::retried;
use crate::port::Port;
use crate::{codes, headers};
#[cfg(test)]
pub(crate) use endpoints::http_endpoints;
pub use endpoints::is_stream;

const DISCARDED_BYTES_MAX: usize = 1 << 20;
const DISCARD_DEADLINE: Duration = Duration::from_secs(1);

type SourcePath = (&'static registry::Source, &'static registry::Endpoint);

struct Guard {
    port: Port,
    service: Service,
    metrics_public: bool,
}

/// Puts every route of a port behind the middleware.
pub(crate) fn protect(
    router: Router,
    port: Port,
    service: &Service,
    metrics_public: bool,
) -> Router {
    let guard = Arc::new(Guard {
        port,
        service: service.clone(),
        metrics_public,
    });
    router.route_layer(axum::middleware::from_fn_with_state(guard, handle))
}

async fn handle(State(guard): State<Arc<Guard>>, request: Request, next: Next) -> Response {
    let entries = endpoints::find(guard.port, request.uri().path());
    match entries.iter().find(|entry| entry.takes(request.method())) {
        Some(endpoint) if guard.is_public(endpoint) => next.run(request).await,
        Some(endpoint) => guard.serve(endpoint, request, next).await,
        None if guard.port == Port::Grpc => Status::unimplemented("unknown method").into_http(),
        None if entries.is_empty() => StatusCode::NOT_FOUND.into_response(),
        // A CORS preflight has no key. Only headers pass, in both directions.
        None if request.method() == Method::OPTIONS => {
            let mut response = next.run(request.map(|_| Body::empty())).await;
            response.headers_mut().remove(CONTENT_LENGTH);
            response.map(|_| Body::empty())
        }
        None if entries[0].path == iceberg::PATH => iceberg::refuse_write(),
        None => {
            let methods: Vec<_> = entries.iter().map(|entry| entry.method).collect();
            let allow = [(http::header::ALLOW, methods.join(", "))];
            (StatusCode::METHOD_NOT_ALLOWED, allow).into_response()
        }
    }
}

impl Guard {
    fn is_public(&self, endpoint: &Endpoint) -> bool {
        endpoint.access == Access::Public
            || endpoint.access == Access::Metrics && self.metrics_public
    }

    async fn serve(&self, endpoint: &Endpoint, request: Request, next: Next) -> Response {
        let (mut parts, mut body) = request.into_parts();
        let source = registry::by_path(endpoint.path);
        let authenticated = self
            .authenticate(endpoint, source, &mut parts, &mut body)
            .await;
        let caller = match authenticated.and_then(|caller| authorize(caller, endpoint, &parts)) {
            Ok(caller) => Arc::new(caller),
            Err(refusal) => {
                if (self.port, parts.version) == (Port::Http, http::Version::HTTP_2) {
                    Box::pin(discard(body)).await;
                }
                return self.deny(refusal, &parts.headers);
            }
        };
        let page = parts
            .headers
            .get(ORIGIN)
            .filter(|_| takes_pages(source))
            .cloned();
        let has_subprotocol = credential::in_subprotocol(&parts.headers).is_some();
        let token = (endpoint.path == endpoints::FLIGHT_HANDSHAKE)
            .then(|| credential::as_bearer(&parts.headers));
        credential::remove(&mut parts.headers);
        parts.extensions.insert(Arc::clone(&caller));
        let audited = (endpoint.audit).map(|name| caller.audited(name, endpoint.access));
        let request = Request::from_parts(parts, body);
        let mut response = match endpoint.is_scoped() {
            true => self.run_scoped(endpoint.access, request, next).await,
            false => next.run(request).await,
        };
        if let Some(call) = audited {
            call.finish(failure(&response)).await;
        }
        if let Some(origin) = page {
            allow_origin(response.headers_mut(), origin);
        }
        if let Some(token) = token {
            response.headers_mut().insert(AUTHORIZATION, token);
        }
        if has_subprotocol {
            let selected = HeaderValue::from_static(credential::SUBPROTOCOL);
            response
                .headers_mut()
                .insert(SEC_WEBSOCKET_PROTOCOL, selected);
        }
        body::watch(response, self.port, Arc::clone(&caller))
    }

    async fn run_scoped(&self, access: Access, request: Request, next: Next) -> Response {
        if (self.port, access) == (Port::Http, Access::Query)
            && let Some(watch) = progress::preferred(request.headers())
        {
            return progress::respond(&self.service, watch, Box::pin(next.run(request))).await;
        }
        match self
            .service
            .scoped(access, Box::pin(next.run(request)))
            .await
        {
            Ok(response) => response,
            Err(refusal) if self.port == Port::Grpc => codes::status(refusal).into_http(),
            Err(refusal) => refusal_json(&refusal),
        }
    }

    async fn authenticate(
        &self,
        endpoint: &Endpoint,
        source: Option<SourcePath>,
        parts: &mut Parts,
        body: &mut Body,
    ) -> Result<Caller, Refusal> {
        let protocol = source.map(|(source, _)| source.protocol);
        let takes_key_in_body = matches!(protocol, Some(Protocol::Segment | Protocol::Browser));
        let is_sentry = protocol == Some(Protocol::Sentry);
        let of_dsn = match is_sentry {
            true => Box::pin(sentry::preview(endpoint.path, parts, body)).await?,
            false => None,
        };
        let mut key = (of_dsn.clone().map(Into::into))
            .or_else(|| credential::in_headers(&parts.headers))
            .or_else(|| {
                credential::parameter(parts, "key").find(|_| endpoint.access == Access::Ingest)
            });
        if let Some((_, source)) = source
            && key.is_none()
            && takes_key_in_body
            && !self.service.auth().is_open()
        {
            let in_body = Box::pin(credential::in_body(parts, body, source.bytes_max)).await?;
            key = in_body.map(Into::into);
        }
        let origin = parts
            .headers
            .get(ORIGIN)
            .and_then(|value| value.to_str().ok());
        let peer = parts.extensions.get::<ConnectInfo<SocketAddr>>();
        let credential = Credential {
            key: key.as_deref(),
            origin: takes_pages(source).then(|| origin.unwrap_or_default()),
            client: peer.map(|peer| peer.0.ip().to_canonical()),
            endpoint: endpoint.path,
        };
        let caller = retried(is_sentry, || self.service.auth().authenticate(credential)).await?;
        of_dsn.map_or(Ok(()), |_| caller.require_only_ingest())?;
        Ok(caller)
    }

    fn deny(&self, refusal: Refusal, request: &HeaderMap) -> Response {
        let undecided = match refusal {
            Refusal::Denied(_) => None,
            Refusal::Unavailable(_) => Some("unavailable"),
            _ => Some("unreadable_request"),
        };
        if let Some(reason) = undecided {
            metrics::counter!("watershed_auth_denied_total", "reason" => reason).increment(1);
        }
        match self.port {
            Port::Grpc => codes::status(refusal).into_http(),
            Port::Http => http_denial(&refusal, request),
        }
    }
}

/// Waits briefly for the end of a refused request. An earlier response resets its stream, and some
/// clients of HTTP/2, such as curl 7.88, then report that instead of the status.
async fn discard(body: Body) {
    let mut body = Limited::new(body, DISCARDED_BYTES_MAX);
    let read = async move { while body.frame().await.is_some_and(|frame| frame.is_ok()) {} };
    tokio::time::timeout(DISCARD_DEADLINE, read).await.ok();
}

/// Whether pages of any origin may post to a path.
fn takes_pages(path: Option<SourcePath>) -> bool {
    path.is_some_and(|(source, _)| {
        source.protocol.is_open_to_browsers() || source.protocol == Protocol::Otlp
    })
}

/// Lets a page read a response, and the headers that tell it when to retry.
fn allow_origin(headers: &mut HeaderMap, origin: HeaderValue) {
    headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    for (name, value) in [
        (ACCESS_CONTROL_ALLOW_CREDENTIALS, "true"),
        (
            ACCESS_CONTROL_EXPOSE_HEADERS,
            "retry-after,x-sentry-rate-limits",
        ),
        (VARY, "origin"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
}

/// Checks the scope, and every tenant that the request names.
fn authorize(mut caller: Caller, endpoint: &Endpoint, parts: &Parts) -> Result<Caller, Refusal> {
    caller.require(endpoint.access)?;
    if let Some(named) = headers::tenant(&parts.headers) {
        caller.select_tenant(named)?;
    }
    // A page can give neither a WebSocket nor an `EventSource` a header.
    if caller.has_key() || endpoint.path == "/v1/stream" {
        for name in credential::parameter(parts, "tenant") {
            let named = TenantId::new(&name);
            caller.select_tenant(
                named.map_err(|error| Refusal::Invalid(format!("tenant: {error}"))),
            )?;
        }
    }
    if matches!(
        endpoint.access,
        Access::Ingest | Access::Query | Access::Edit | Access::Admin
    ) && let Err(denied @ Refusal::Denied(_)) = caller.tenant_for(endpoint.access)
    {
        return Err(denied);
    }
    Ok(caller)
}

fn failure(response: &Response) -> Option<String> {
    match Status::from_header_map(response.headers()) {
        Some(status) if status.code() != Code::Ok => Some(status.message().to_owned()),
        _ => (!response.status().is_success()).then(|| response.status().to_string()),
    }
}

/// A `google.rpc.Status` in the encoding of the request, as OTLP requires.
fn http_denial(refusal: &Refusal, request: &HeaderMap) -> Response {
    const PROTOBUF: &str = "application/x-protobuf";
    let status = match codes::http(refusal) {
        // After a 401, browsers forget the password of a proxy. The body still has the code.
        StatusCode::UNAUTHORIZED if request.contains_key("x-no-challenge") => StatusCode::FORBIDDEN,
        status => status,
    };
    let (code, message) = (
        codes::grpc(refusal) as i32,
        redact(&refusal.to_string()).into_owned(),
    );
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
        let body = json!({ "code": code, "message": message });
        (status, axum::Json(body)).into_response()
    };
    let headers = response.headers_mut();
    headers.insert(headers::REASON, HeaderValue::from_static(refusal.reason()));
    if status == StatusCode::UNAUTHORIZED {
        headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
    if let Some(wait) = refusal.retry_after() {
        headers.insert(RETRY_AFTER, wait.as_secs().max(1).into());
    }
    // A page that cannot read the status sees a network error and retries indefinitely.
    if let Some(origin) = request.get(ORIGIN) {
        allow_origin(headers, origin.clone());
    }
    response
}
