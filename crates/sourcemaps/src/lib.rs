//! Source maps: their index, Sentry's bundles of them, and stack traces in the original code
//! (`docs/reference/source-maps.md`). No I/O.
//!
//! **Invariant:** a map comes only from an upload. No address in an event or a map is ever fetched.

mod bundle;
mod expression;
mod functions;
mod index;
mod map;
mod matching;
mod paths;
mod rows;
mod stack;
#[cfg(test)]
mod tests;

pub use bundle::Bundle;
pub use index::{Entry, FOLDER, Index, KIND, MAPS_MAX, NAME, Pointer};
pub use map::{InvalidMap, MAP_BYTES_MAX, Map};
pub use paths::{decoded, without_query};
pub use rows::{Failure, RAW_STACK, failures, with_stacks};
pub use stack::{Excerpt, Resolved, Script, resolve};
