//! The rules that compare a key with a request. No clock and no I/O.

use watershed_schema::TenantId;
use watershed_schema::proto::ApiKey;

use crate::denial::Denial;

/// The tenant of audit events.
pub const AUDIT_TENANT: &str = "_audit";
/// The `created_by` of a key that a sign-in has made.
pub(crate) const SIGN_IN: &str = "sign-in";
pub(crate) const ALL: &str = "*";
pub(crate) const INGEST: &str = "ingest";
pub(crate) const QUERY: &str = "query";
pub(crate) const EDIT: &str = "edit";
pub(crate) const ADMIN: &str = "admin";

/// The rights that an operation requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// None.
    Public,
    /// Public with `metrics_public`, otherwise `query` for all tenants.
    Metrics,
    /// A valid key.
    AnyKey,
    /// `ingest` for the tenant of the request.
    Ingest,
    /// `query` for the tenant of the request.
    Query,
    /// `query`; the service limits the caller to the names and tables of its tenants.
    Catalog,
    /// `edit` for the tenant of the request.
    Edit,
    /// `admin` for the tenant of the request.
    Admin,
    /// `admin`; the service limits the caller to the keys of its tenants.
    KeyAdmin,
    /// `admin` for all tenants.
    ClusterAdmin,
}

pub(crate) fn check_valid(key: &ApiKey, now_ms: i64) -> Result<(), Denial> {
    if key.revoked_at_ms != 0 {
        Err(Denial::Revoked)
    } else if (1..=now_ms).contains(&key.expires_at_ms) {
        Err(Denial::Expired)
    } else {
        Ok(())
    }
}

/// `tenant` may be `*`, which only a key for all tenants has.
pub(crate) fn has_tenant(key: &ApiKey, tenant: &str) -> bool {
    key.tenants.iter().any(|own| own == ALL || own == tenant)
}

fn check_scope(key: &ApiKey, scope: &'static str) -> Result<(), Denial> {
    let has = key.scopes.iter().any(|own| own == ADMIN || own == scope);
    has.then_some(()).ok_or(Denial::Scope(scope))
}

pub(crate) fn check_access(key: &ApiKey, access: Access) -> Result<(), Denial> {
    match access {
        Access::Public | Access::AnyKey => {}
        Access::Ingest => check_scope(key, INGEST)?,
        Access::Query | Access::Catalog | Access::Metrics => check_scope(key, QUERY)?,
        Access::Edit => check_scope(key, EDIT)?,
        Access::Admin | Access::KeyAdmin | Access::ClusterAdmin => check_scope(key, ADMIN)?,
    }
    if matches!(access, Access::Metrics | Access::ClusterAdmin) && !has_tenant(key, ALL) {
        return Err(Denial::AllTenants);
    }
    Ok(())
}

pub(crate) fn check_tenant(key: &ApiKey, tenant: &TenantId) -> Result<(), Denial> {
    if !has_tenant(key, tenant.as_str()) {
        return Err(Denial::Tenant(tenant.clone()));
    }
    if tenant.as_str() == AUDIT_TENANT {
        check_scope(key, ADMIN)?;
    }
    Ok(())
}

/// The tenant of a request that names none.
pub(crate) fn implied_tenant(key: &ApiKey) -> Result<TenantId, Denial> {
    let tenant = match key.tenants.as_slice() {
        [only] if only != ALL => TenantId::new(only).ok(),
        _ => Some(TenantId::default()).filter(|default| has_tenant(key, default.as_str())),
    };
    tenant.ok_or(Denial::NoTenant)
}

/// `origin` is empty when the request has no such header.
pub(crate) fn check_origin(key: &ApiKey, origin: &str) -> Result<(), Denial> {
    let is_host_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"-.".contains(&byte);
    let allows = |allowed: &String| match allowed.split_once('*') {
        None => allowed == origin,
        Some(("", "")) => true,
        Some((scheme, domain)) => origin
            .strip_prefix(scheme)
            .and_then(|rest| rest.strip_suffix(domain))
            .is_some_and(|labels| !labels.is_empty() && labels.bytes().all(is_host_byte)),
    };
    if key.origins.iter().any(allows) {
        Ok(())
    } else {
        Err(Denial::Origin(origin.chars().take(100).collect()))
    }
}

/// Returns an allowed origin in the form in which browsers send it.
pub(crate) fn normalize_origin(text: &str) -> Option<String> {
    if text == ALL {
        return Some(ALL.to_owned());
    }
    let wildcard = if text.contains("://*.") { "*." } else { "" };
    let url = url::Url::parse(&text.replacen("://*.", "://", 1)).ok()?;
    let host = url.host_str().filter(|host| !host.contains('*'))?;
    let port = url
        .port()
        .map(|port| format!(":{port}"))
        .unwrap_or_default();
    let scheme = url.scheme();
    let is_bare = url.as_str().trim_end_matches('/') == format!("{scheme}://{host}{port}");
    is_bare.then(|| format!("{scheme}://{wildcard}{host}{port}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origin_matches_scheme_host_and_port() {
        let origins = ["https://Shop.example:443/", "https://*.cdn.example"];
        let key = ApiKey {
            origins: origins.map(|text| normalize_origin(text).unwrap()).to_vec(),
            ..ApiKey::default()
        };
        for origin in ["https://shop.example", "https://a.b.cdn.example"] {
            assert_eq!(check_origin(&key, origin), Ok(()));
        }
        for origin in [
            "",
            "null",
            "http://shop.example",
            "https://shop.example:8443",
            "https://shop.example.other.example",
            "https://cdn.example",
            "https://mycdn.example",
            "https://other.example/.cdn.example",
        ] {
            assert!(check_origin(&key, origin).is_err(), "{origin}");
        }
        for text in [
            "shop.example",
            "https://a/b",
            "https://u@a",
            "https://*",
            "https://a*.b",
            "",
        ] {
            assert_eq!(normalize_origin(text), None, "{text}");
        }
    }
}
