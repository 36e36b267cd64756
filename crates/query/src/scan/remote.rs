//! Shards whose events are on other nodes.
//!
//! Analytics are aggregated where the events are: that node plans the same request, with the same
//! clock, over a slice of the shard, and returns the states of the lowest partial aggregate. The
//! request travels, not a plan, so nothing of DataFusion is a format between versions. If a node
//! refuses, or its states have another schema, its events are read in pages.
//!
//! SQL always reads pages: a statement may use the clock, joins and subqueries, so two nodes might
//! not plan it alike.
//!
//! ```text
//! requesting node                                         node with the events
//! Final ─ Union ┬ Partial ─ lake, shards that are here
//!               └ RemoteStates ── PeerPartial, again ──▶  the same plan over a slice of the shard, as far as its Partial
//!                              ◀── PeerStates ──────────  states, and where to go on
//! ```

mod push;
mod scan;
mod states;

pub(crate) use push::{lowest_partial, push};
pub(crate) use scan::RemoteScan;
