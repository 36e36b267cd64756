//! The reasons to refuse access.

use watershed_schema::TenantId;

use crate::token::redact;

/// A caller lacks a valid key or a right.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denial {
    #[error(
        "an API key is required: send `Authorization: Bearer KEY`, or set WATERSHED_KEY for the command line"
    )]
    MissingKey,
    #[error("the API key is not valid")]
    InvalidKey,
    #[error("the API key has expired")]
    Expired,
    #[error("the API key was revoked")]
    Revoked,
    #[error("the API key does not have the scope `{0}`")]
    Scope(&'static str),
    #[error("the API key is not valid for tenant `{0}`")]
    Tenant(TenantId),
    #[error("the API key has several tenants; select one with the header x-scope-orgid")]
    NoTenant,
    #[error("this request needs an API key for all tenants (`*`)")]
    AllTenants,
    #[error("tenant `_audit` is read-only")]
    AuditReadOnly,
    #[error("the public key does not allow the origin {0:?}")]
    Origin(String),
    #[error("a public key works only for the HTTP endpoints that web pages send to")]
    PublicKey,
    #[error(
        "the key of a DSN must have only the scope `ingest`, because Sentry's SDKs pass it on to other services"
    )]
    NotOnlyIngest,
}

impl Denial {
    /// The label in metrics and audit events.
    #[must_use]
    pub fn reason(&self) -> &'static str {
        match self {
            Self::MissingKey => "missing_key",
            Self::InvalidKey => "invalid_key",
            Self::Expired => "expired_key",
            Self::Revoked => "revoked_key",
            Self::Scope(_) | Self::PublicKey | Self::NotOnlyIngest => "scope",
            Self::Tenant(_) | Self::NoTenant | Self::AllTenants | Self::AuditReadOnly => "tenant",
            Self::Origin(_) => "origin",
        }
    }

    /// Whether the caller has no valid key, rather than one without the right.
    #[must_use]
    pub fn is_unauthenticated(&self) -> bool {
        matches!(
            self,
            Self::MissingKey | Self::InvalidKey | Self::Expired | Self::Revoked
        )
    }

    /// The reason, without any key that the request had in its tenant or origin.
    #[must_use]
    pub fn message(&self) -> String {
        redact(&self.to_string()).into_owned()
    }
}
