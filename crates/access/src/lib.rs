//! Access control for all protocols: keys, sign-in, scopes, rate limits and the audit log.
//!
//! A protocol passes a [`Credential`] to [`Auth::authenticate`], and the resulting [`Caller`] to
//! every operation.
//!
//! **Invariant:** a caller yields a tenant only together with a check of its key, its scope and its
//! right to that tenant ([`Caller::tenant_for`]).
#![expect(
    clippy::missing_errors_doc,
    reason = "requests fail with a `Refusal`, whose variants are documented"
)]

mod audit;
mod auth;
mod caller;
mod denial;
mod digest;
mod grant;
mod key_request;
mod keyring;
mod keys;
pub mod lost_keys;
mod marker;
mod rate;
mod refusal;
mod rights;
mod settings;
mod sign_in;
mod token;

pub use auth::{Auth, Credential};
pub use caller::{AuditedCall, Caller};
pub use denial::Denial;
pub use digest::DigestKey;
pub use marker::Marker;
pub use rate::{Rate, Rates};
pub use refusal::{Refusal, Spent};
pub use rights::{AUDIT_TENANT, Access};
pub use settings::{AdminKey, AuthMode, AuthSettings};
pub use sign_in::{Callback, SignIn, SignInRule, SignInSettings};
pub use token::{Redacting, redact};

fn now_ms() -> i64 {
    watershed_actors::now_us() / 1000
}
