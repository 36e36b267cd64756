//! PostgreSQL's values in Arrow arrays: their types, texts, casts, operators and functions.
//!
//! **Invariant:** a function returns the value of PostgreSQL 15 with the locale `C.UTF-8`, or an error.
//! `docs/internals/decisions/postgres-expressions.md` gives the reasons. The crate plans nothing.
//! It counts its work with `watershed_work::spend`, so that its caller can limit and cancel a call.

pub mod array_literal;
mod casts;
mod error;
mod functions;
mod json;
mod numeric;
mod overloads;
pub mod print;
mod regexes;
mod row;
mod time;
mod time_zone;
mod types;
pub mod zone;

pub use error::Error;
pub use numeric::Numeric;
pub use overloads::Function;
pub use regexes::{QUICK_POSITIONS_MAX, ROW_STEPS_MAX, positions};
pub use time_zone::TimeZone;
pub use types::{Type, element_oid, type_oid};
