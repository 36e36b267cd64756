//! The threads of queries, and the state that the tasks of one query share.
//!
//! All work that a client's SQL causes runs on separate [`threads`], inside a [`Scope`] that
//! carries its cancellation flag and its memory limits. The work checks the flag between operators,
//! between optimizer rules and in functions.
//!
//! A query that needs more memory than it may use starts again, with spill files on [`disk`].

pub(crate) mod counted;
pub(crate) mod disk;
pub(crate) mod pool;
mod priority;
mod scope;
pub(crate) mod threads;
pub(crate) mod width;

pub use scope::Attempts;
pub(crate) use scope::{
    BATCH_BYTES_MAX, BATCH_ROWS_MAX, Overflow, Scope, TRIMMED_ATTEMPTS, applies, check_cancelled,
    is_on,
};
pub(crate) use threads::cores;
