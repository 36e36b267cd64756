//! Helpers of these tests.

pub(crate) mod otlp;
pub(crate) mod rows;
