//! The shard actor, in `replica`, and the way to a shard from any node, in `handle`.

pub(crate) mod damage;
mod handle;
pub(crate) mod local;
pub(crate) mod opening;
mod pace;
pub(crate) mod peers;
pub(crate) mod raft_store;
pub mod recovery;
pub(crate) mod replica;
pub(crate) mod route;
pub mod salvage;
pub mod seed;

pub(crate) use handle::{ERASURE_LEASE, wire};
pub use handle::{ShardHandle, StaleReplica};
