//! Long tests, which the gate leaves to the rotation.

mod availability;
mod full;
mod readiness;
mod retries;
