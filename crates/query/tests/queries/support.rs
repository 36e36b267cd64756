//! Helpers of these tests.

pub(crate) mod cold;
pub(crate) mod counting;
pub(crate) mod nothing;
