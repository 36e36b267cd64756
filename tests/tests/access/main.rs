//! Access control and TLS, against the real binary.

mod audit;
mod clients;
mod cluster;
mod common;
mod keys;
mod matrix;
mod modes;
mod streams;
mod tls;
