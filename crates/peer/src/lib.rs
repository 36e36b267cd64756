//! The transport between the nodes of a cluster: sessions, and calls with deadlines.
//!
//! Must not know Raft, shards, SQL or gRPC: a call is a kind, a group and bytes.
//!
//! ```text
//! dial / accept ─▶ TLS ─▶ Hello, proof ─▶ peer actor: which connection ─▶ actor library's session ─▶ heartbeats, calls
//!     our sockets           hello.rs          election.rs                     link.rs                  session.rs
//! ```
//!
//! The actor library logs payloads at `debug`: keep `ractor_cluster` at `info`.
//!
//! Invariants: two nodes use at most one session; an error says whether anything was sent; bytes in
//! flight hold permits until they are answered or the session ends, even if the caller has left.

mod chunks;
mod config;
mod credentials;
mod directory;
mod election;
mod error;
mod fabric;
mod gateway;
mod handshake;
mod hello;
mod home;
mod library;
pub mod limits;
mod link;
mod listener;
mod peer;
mod proof;
mod service;
mod session;
mod socket;
mod tls;
mod tunnel;
mod wire;

pub use chunks::Chunked;
pub use config::{Config, Security};
pub use error::{
    CallError, CertificateError, DialError, HandshakeRefusal, RefusalCode, StartError,
};
pub use fabric::Fabric;
pub use hello::{BootId, PROTOCOL_VERSION};
pub use peer::{PeerState, SessionState};
pub use service::{Refused, Request, Service};
pub use socket::Duplex;
pub use tls::certificate_expiry;
pub use tunnel::Tunnel;
