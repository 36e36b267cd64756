//! The checks that every request passes on its way to the router of its port.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{ConnectInfo, Request};
use axum::response::Response;
use futures::future::BoxFuture;
use http::header::{ALLOW, CONNECTION, CONTENT_TYPE, ORIGIN};
use http::{HeaderMap, HeaderValue, StatusCode, Version};
use hyper::body::{Body as _, Incoming};
use tonic::Status;
use tower::ServiceExt as _;
use watershed_sources::registry::{self, Protocol};

use super::activity::Activity;
use super::endpoint::Shared;
use super::problem::{Encoding, Problem};
use super::registry::count_closed;
use super::response::{InProgress, Tracked};
use super::{browser, paths};
use watershed_protocols::Port;
use watershed_protocols::inbound;
use watershed_protocols::raw::Reserved;

/// A proxy that appends to one of these instead of replacing it would let the client choose.
const SINGLE_HEADERS: [&str; 7] = [
    "x-scope-orgid",
    "authorization",
    "host",
    "origin",
    "content-encoding",
    "idempotency-key",
    "last-event-id",
];

/// Handles the requests of one connection.
pub(super) struct Dispatcher {
    pub(super) port: Port,
    pub(super) peer: SocketAddr,
    pub(super) shared: Arc<Shared>,
    pub(super) activity: Arc<Activity>,
    /// Whether the connection is beyond the connection limit.
    pub(super) is_excess: bool,
}

