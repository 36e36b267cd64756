//! A driver in the manner of Jepsen: real nodes in network namespaces, a nemesis, and a set checker.
//!
//! It must not know how Watershed works inside: it talks to it as its users do, and breaks what is around it.
//!
//! Invariants: the faults are a pure function of the seed; the checker is pure and trusts no reader.

mod alarms;
mod bucket;
pub mod checker;
pub mod cluster;
pub mod damage;
pub mod day;
pub mod fault;
pub mod history;
pub mod iceberg;
pub mod isolation;
pub mod misuse;
pub mod nemesis;
pub mod network;
pub mod prove;
pub mod random;
pub mod report;
pub mod run;
pub mod schedule;
pub mod settle;
pub mod shell;
pub mod silence;
mod span_id;
pub mod sql;
pub mod workload;
