//! PromQL against a real Prometheus, and the programs that send queries.

#![allow(clippy::unwrap_used, reason = "tests")]

mod clients;
mod data;
mod oracle;
mod otlp;
mod programs;
mod queries;
mod random;
mod remote_write;
