//! The checks of a request for a key that do not depend on its caller.

use watershed_schema::TenantId;
use watershed_schema::proto::{ApiKey, CreateKeyRequest};

use crate::refusal::Refusal;
use crate::rights::{self, ADMIN, ALL, AUDIT_TENANT, EDIT, INGEST, QUERY};
use crate::token;

pub(crate) const NAME_BYTES_MAX: usize = 128;
/// Of the scopes, the tenants or the origins of one key, with one byte between entries.
const LIST_BYTES_MAX: usize = 4_096;
const DURATION_MS_MAX: i64 = 100 * 366 * 24 * 3_600_000;

pub(crate) fn invalid(reason: impl AsRef<str>) -> Refusal {
    Refusal::Invalid(token::redact(reason.as_ref()).into_owned())
}

pub(crate) fn duration(field: &str, ms: u64) -> Result<i64, Refusal> {
    let valid = i64::try_from(ms).ok().filter(|ms| *ms <= DURATION_MS_MAX);
    valid.ok_or_else(|| invalid(format!("{field}: {ms} is more than 100 years")))
}

/// Normalizes every entry, removes duplicates, and refuses a key that was pasted by mistake.
fn list(
    field: &str,
    entries: &[String],
    expected: &str,
    normalize: impl Fn(&str) -> Option<String>,
) -> Result<Vec<String>, Refusal> {
    let bytes: usize = entries.iter().map(|entry| entry.len() + 1).sum();
    if bytes > LIST_BYTES_MAX {
        return Err(invalid(format!(
            "{field}: has {bytes} bytes, limit {LIST_BYTES_MAX}"
        )));
    }
    let mut normalized = Vec::new();
    for entry in entries {
        let entry = normalize(entry)
            .filter(|entry| token::redact(entry) == *entry)
            .ok_or_else(|| invalid(format!("{field}: {entry:?} is not {expected}")))?;
        if !normalized.contains(&entry) {
            normalized.push(entry);
        }
    }
    Ok(normalized)
}

pub(crate) fn check_name(name: &str) -> Result<(), Refusal> {
    let is_printable = |char: char| char.is_ascii_graphic() || char.escape_debug().len() == 1;
    if name.len() > NAME_BYTES_MAX {
        Err(invalid(format!(
            "name: has {} bytes, limit {NAME_BYTES_MAX}",
            name.len()
        )))
    } else if !name.chars().all(is_printable) || token::redact(name) != name {
        Err(invalid(format!(
            "name: {name:?} contains an unprintable character or a key"
        )))
    } else {
        Ok(())
    }
}

pub(crate) fn validate(request: CreateKeyRequest, now_ms: i64) -> Result<ApiKey, Refusal> {
    check_name(&request.name)?;
    let scopes = list(
        "scopes",
        &request.scopes,
        "ingest, query, edit or admin",
        |scope| {
            [INGEST, QUERY, EDIT, ADMIN]
                .contains(&scope)
                .then(|| scope.to_owned())
        },
    )?;
    let tenants = list(
        "tenants",
        &request.tenants,
        "a tenant name or *",
        |tenant| (tenant == ALL || TenantId::new(tenant).is_ok()).then(|| tenant.to_owned()),
    )?;
    let origins = list(
        "origins",
        &request.origins,
        "an origin such as https://shop.example",
        rights::normalize_origin,
    )?;
    let has = |list: &[String], entry: &str| list.iter().any(|own| own == entry);
    if scopes.is_empty() || tenants.is_empty() {
        return Err(invalid("scopes, tenants: each needs at least one entry"));
    }
    if tenants.len() > 1 && has(&tenants, ALL) {
        return Err(invalid("tenants: * cannot be combined with names"));
    }
    if has(&tenants, AUDIT_TENANT) && !has(&scopes, ADMIN) {
        return Err(invalid("tenants: _audit needs the scope admin"));
    }
    if !origins.is_empty() && (scopes != [INGEST] || tenants.len() > 1 || tenants == [ALL]) {
        return Err(invalid(
            "origins: a public key has one tenant and only the scope ingest",
        ));
    }
    Ok(ApiKey {
        name: request.name,
        scopes,
        tenants,
        origins,
        events_per_second: request.events_per_second,
        bytes_per_second: request.bytes_per_second,
        created_at_ms: now_ms,
        expires_at_ms: match duration("expires_in_ms", request.expires_in_ms)? {
            0 => 0,
            lifetime_ms => now_ms + lifetime_ms,
        },
        ..ApiKey::default()
    })
}
