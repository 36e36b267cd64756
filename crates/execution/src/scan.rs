//! Reads the events of one tenant: from this node's hot tier, from other nodes, and from the lake.

mod decoded;
pub mod events;
pub mod hot;
pub mod lake;
pub mod predicates;
pub mod subset;
pub mod time_travel;
