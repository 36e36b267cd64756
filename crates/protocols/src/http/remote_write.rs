//! Prometheus remote write. Senders retry after 5xx and drop their data after 4xx, including 429.

use axum::Router;
use axum::extract::{Request, State};
use axum::response::Response;
use axum::routing::post;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, StatusCode};
use watershed_service::{Caller, Format, Receipt, Refusal, Service};
use watershed_sources::Written;
use watershed_sources::registry::{Endpoint, Source};

use super::{Authenticated, Context, answer};
use crate::{headers, inbound};

const TEXT: &str = "text/plain; charset=utf-8";
const PROTOBUF: &str = "application/x-protobuf";
const MESSAGES: [&str; 2] = ["prometheus.WriteRequest", "io.prometheus.write.v2.Request"];

pub(super) fn routes(source: &'static Source) -> Router<Context> {
    let route = |routes: Router<Context>, endpoint: &'static Endpoint| {
        let format = Format::Source(source, endpoint);
        let handler =
            move |State(context), caller, request| receive(context, caller, format, request);
        routes.route(endpoint.path, post(handler))
    };
    source.endpoints.iter().fold(Router::new(), route)
}

async fn receive(
    context: Context,
    caller: Authenticated,
    format: Format,
    request: Request,
) -> Response {
    // After 415, a sender tries an older version, or Snappy instead of zstd.
    if let Err(refusal) = check_format(request.headers()) {
        format.count_refusal(&refusal);
        return answer::respond(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            TEXT,
            refusal.to_string(),
        );
    }
    let (mut response, written) = match ingest(&context.service, &caller, format, request).await {
        Ok(receipt) => (stored(&receipt), receipt.written),
        Err(refusal) => (refused(&refusal), Written::default()),
    };
    for (name, count) in [
        ("x-prometheus-remote-write-samples-written", written.samples),
        (
            "x-prometheus-remote-write-histograms-written",
            written.histograms,
        ),
        (
            "x-prometheus-remote-write-exemplars-written",
            written.exemplars,
        ),
    ] {
        response.headers_mut().insert(name, count.into());
    }
    response
}

/// Both headers may be absent: some senders of version 1.0 leave them out.
fn check_format(headers: &HeaderMap) -> Result<(), Refusal> {
    let text = |name: HeaderName| {
        let value = headers.get(name)?;
        Some(String::from_utf8_lossy(value.as_bytes()).into_owned())
    };
    if let Some(encoding) =
        text(CONTENT_ENCODING).filter(|name| !name.eq_ignore_ascii_case("snappy"))
    {
        return Err(Refusal::Invalid(format!(
            "header content-encoding: `{encoding:.64}` is not snappy"
        )));
    }
    let kind = text(CONTENT_TYPE).unwrap_or_else(|| PROTOBUF.to_owned());
    let mut parts = kind.split(';').map(str::trim);
    let is_known = |parameter: &str| match parameter.split_once('=') {
        Some((name, message)) if name.eq_ignore_ascii_case("proto") => {
            MESSAGES.contains(&message.trim_matches('"'))
        }
        _ => true,
    };
    if parts
        .next()
        .is_some_and(|kind| kind.eq_ignore_ascii_case(PROTOBUF))
        && parts.all(is_known)
    {
        return Ok(());
    }
    Err(Refusal::Invalid(format!(
        "header content-type: `{kind:.100}` is not {PROTOBUF} with the proto {}",
        MESSAGES.join(" or ")
    )))
}

async fn ingest(
    service: &Service,
    caller: &Caller,
    format: Format,
    request: Request,
) -> Result<Receipt, Refusal> {
    let count = |refusal: &Refusal| format.count_refusal(refusal);
    let (parts, body) = request.into_parts();
    let key = headers::idempotency_key(&parts.headers).inspect_err(count)?;
    let bytes_max = service.admit(caller, format)?;
    let plain = inbound::snappy(&parts, body, bytes_max)
        .await
        .inspect_err(count)?;
    service.ingest(caller, format, plain, key).await
}

fn stored(receipt: &Receipt) -> Response {
    let (stored, rejects) = (receipt.accepted, &receipt.rejects);
    if rejects.count == 0 {
        return answer::respond(StatusCode::NO_CONTENT, TEXT, "");
    }
    let message = format!(
        "{stored} stored, {} rejected: {}",
        rejects.count,
        rejects.summary()
    );
    answer::respond(StatusCode::BAD_REQUEST, TEXT, message)
}

fn refused(refusal: &Refusal) -> Response {
    let mut response = answer::refusal(refusal, TEXT, refusal.to_string());
    if [StatusCode::TOO_MANY_REQUESTS, StatusCode::REQUEST_TIMEOUT].contains(&response.status()) {
        *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
    }
    response
}
