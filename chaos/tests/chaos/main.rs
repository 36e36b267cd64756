//! The checker, and runs of the fault tests.

mod checker;
mod misuse;
mod smoke;
