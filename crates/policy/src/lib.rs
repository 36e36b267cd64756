//! The policy of a tenant: retention, rules for arriving events, and limits (`docs/policies.md`).
//! The crate runs no query and does no I/O.

mod bounds;
mod document;
mod edit;
mod rule;
mod sampling;
#[cfg(test)]
mod tests;

pub use bounds::{Bounds, Layers, Settings, Stored};
pub use document::{Kept, Limit, Limits, Policy, Retention};
pub use edit::Fates;
pub use rule::{Action, Rule};

/// The kind of the stored objects.
pub const KIND: &str = "policy";
/// The name of a tenant's object.
pub const NAME: &str = "policy";
/// The tenant and the name of the object with the defaults. No client can change that tenant's objects.
pub const DEFAULTS: (&str, &str) = ("_audit", "defaults");
/// The name of the defaults where a tenant is expected.
pub const ALL_TENANTS: &str = "*";