impl Dispatcher {
    /// The future is boxed because hyper keeps its space for as long as the response streams.
    pub(super) fn call(
        self: &Arc<Self>,
        request: Request<Incoming>,
    ) -> BoxFuture<'static, Response<Tracked>> {
        let this = Arc::clone(self);
        let mut progress = InProgress::begin(
            &self.activity,
            request.uri().path(),
            &self.shared.registry.memory,
        );
        Box::pin(async move {
            let (encoding, version) = (Encoding::of(request.headers()), request.version());
            let uri = request.uri().clone();
            let handled = this
                .handle(request.map(Body::new), encoding, &mut progress)
                .await;
            let mut response = handled.unwrap_or_else(|problem| problem.into_response(encoding));
            let is_cut_off = matches!(
                response.status(),
                StatusCode::REQUEST_TIMEOUT | StatusCode::PAYLOAD_TOO_LARGE
            );
            // OTLP forbids exporters to retry after 408.
            if response.status() == StatusCode::REQUEST_TIMEOUT && is_otlp(uri.path()) {
                *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
            }
            if version < Version::HTTP_2 && (is_cut_off || this.is_excess) {
                response
                    .headers_mut()
                    .insert(CONNECTION, HeaderValue::from_static("close"));
            } else if this.is_excess {
                this.activity.close_gracefully();
            }
            let is_unreserved = (this.port == Port::Grpc
                || hyper::body::Body::size_hint(response.body())
                    .exact()
                    .is_some())
                && response.extensions().get::<Reserved>().is_none();
            progress.respond(
                response,
                is_unreserved.then(|| this.shared.registry.memory.clone()),
            )
        })
    }

    async fn handle(
        &self,
        mut request: Request,
        encoding: Encoding,
        progress: &mut InProgress,
    ) -> Result<Response, Problem> {
        self.check_capacity(&request, progress)?;
        self.check_port(&request, encoding)?;
        check_single_headers(request.headers())?;
        let origin = self.check_browser(&request)?;
        request.extensions_mut().insert(ConnectInfo(self.peer));
        let intercepted = origin
            .as_ref()
            .and_then(|_| browser::intercept(&request, encoding));
        let mut response = match (intercepted, self.port) {
            (Some(response), _) => response,
            (None, Port::Http) => self.http(request, encoding).await,
            (None, Port::Grpc) => self.grpc(request).await.unwrap_or_else(Status::into_http),
        };
        if let Some(origin) = origin {
            browser::allow(&mut response, origin);
        }
        Ok(response)
    }

    fn check_capacity(&self, request: &Request, progress: &mut InProgress) -> Result<(), Problem> {
        let path = request.uri().path();
        if self.is_excess
            && !paths::is_probe(path)
            && !["/metrics", "/grpc.health.v1.Health/Check"].contains(&path)
        {
            count_closed("limit");
            let message = self.shared.registry.too_many();
            return Err(Problem::new(StatusCode::TOO_MANY_REQUESTS, message));
        }
        progress
            .reserve(request)
            .map_err(|exhausted| Problem::new(StatusCode::TOO_MANY_REQUESTS, exhausted.to_string()))
    }

    fn check_port(&self, request: &Request, encoding: Encoding) -> Result<(), Problem> {
        let number = |port| self.shared.endpoint(port).address.port();
        let is_grpc = encoding == Encoding::Grpc && request.version() == Version::HTTP_2;
        match self.port {
            Port::Grpc if !is_grpc => Err(Problem::new(
                StatusCode::BAD_REQUEST,
                format!(
                    "this is the gRPC port; send HTTP requests to port {}, or set OTEL_EXPORTER_OTLP_PROTOCOL=grpc",
                    number(Port::Http)
                ),
            )),
            Port::Http if is_grpc => Err(Problem::new(
                StatusCode::NOT_FOUND,
                format!(
                    "this is the HTTP port; send gRPC requests to port {}, or set OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf",
                    number(Port::Grpc)
                ),
            )),
            _ => Ok(()),
        }
    }

    fn check_browser(&self, request: &Request) -> Result<Option<HeaderValue>, Problem> {
        let (path, has_origin) = (request.uri().path(), request.headers().contains_key(ORIGIN));
        // Browsers add `Origin` to every POST, and gRPC has no other method.
        if (!has_origin && (self.port == Port::Grpc || paths::is_probe(path)))
            || paths::is_ingest(path)
            || paths::is_console(path)
        {
            return Ok(None);
        }
        let address = self.shared.endpoint(self.port).address;
        self.shared
            .browsers
            .check(request, address.ip().to_canonical().is_loopback())
    }

    async fn route(&self, request: Request) -> Response {
        let router = self.shared.endpoint(self.port).router().await;
        let Ok(response) = router.oneshot(request).await;
        response
    }

    async fn http(&self, mut request: Request, encoding: Encoding) -> Response {
        let (method, uri) = (request.method().clone(), request.uri().clone());
        request
            .extensions_mut()
            .insert(Arc::clone(&self.shared.bodies));
        let response = self.route(request).await;
        let (status, path) = (response.status(), uri.path());
        let is_bare =
            || !response.headers().contains_key(CONTENT_TYPE) && response.body().is_end_stream();
        if !matches!(
            status,
            StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED
        ) || !is_bare()
        {
            return response;
        }
        let allowed = response.headers().get(ALLOW);
        let message = match allowed.and_then(|methods| methods.to_str().ok()) {
            Some(methods) if path != "/" => {
                format!("{path:.100} does not accept {method}; use {methods}")
            }
            _ => paths::explain_unknown(path),
        };
        let mut explained = Problem::new(status, message).into_response(encoding);
        explained
            .headers_mut()
            .extend(allowed.map(|methods| (ALLOW, methods.clone())));
        explained
    }

    async fn grpc(&self, mut request: Request) -> Result<Response, Status> {
        let uri = request.uri().clone();
        let _retained =
            inbound::grpc::whole_messages(&mut request, Arc::clone(&self.shared.bodies))?;
        let response = match grpc_timeout(request.headers()) {
            None => self.route(request).await,
            Some(limit) => tokio::time::timeout(limit, self.route(request))
                .await
                .map_err(|_elapsed| {
                    Status::deadline_exceeded(format!(
                        "no response within the client's deadline of {limit:?}"
                    ))
                })?,
        };
        if response.status() == StatusCode::NOT_FOUND {
            return Err(Status::unimplemented(format!(
                "no gRPC method {:.200}; the address of a gRPC endpoint has no path, and server reflection lists the methods",
                uri.path()
            )));
        }
        Ok(response)
    }
}

fn is_otlp(path: &str) -> bool {
    registry::by_path(path).is_some_and(|(source, _)| matches!(source.protocol, Protocol::Otlp))
}

fn check_single_headers(headers: &HeaderMap) -> Result<(), Problem> {
    if headers.len() == headers.keys_len() {
        return Ok(());
    }
    let types = headers.get_all(CONTENT_TYPE);
    let has_two_types = types.iter().any(|value| Some(value) != types.iter().next());
    let repeated = SINGLE_HEADERS
        .into_iter()
        .find(|name| headers.get_all(*name).iter().count() > 1);
    match repeated.or(has_two_types.then_some("content-type")) {
        None => Ok(()),
        Some(name) => Err(Problem::new(
            StatusCode::BAD_REQUEST,
            format!(
                "header {name} is repeated; send it once, and make proxies replace it instead of adding to it"
            ),
        )),
    }
}

fn grpc_timeout(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get("grpc-timeout")?.to_str().ok()?;
    let (count, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let unit = match unit {
        "H" => Duration::from_hours(1),
        "M" => Duration::from_mins(1),
        "S" => Duration::from_secs(1),
        "m" => Duration::from_millis(1),
        "u" => Duration::from_micros(1),
        "n" => Duration::from_nanos(1),
        _ => return None,
    };
    unit.checked_mul(count.parse().ok()?)
}
