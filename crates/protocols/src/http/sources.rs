//! The routes of the JSON sources. The content type is not checked, because browsers send JSON
//! as `text/plain`.

use std::net::SocketAddr;

use axum::Router;
use axum::extract::{ConnectInfo, Path, Request, State};
use axum::response::Response;
use axum::routing::{get, post};
use http::header::{CACHE_CONTROL, RETRY_AFTER};
use http::{HeaderValue, Method, StatusCode};
use serde_json::{Value, json};
use tower_http::cors::{AllowHeaders, AllowOrigin, CorsLayer};
use watershed_service::{Caller, Format, Receipt, Refusal, Service};
use watershed_sources::registry::{self, Endpoint, Protocol, Source};
use watershed_sources::snippet;

use super::address::Address;
use super::{Authenticated, Context, answer, remote_write};
use crate::{headers, inbound};

pub(super) fn routes() -> Router<Context> {
    let script = Router::new().route("/snippet.js", get(script)).route(
        "/v1/projects/{write_key}/settings",
        get(segment_settings).layer(any_origin()),
    );
    registry::ALL
        .iter()
        .filter_map(|source| match source.protocol {
            Protocol::Otlp => None,
            Protocol::RemoteWrite => Some(remote_write::routes(source)),
            _ => Some(routes_of(source)),
        })
        .fold(script, Router::merge)
}

/// The settings that `analytics.js` loads from its `cdnURL`. They point it at the address under
/// which it reached this node, and turn off the usage metrics that it would send to Segment.
async fn segment_settings(Path(key): Path<String>, request: Request) -> Response {
    let address = match Address::of(&request.into_parts().0) {
        Ok(address) => address,
        Err(refusal) => return answer::refusal_json(&refusal),
    };
    let settings = json!({
        "integrations": { "Segment.io": {
            "apiKey": key,
            "apiHost": format!("{}/v1", address.host_and_prefix),
            "protocol": if address.is_secure { "https" } else { "http" },
        } },
        "metrics": { "sampleRate": 0 },
    });
    let mut response = answer::json(StatusCode::OK, &settings);
    response.headers_mut().insert(
        CACHE_CONTROL,
        HeaderValue::from_static("private, max-age=300"),
    );
    response
}

async fn script() -> Response {
    let mut response = answer::respond(
        StatusCode::OK,
        "text/javascript; charset=utf-8",
        snippet::SCRIPT,
    );
    response.headers_mut().insert(
        CACHE_CONTROL,
        HeaderValue::from_static("public, max-age=3600"),
    );
    response
}

fn routes_of(source: &'static Source) -> Router<Context> {
    let path = |endpoint| {
        post(move |State(context), caller, request| {
            receive(context, caller, source, endpoint, request)
        })
    };
    let routes = source
        .endpoints
        .iter()
        .fold(Router::new(), |routes, endpoint| {
            routes.route(endpoint.path, path(endpoint))
        });
    if source.protocol.is_open_to_browsers() {
        routes.layer(any_origin())
    } else {
        routes
    }
}

/// Mirrors the origin, because `sendBeacon` sends credentials, for which `*` is not valid.
/// Cookies are never read.
pub(super) fn any_origin() -> CorsLayer {
    CorsLayer::new()
        .allow_origin(AllowOrigin::mirror_request())
        .allow_headers(AllowHeaders::mirror_request())
        .allow_methods([Method::POST])
        .expose_headers([RETRY_AFTER])
        .max_age(std::time::Duration::from_secs(7200))
        .allow_credentials(true)
}

async fn receive(
    context: Context,
    caller: Authenticated,
    source: &'static Source,
    endpoint: &'static Endpoint,
    request: Request,
) -> Response {
    match ingest_body(
        &context.service,
        &caller,
        Format::Source(source, endpoint),
        request,
        endpoint.bytes_max,
    )
    .await
    {
        Ok(receipt) => answer::json(StatusCode::OK, &to_json(source.protocol, &receipt)),
        Err(refusal) if source.protocol == Protocol::Segment => {
            let body = json!({ "success": false, "message": refusal.to_string() });
            answer::refusal(&refusal, answer::JSON, body.to_string())
        }
        Err(refusal) => answer::refusal_json(&refusal),
    }
}

/// Admits, reads and stores the body of a request.
pub(super) async fn ingest_body(
    service: &Service,
    caller: &Caller,
    format: Format,
    request: Request,
    bytes_max: usize,
) -> Result<Receipt, Refusal> {
    let count = |refusal: &Refusal| format.count_refusal(refusal);
    let (parts, body) = request.into_parts();
    let key = headers::idempotency_key(&parts.headers).inspect_err(count)?;
    let bytes_max = bytes_max.min(service.admit(caller, format)?);
    let plain = inbound::plain(&parts, body, bytes_max)
        .await
        .inspect_err(count)?;
    let peer = parts.extensions.get::<ConnectInfo<SocketAddr>>();
    let header = |name: &str| parts.headers.get(name)?.to_str().ok();
    let origin = service.origin(peer.map(|peer| peer.0.ip()), header);
    service
        .ingest_from(origin, caller, format, plain, key)
        .await
}

fn to_json(protocol: Protocol, receipt: &Receipt) -> Value {
    let rejects = receipt.rejects.first.iter().map(
        |reject| json!({ "record": reject.index, "field": reject.field, "reason": reject.reason }),
    );
    let mut response = json!({
        "accepted": receipt.accepted,
        "duplicates": receipt.duplicates,
        "rejected": receipt.rejects.count,
        "rejects": rejects.collect::<Value>(),
    });
    if receipt.warnings.kinds().next().is_some() {
        response["warnings"] = receipt.warnings.messages().collect();
    }
    if protocol == Protocol::Segment {
        // Segment's libraries check this field.
        response["success"] = Value::Bool(true);
    }
    response
}
