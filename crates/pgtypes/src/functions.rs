//! The operators and functions, by subject. A name that starts with `_` is a part of what the planner builds.
//!
//! A name that is listed has all of PostgreSQL's signatures for numbers, texts, dates and timestamps.

mod fields;
mod json;
mod numbers;
mod texts;
mod times;

use crate::row::Body;

/// The names of a function, its signatures, and its body unless the engine's function is right.
pub(crate) type Entry = (&'static str, &'static str, Option<Body>);

pub(crate) const ALL: [&[Entry]; 4] = [numbers::ALL, texts::ALL, times::ALL, json::ALL];
