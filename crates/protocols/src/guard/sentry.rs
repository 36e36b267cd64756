//! Reads the key and the kind of a request of Sentry's SDKs, before it is authenticated.

use axum::body::Body;
use http::request::Parts;
use watershed_service::Refusal;
use watershed_sources::sentry;

use super::credential;
use crate::inbound;
use crate::preview::Preview;

/// The length of Sentry's own keys. Ours are longer.
const KEY_BYTES_MIN: usize = 32;

/// Adds the [`Preview`], and returns the key of the DSN. That in the envelope counts only if the
/// request has no other, so a tunnel can add a key of its own.
pub(super) async fn preview(
    route: &str,
    parts: &mut Parts,
    body: &mut Body,
) -> Result<Option<String>, Refusal> {
    let (mut key, mut is_event) = (in_request(parts), true);
    if route == sentry::PATH {
        let start = inbound::first_lines(parts, body, 2, sentry::HEADER_BYTES_MAX + 1).await?;
        let has_key = key.is_some()
            || credential::in_headers(&parts.headers).is_some()
            || credential::parameter(parts, "key").next().is_some();
        if !has_key {
            key = sentry::key_in_header(&start);
        }
        is_event = sentry::starts_with_event(&start);
    }
    let name = key.clone().filter(|text| text.len() < KEY_BYTES_MIN);
    parts.extensions.insert(Preview { name, is_event });
    Ok(key)
}

/// The key in the query, or in the header `X-Sentry-Auth`.
fn in_request(parts: &Parts) -> Option<String> {
    let in_query = credential::parameter(parts, "sentry_key").next();
    in_query.map(Into::into).or_else(|| {
        let header = parts.headers.get("x-sentry-auth")?.to_str().ok()?;
        header
            .split([',', ' '])
            .find_map(|part| part.strip_prefix("sentry_key="))
            .map(str::to_owned)
    })
}
