//! Long tests, which the gate leaves to the rotation.

mod faults;
mod kinds;
