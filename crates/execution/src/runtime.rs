//! The threads of queries, and the state that the tasks of one query share.
//!
//! All work that a client's SQL causes runs on separate [`threads`], inside a [`Scope`] that
//! carries its cancellation flag and its memory limits. The work checks the flag between operators,
//! between optimizer rules and in functions.
//!
//! A query that needs more memory than it may use starts again, with spill files on [`disk`].

pub(crate) mod counted;
pub mod disk;
pub mod pool;
mod priority;
mod scope;
pub mod threads;
pub mod width;

pub use scope::{
    Attempts, BATCH_ROWS_MAX, Overflow, Placement, Scope, applies, check_cancelled, is_on,
};
pub(crate) use scope::{BATCH_BYTES_MAX, TRIMMED_ATTEMPTS};
pub use threads::cores;
