//! The lake with catalogs and object stores that are slow, rate-limited or have their own dialect,
//! and with tables of earlier releases.

mod commits;
#[path = "../../../crates/lake/tests/support/proxy.rs"]
mod proxy;
mod repair;
mod rest;
mod search;
#[path = "../../../crates/lake/tests/support/servers.rs"]
mod servers;
#[path = "../lake/world.rs"]
mod world;
