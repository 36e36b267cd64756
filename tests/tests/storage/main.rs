//! Data folders that move, lakes and files that disappear, full disks, backup and restore.

mod backup;
mod common;
mod disk;
mod lost;
mod moved;
#[path = "../../../crates/lake/tests/support/servers.rs"]
mod servers;
