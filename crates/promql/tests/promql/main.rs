//! Tests of the crate through its public interface.

mod common;
mod conformance;
mod deltas;
mod limits;
mod notation;
mod random;
mod syntax;
