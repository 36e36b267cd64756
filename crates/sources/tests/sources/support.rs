//! Helpers of these tests.

pub(crate) mod otlp;
pub(crate) mod remote_write;
pub(crate) mod rows;
