//! Work and memory grow with the input plus the output, never with a product of two parts of a request.
//!
//! Each pair of lists, maps and texts of each example is enlarged at once. The measure is the steps of
//! `watershed-work`, which include allocated bytes, so it is the same on every machine.

mod allocator;
mod bundles;
#[path = "../../crates/sources/tests/sources/examples.rs"]
mod examples;
mod functions;
mod growth;
mod parts;
mod sources;
