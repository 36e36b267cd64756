//! The memory budget of a node: one limit for all memory that clients can make it use.
//!
//! Code reserves bytes before it allocates them and keeps the [`Reservation`] next to the data.
//! Each [`Purpose`] may use only a share of the budget, so queries and streams together always
//! leave a quarter to ingest and its connections. Large reservations leave some memory to small
//! ones, so that a few big uploads or replays do not delay ordinary requests and live streams.

mod budget;
mod cpu;
mod exhausted;
mod meter;
mod purpose;
pub mod request;
mod system;

pub use budget::{BRIEF_WAIT, MemoryBudget, Reservation, STALLED_AFTER};
pub use exhausted::Exhausted;
pub use meter::{count_allocation, unreserved_bytes};
pub use purpose::Purpose;
pub use system::process_limit_bytes;
