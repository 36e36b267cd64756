//! The routes that Sentry's command and bundler plugins call to upload source maps (`docs/reference/source-maps.md`),
//! and the rate limits of its SDKs.
//!
//! A chunk may be as large as a bundle, so each is a whole bundle, and no node keeps parts of one.
//! Organizations, projects, releases and deploys are not stored: the key selects the tenant.

use axum::Router;
use axum::extract::{Path, Request, State};
use axum::response::Response;
use axum::routing::{get, post};
use bytes::Bytes;
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderName, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};
use watershed_service::Refusal;

use super::address::Address;
use super::{Authenticated, Context, answer, typed};
use crate::inbound::{self, Compression};

const BUNDLE_BYTES_MAX: usize = 60 << 20;
/// With the form around a bundle.
const REQUEST_BYTES_MAX: usize = 61 << 20;
const JSON_BYTES_MAX: usize = 1 << 20;

/// <https://develop.sentry.dev/sdk/expected-features/rate-limiting/>
const RATE_LIMITS: HeaderName = HeaderName::from_static("x-sentry-rate-limits");
/// The categories of all that is no error, no message and no attachment of theirs.
const BULK: &str =
    "transaction;span;log_item;trace_metric;monitor;session;profile;profile_chunk;replay;feedback";

#[derive(Deserialize)]
struct Release {
    version: String,
}

pub(super) fn routes() -> Router<Context> {
    let chunks = get(async |State(context), Path(organization), request| {
        respond(options(&context, organization, request))
    })
    .post(async |State(context), caller, request| {
        respond(Box::pin(upload(context, caller, request)).await)
    });
    let assembly = post(async |State(context), caller, request| {
        respond(Box::pin(assemble(context, caller, request)).await)
    });
    let created = post(async |request| {
        respond(
            body(request)
                .await
                .map(|body: Value| release(&body["version"])),
        )
    });
    let named = async |Path(Release { version })| respond(Ok(release(&version.into())));
    let deployed = post(async |request| respond(body(request).await.map(deploy)));
    // Without a repository, the tools take the commits of a release from the checkout.
    let repositories = get(async || respond(Ok(json!([]))));
    Router::new()
        .route("/api/0/organizations/{organization}/chunk-upload/", chunks)
        .route(
            "/api/0/organizations/{organization}/artifactbundle/assemble/",
            assembly,
        )
        .route(
            "/api/0/organizations/{organization}/releases/",
            created.clone(),
        )
        .route(
            "/api/0/organizations/{organization}/releases/{version}/",
            get(named).put(named),
        )
        .route(
            "/api/0/organizations/{organization}/releases/{version}/deploys/",
            deployed,
        )
        .route("/api/0/organizations/{organization}/repos/", repositories)
        .route(
            "/api/0/projects/{organization}/{project}/releases/",
            created,
        )
        .route(
            "/api/0/projects/{organization}/{project}/releases/{version}/",
            get(named).put(named),
        )
}

/// The response to a request of an SDK. After a plain 429 they would discard errors too, whatever was refused.
pub(super) fn refuse(refusal: &Refusal, is_event: bool) -> Response {
    let mut response = answer::refusal_json(refusal);
    if response.status() == StatusCode::TOO_MANY_REQUESTS
        && let Some(seconds) = response.headers().get(RETRY_AFTER)
    {
        // An empty list means all categories.
        let categories = if is_event { "" } else { BULK };
        let limit = [seconds.as_bytes(), b":", categories.as_bytes(), b":key"].concat();
        let limit = limit
            .try_into()
            .expect("invariant: digits and our own words");
        response.headers_mut().insert(RATE_LIMITS, limit);
    }
    response
}

/// The tools show the member `detail` of an error.
fn respond(result: Result<Value, Refusal>) -> Response {
    match result {
        Ok(body) => answer::json(StatusCode::OK, &body),
        Err(refusal) => answer::refusal(
            &refusal,
            answer::JSON,
            json!({ "detail": refusal.to_string() }).to_string(),
        ),
    }
}

async fn body<T: serde::de::DeserializeOwned>(request: Request) -> Result<T, Refusal> {
    let (parts, body) = request.into_parts();
    typed::parse(&inbound::plain(&parts, body, JSON_BYTES_MAX).await?)
}

