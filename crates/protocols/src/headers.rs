//! The headers, or gRPC metadata, that HTTP and gRPC share.

use http::HeaderMap;
use watershed_schema::TenantId;
use watershed_service::Refusal;

/// Names the tenant, which is never taken from a payload.
/// The cause of a refusal.
pub(crate) const REASON: &str = "x-watershed-reason";
pub(crate) const TENANT: &str = "x-scope-orgid";
/// Marks the response to a query with `allow_stale`.
pub(crate) const STALE: &str = "x-watershed-stale";
pub(crate) const IDEMPOTENCY_KEY_BYTES_MAX: usize = 1024;

/// The tenant that the headers name.
pub(crate) fn tenant(headers: &HeaderMap) -> Option<Result<TenantId, Refusal>> {
    let bad = |reason: String| Refusal::Invalid(format!("header {TENANT}: {reason}"));
    let text = headers.get(TENANT)?.to_str();
    let text = text.map_err(|error| bad(error.to_string()));
    Some(text.and_then(|text| TenantId::new(text).map_err(|error| bad(error.to_string()))))
}

pub(crate) fn idempotency_key(headers: &HeaderMap) -> Result<Option<Vec<u8>>, Refusal> {
    let invalid = |reason: &str| {
        Err(Refusal::Invalid(format!(
            "header idempotency-key: {reason}"
        )))
    };
    let mut keys = headers.get_all("idempotency-key").iter();
    let key = keys.next();
    if keys.any(|other| Some(other) != key) {
        return invalid("is repeated with different values; send it once");
    }
    // The IETF draft puts the key in quotes, and most clients do not.
    let key = match key.map_or(&[][..], http::HeaderValue::as_bytes) {
        [b'"', inner @ .., b'"'] => inner,
        bare => bare,
    };
    if key.len() > IDEMPOTENCY_KEY_BYTES_MAX {
        return invalid(&format!(
            "has {} bytes, limit {IDEMPOTENCY_KEY_BYTES_MAX}",
            key.len()
        ));
    }
    Ok((!key.is_empty()).then(|| key.to_vec()))
}
