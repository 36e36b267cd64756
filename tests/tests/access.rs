//! Access control and TLS, against the real binary.

mod audit;
mod channel_binding;
mod clients;
mod cluster;
mod common;
mod grants;
mod iceberg;
mod keys;
mod matrix;
mod modes;
mod scopes;
mod secrets;
mod streams;
mod tls;
