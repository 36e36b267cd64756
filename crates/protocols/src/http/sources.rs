//! The routes of the JSON sources. The content type is not checked, because browsers send JSON
//! as `text/plain`.

use std::net::SocketAddr;
use std::sync::LazyLock;

use axum::extract::{ConnectInfo, Path, Request, State};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{MethodRouter, get, options};
use axum::{Json, Router};
use flate2::Compression;
use http::header::{
    ACCESS_CONTROL_ALLOW_ORIGIN, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_TYPE, VARY,
};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::json;
use tower_http::cors::{AllowHeaders, AllowOrigin, CorsLayer};
use watershed_service::{Caller, Format, Receipt, Refusal, Service};
use watershed_sources::registry::{self, Endpoint, Protocol, Source};
use watershed_sources::snippet;

use super::address::Address;
use super::openapi::{self, Draft, Part, Route};
use super::typed::Typed;
use super::{Authenticated, Context, answer, gzip, remote_write, sentry};
use crate::endpoint::PUBLIC;
use crate::patience::{admitted, retried};
use crate::preview::Preview;
use crate::{headers, inbound};

const GZIP: &str = "application/gzip";
/// It is checked in, so that Cargo alone builds a node. `cargo xtask lint` compares it with its sources.
const PACKAGE: &[u8] = include_bytes!("../../../../clients/typescript/watershed-client.tgz");
const JAVASCRIPT: &str = "text/javascript; charset=utf-8";

/// The outcome of a request.
#[derive(Serialize, JsonSchema)]
pub(super) struct IngestReceipt<'a> {
    /// The events that are durable.
    accepted: u64,
    /// Those of them that were recognised as retries, and are not stored again.
    duplicates: u64,
    /// The number of invalid records.
    rejected: u64,
    /// The first ten of them.
    rejects: Vec<RejectedRecord<'a>>,
    /// Segment's libraries check this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    success: Option<bool>,
    /// Input that was modified or is suspicious.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// A record that was not stored.
#[derive(Serialize, JsonSchema)]
struct RejectedRecord<'a> {
    field: &'a str,
    reason: &'a str,
    /// Its position in the request, from 0.
    record: u64,
}

struct Script;

impl Part for Script {
    fn describe(draft: &mut Draft<'_>) {
        draft.text(JAVASCRIPT);
    }
}

struct Package;

impl Part for Package {
    fn describe(draft: &mut Draft<'_>) {
        draft.response(
            GZIP,
            serde_json::json!({ "type": "string", "format": "binary" }),
        );
    }
}

pub(super) fn script_route() -> Vec<Route> {
    let route = openapi::get("/snippet.js", PUBLIC, script)
        .named("getSnippet", "Get the script for web pages")
        .about("It sends the events of a page to this node (`docs/reference/browser.md`).");
    let client = openapi::get("/watershed-client.tgz", PUBLIC, package)
        .named("getClientPackage", "Get the TypeScript client")
        .about("A package for `npm install`, of this node's version (`docs/send/workers.md`).");
    openapi::tagged("Ingest", [route, client])
}

