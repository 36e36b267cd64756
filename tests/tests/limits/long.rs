//! Long tests, which the gate leaves to the rotation.

mod enlarged;
mod products;
