//! Long tests, which the gate leaves to the rotation.

mod engines;
mod lake_faults;
