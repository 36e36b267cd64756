//! The policy of a tenant: retention, rules for arriving events, and limits (`docs/reference/policies.md`).
//! The crate runs no query and does no I/O.

mod bounds;
mod change;
mod document;
mod edit;
mod rule;
mod sampling;
mod stored;
#[cfg(test)]
mod tests;
mod wait;

pub use bounds::{Layers, Settings};
pub use change::takes_more;
pub use document::{Bounds, Kept, Limit, Limits, Policy, Retention};
pub use edit::Fates;
pub use rule::{Action, Rule};
pub use stored::{Author, Stored};

/// The rules of a tenant's two documents. With those of the defaults, one bit for each fits into 128.
pub const TENANT_RULES_MAX: usize = 75;
const _: () = assert!(TENANT_RULES_MAX + document::RULES_MAX <= u128::BITS as usize);

/// The kind of the stored objects.
pub const KIND: &str = "policy";
/// The name of a tenant's object.
pub const NAME: &str = "policy";
/// The tenant and the name of the object with the defaults. No client can change that tenant's objects.
pub const DEFAULTS: (&str, &str) = ("_audit", "defaults");
/// The name of the defaults where a tenant is expected.
pub const ALL_TENANTS: &str = "*";
