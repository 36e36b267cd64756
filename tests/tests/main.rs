//! All tests of the whole system, in one executable. Those in a module `long` are not in the gate.

mod access;
mod alerts;
mod cli;
mod client;
mod clusters;
mod console;
mod ingest;
mod lake;
mod limits;
mod operations;
mod promql;
mod queries;
mod reading;
mod scripts;
mod senders;
mod sources;
mod storage;
mod tenants;
