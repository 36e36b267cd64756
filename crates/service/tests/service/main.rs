//! The tests of the crate. Unit tests would compile all of it a second time.
#![cfg(test)]

mod dead_letters;
mod operations;
