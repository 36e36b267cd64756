//! Reads the events of one tenant: from this node's hot tier, from other nodes, and from the lake.

pub(crate) mod events;
pub(crate) mod hot;
pub(crate) mod lake;
pub(crate) mod predicates;
pub(crate) mod time_travel;