pub(super) fn routes() -> Router<Context> {
    let settings = Router::new().route(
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
        .fold(settings, Router::merge)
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

/// A tag with `crossorigin` or `integrity` loads only a response that is open to its origin.
async fn script(request: HeaderMap) -> Typed<Script> {
    static PACKED: LazyLock<Option<Vec<u8>>> =
        LazyLock::new(|| gzip::pack(snippet::SCRIPT.as_bytes(), Compression::best()));
    let headers = [
        (CONTENT_TYPE, JAVASCRIPT),
        (CACHE_CONTROL, "public, max-age=3600"),
        (VARY, "accept-encoding"),
        (ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
    ];
    Typed::new(
        match PACKED.as_deref().filter(|_| gzip::is_accepted(&request)) {
            Some(packed) => (headers, [(CONTENT_ENCODING, "gzip")], packed).into_response(),
            None => (headers, snippet::SCRIPT.as_str()).into_response(),
        },
    )
}

async fn package() -> Typed<Package> {
    let mut response = answer::respond(StatusCode::OK, GZIP, PACKAGE);
    response
        .headers_mut()
        .insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    Typed::new(response)
}

fn routes_of(source: &'static Source) -> Router<Context> {
    let add = |routes: Router<_>, endpoint: &'static Endpoint| {
        let methods = match source.protocol.is_open_to_browsers() {
            true => preflight(),
            false => MethodRouter::new(),
        };
        let handler = move |State(context), caller, request| {
            receive(context, caller, source, endpoint, request)
        };
        routes.route(endpoint.path, methods.post(handler))
    };
    source.endpoints.iter().fold(Router::new(), add)
}

/// Lets any page post to a path. The guard opens the responses to it, for less than this layer costs.
pub(super) fn preflight() -> MethodRouter<Context> {
    options(async || ()).layer(any_origin())
}

/// Mirrors the origin, because `sendBeacon` sends credentials, for which `*` is not valid.
/// Cookies are never read.
fn any_origin() -> CorsLayer {
    CorsLayer::new()
        .allow_origin(AllowOrigin::mirror_request())
        .allow_headers(AllowHeaders::mirror_request())
        .allow_methods([Method::POST])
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
    let is_event = is_event(request.extensions());
    match ingest_body(
        &context.service,
        &caller,
        Format::Source(source, endpoint),
        request,
        endpoint.bytes_max,
    )
    .await
    {
        Ok(receipt) => Json(to_json(source.protocol, &receipt)).into_response(),
        Err(refusal) if source.protocol == Protocol::Segment => {
            let body = json!({ "success": false, "message": refusal.to_string() });
            answer::refusal(&refusal, answer::JSON, body.to_string())
        }
        Err(refusal) if source.protocol == Protocol::Sentry => sentry::refuse(&refusal, is_event),
        Err(refusal) => answer::refusal_json(&refusal),
    }
}

/// Whether a request is an error or a message of Sentry's SDKs.
fn is_event(request: &http::Extensions) -> bool {
    request
        .get::<Preview>()
        .is_some_and(|preview| preview.is_event)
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
    // Errors share their limits with logs and spans, which pause after a 429.
    let admission = admitted(is_event(&parts.extensions), || {
        service.admit(caller, format)
    });
    let bytes_max = bytes_max.min(admission.await?);
    let plain = inbound::plain(&parts, body, bytes_max)
        .await
        .inspect_err(count)?;
    let peer = parts.extensions.get::<ConnectInfo<SocketAddr>>();
    let header = |name: &str| parts.headers.get(name)?.to_str().ok();
    let mut origin = service.origin(peer.map(|peer| peer.0.ip()), header);
    if let (Format::LogText { .. }, Some(query)) = (format, parts.uri.query()) {
        for (name, value) in url::form_urlencoded::parse(query.as_bytes()) {
            match &*name {
                "service" => origin.service = Some(value.into_owned()),
                "host" => origin.host = Some(value.into_owned()),
                _ => {}
            }
        }
    }
    let preview = parts.extensions.get::<Preview>();
    if let Some(preview) = preview {
        // A node without keys takes the text of the DSN for a name.
        let text = preview.name.clone().filter(|_| !caller.has_key());
        origin.name = text
            .or_else(|| caller.key_name().map(str::to_owned))
            .filter(|name| !name.is_empty());
    }
    let attempt =
        || service.ingest_from(origin.clone(), caller, format, plain.clone(), key.clone());
    retried(preview.is_some(), attempt).await
}

fn to_json(protocol: Protocol, receipt: &Receipt) -> IngestReceipt<'_> {
    let rejects = receipt.rejects.first.iter().map(|reject| RejectedRecord {
        field: reject.field,
        reason: &reject.reason,
        record: reject.index,
    });
    IngestReceipt {
        accepted: receipt.accepted,
        duplicates: receipt.duplicates,
        rejected: receipt.rejects.count,
        rejects: rejects.collect(),
        success: (protocol == Protocol::Segment).then_some(true),
        warnings: receipt.warnings.messages().collect(),
    }
}
