//! Long tests, which the gate leaves to the rotation.

mod key_limit;
