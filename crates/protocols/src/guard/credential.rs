//! The places in which clients put a key.

use std::borrow::Cow;

use axum::body::Body;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use http::header::{AUTHORIZATION, CONTENT_ENCODING, CONTENT_LENGTH, SEC_WEBSOCKET_PROTOCOL};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue};
use serde::Deserialize;

use watershed_service::Refusal;

const API_KEY: HeaderName = HeaderName::from_static("x-api-key");
/// A page cannot set headers on a WebSocket, so it offers this subprotocol followed by its key.
pub(super) const SUBPROTOCOL: &str = "watershed";

fn header(headers: &HeaderMap, name: HeaderName) -> Option<&str> {
    Some(headers.get(name)?.to_str().ok()?.trim())
}

/// The key in the headers. `x-api-key` wins, because `Authorization` may be meant for a proxy.
pub(super) fn in_headers(headers: &HeaderMap) -> Option<Cow<'_, str>> {
    header(headers, API_KEY)
        .filter(|key| !key.is_empty())
        .or_else(|| in_subprotocol(headers))
        .map(Cow::Borrowed)
        .or_else(|| in_authorization(header(headers, AUTHORIZATION)?))
}

fn in_authorization(value: &str) -> Option<Cow<'_, str>> {
    let (scheme, rest) = value.split_once(' ')?;
    if scheme.eq_ignore_ascii_case("bearer") {
        return Some(Cow::Borrowed(rest.trim()));
    }
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    let pair = STANDARD_NO_PAD
        .decode(rest.trim().trim_end_matches('='))
        .ok()?;
    let pair = String::from_utf8(pair).ok()?;
    let (user, password) = pair.split_once(':').unwrap_or((&pair, ""));
    let key = if password.is_empty() { user } else { password };
    (!key.is_empty()).then(|| Cow::Owned(key.to_owned()))
}

/// The key in the headers as a value for `Authorization`. Flight's clients need one also from a
/// node without keys.
pub(super) fn as_bearer(headers: &HeaderMap) -> HeaderValue {
    let token = in_headers(headers).and_then(|key| format!("Bearer {key}").try_into().ok());
    let mut token = token.unwrap_or(HeaderValue::from_static("Bearer"));
    token.set_sensitive(true);
    token
}

pub(super) fn in_subprotocol(headers: &HeaderMap) -> Option<&str> {
    let (name, key) = header(headers, SEC_WEBSOCKET_PROTOCOL)?.split_once(',')?;
    (name == SUBPROTOCOL).then(|| key.trim())
}

/// All values of a query parameter.
pub(super) fn parameter<'a>(parts: &'a Parts, name: &'a str) -> impl Iterator<Item = Cow<'a, str>> {
    url::form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes())
        .filter_map(move |(key, value)| (key == name).then_some(value))
}

/// Reads `writeKey` from a JSON body, and leaves the decompressed body for the handler.
pub(super) async fn in_body(
    parts: &mut Parts,
    body: &mut Body,
    bytes_max: usize,
) -> Result<Option<String>, Refusal> {
    #[derive(Deserialize)]
    struct Envelope {
        #[serde(rename = "writeKey")]
        key: String,
    }
    let plain = crate::inbound::plain(parts, std::mem::take(body), bytes_max).await?;
    let json = plain.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&plain);
    let envelope = Envelope::deserialize(&mut serde_json::Deserializer::from_slice(json));
    parts.headers.remove(CONTENT_ENCODING);
    parts.headers.insert(CONTENT_LENGTH, plain.len().into());
    *body = Body::from(plain);
    Ok(envelope.ok().map(|envelope| envelope.key))
}

/// Removes the key headers, so that no handler can log or store them.
pub(super) fn remove(headers: &mut HeaderMap) {
    for name in [AUTHORIZATION, API_KEY, SEC_WEBSOCKET_PROTOCOL] {
        headers.remove(name);
    }
}
