//! Nodes that share a catalog file start while others write to it.

use std::io::Read as _;
use std::process::{Command, Stdio};

/// Commits until its input is closed. Within one process, connections share their index of the WAL.
const WRITER: &str = "import select, sqlite3, sys
db = sqlite3.connect(sys.argv[1], isolation_level=None)
db.executescript('PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF; CREATE TABLE iceberg_namespace_properties (a)')
print(flush=True)
while not select.select([sys.stdin], [], [], 0)[0]:
    db.execute('INSERT INTO iceberg_namespace_properties VALUES (1)')";

#[test]
fn catalog_is_read_while_another_process_commits() {
    let dir = tempfile::tempdir().unwrap();
    let (path, mut python) = (dir.path().join("catalog.db"), Command::new("python3"));
    python.args(["-c", WRITER]).arg(&path).stdin(Stdio::piped());
    let mut writer = python.stdout(Stdio::piped()).spawn().unwrap();
    writer.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
    let failure = (0..2_000).find_map(|_| watershed_catalog::inspect(&path, "a", "b").err());
    assert!(writer.wait().unwrap().success());
    assert!(failure.is_none(), "{failure:?}");
}

#[test]
fn catalog_is_read_after_a_kill_before_the_first_frame_of_its_log() {
    let dir = tempfile::tempdir().unwrap();
    let db = rusqlite::Connection::open(dir.path().join("open.db")).unwrap();
    let commit = "PRAGMA journal_mode = WAL; CREATE TABLE iceberg_namespace_properties (a)";
    db.execute_batch(commit).unwrap();
    for (suffix, bytes) in [("", usize::MAX), ("-shm", usize::MAX), ("-wal", 32)] {
        let mut content = std::fs::read(dir.path().join(format!("open.db{suffix}"))).unwrap();
        content.truncate(bytes);
        std::fs::write(dir.path().join(format!("killed.db{suffix}")), content).unwrap();
    }
    let tables = watershed_catalog::inspect(&dir.path().join("killed.db"), "a", "b");
    assert!(tables.unwrap().is_empty());
}
