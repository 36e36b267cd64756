//! The Rust client against a real node.

mod long;
mod persons;
mod reading;
mod sender;
mod telemetry;
mod typescript;

use watershed_tests::server::Server;

fn node(flags: &[&str]) -> (Server, tempfile::TempDir) {
    let dir = tempfile::tempdir().expect("a folder");
    (Server::start(dir.path(), flags), dir)
}