fn release(version: &Value) -> Value {
    let now = chrono::Utc::now().to_rfc3339();
    json!({ "version": version, "shortVersion": version, "dateCreated": now, "newGroups": 0, "projects": [] })
}

fn deploy(sent: Value) -> Value {
    let now = chrono::Utc::now().to_rfc3339();
    json!({ "id": "0", "environment": sent["environment"], "name": sent["name"], "url": sent["url"], "dateStarted": null, "dateFinished": now })
}

fn options(context: &Context, organization: String, request: Request) -> Result<Value, Refusal> {
    let address = Address::of(&request.into_parts().0)?;
    let scheme = if address.is_secure || context.settings.has_tls {
        "https"
    } else {
        "http"
    };
    let organization = String::from_iter(url::form_urlencoded::byte_serialize(
        organization.as_bytes(),
    ));
    Ok(json!({
        "url": format!("{scheme}://{}/api/0/organizations/{organization}/chunk-upload/", address.host_and_prefix),
        "chunkSize": BUNDLE_BYTES_MAX,
        "chunksPerRequest": 1,
        "maxFileSize": BUNDLE_BYTES_MAX,
        "maxRequestSize": BUNDLE_BYTES_MAX,
        "concurrency": 1,
        "hashAlgorithm": "sha1",
        "compression": ["gzip"],
        "accept": ["release_files", "artifact_bundles", "artifact_bundles_v2"],
    }))
}

async fn upload(
    context: Context,
    caller: Authenticated,
    request: Request,
) -> Result<Value, Refusal> {
    let invalid = |error: multer::Error| Refusal::Invalid(format!("body: {error}"));
    let (parts, body) = request.into_parts();
    let kind = parts
        .headers
        .get(CONTENT_TYPE)
        .and_then(|value| value.to_str().ok());
    let boundary = multer::parse_boundary(kind.unwrap_or_default()).map_err(invalid)?;
    // The parser copies the body, whose reservation therefore stays.
    let form = inbound::plain(&parts, body, REQUEST_BYTES_MAX).await?;
    let whole = futures::stream::iter([Ok::<_, std::convert::Infallible>(form.clone())]);
    let mut fields = multer::Multipart::new(whole, boundary);
    while let Some(field) = fields.next_field().await.map_err(invalid)? {
        let compression = if field.name() == Some("file_gzip") {
            Compression::Gzip
        } else {
            Compression::Identity
        };
        let checksum = field.file_name().unwrap_or_default().to_owned();
        let content = field.bytes().await.map_err(invalid)?;
        let bundle = compression
            .decompress(content, BUNDLE_BYTES_MAX, inbound::limits(&parts))
            .await?;
        check(&checksum, &bundle)?;
        context
            .service
            .upload_bundle(&caller, &checksum, bundle)
            .await?;
    }
    Ok(json!({}))
}

fn check(checksum: &str, bundle: &Bytes) -> Result<(), Refusal> {
    let own = hex::encode(<sha1::Sha1 as sha1::Digest>::digest(bundle));
    match own == checksum {
        true => Ok(()),
        false => Err(Refusal::Invalid(format!(
            "filename: is \"{checksum:.60}\", but the SHA-1 of the chunk is {own}"
        ))),
    }
}

#[derive(Deserialize)]
struct Assembly {
    checksum: String,
    chunks: Vec<String>,
}

/// The tools call it before and after an upload.
async fn assemble(
    context: Context,
    caller: Authenticated,
    request: Request,
) -> Result<Value, Refusal> {
    let Assembly { checksum, chunks } = body(request).await?;
    if chunks != [checksum.as_str()] {
        return Err(Refusal::TooLarge(format!(
            "chunks: a bundle must be one chunk of at most {BUNDLE_BYTES_MAX} bytes; upload fewer files at a time"
        )));
    }
    Ok(
        match context.service.has_bundle(&caller, &checksum).await? {
            true => json!({ "state": "ok", "missingChunks": [], "detail": null }),
            false => json!({ "state": "not_found", "missingChunks": chunks, "detail": null }),
        },
    )
}
