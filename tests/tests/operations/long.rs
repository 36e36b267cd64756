//! Long tests, which the gate leaves to the rotation.

mod availability;
mod full;
mod large_log;
mod readiness;
mod retries;
mod volume;
