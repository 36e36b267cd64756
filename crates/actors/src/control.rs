//! The control group: the state of the cluster, and the operations and tasks that act on it.

pub(crate) mod clocks;
pub(crate) mod controller;
mod handle;
pub(crate) mod healing;
pub(crate) mod health;
pub(crate) mod jobs;
pub(crate) mod key_log;
pub(crate) mod members;
pub(crate) mod objects;
pub(crate) mod operator;
pub(crate) mod replica_manager;
pub(crate) mod shards;
pub(crate) mod status;
pub(crate) mod table_log;
pub(crate) mod trim;

pub(crate) use handle::ControlHandle;
