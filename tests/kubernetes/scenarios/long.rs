//! Long tests, which the gate leaves to the rotation.

mod faults;
mod growth;
mod manual;
mod restart;
mod upgrade;
