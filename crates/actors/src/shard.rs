//! Handles on all shards, wherever their replicas are.

mod append;
mod coverage;
mod erasure;
mod expiry;
mod handle;
mod mirror;
mod stale;
pub(crate) mod wire;

pub(crate) use erasure::ERASURE_LEASE;
pub use handle::ShardHandle;
pub use stale::StaleReplica;
