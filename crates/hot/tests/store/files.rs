//! Files that are damaged, foreign, full or mostly empty.

use std::time::{Duration, Instant};

use super::*;

#[test]
fn a_flipped_bit_is_noticed() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path());
    write(&store, vec![simple(1)]).unwrap();
    drop(store);
    let path = folder.path().join("shard.db");
    let connection = rusqlite::Connection::open(&path).unwrap();
    let mut payload: Vec<u8> = connection
        .query_row("SELECT payload FROM log", [], |row| row.get(0))
        .unwrap();
    let last = payload.len() - 1;
    payload[last] ^= 1;
    connection
        .execute("UPDATE log SET payload = ?1", [payload])
        .unwrap();
    drop(connection);
    let store = open(folder.path());
    let damage = HotError::Damaged(watershed_hot::Damage {
        file: path,
        reason: "the checksum of entry 1 is wrong".to_owned(),
    });
    assert_eq!(store.records(Lsn(1), Lsn(2), 1), Err(damage.clone()));
    assert_eq!(store.scan(&ScanRequest::from(Seq(1))), Err(damage));
}

#[test]
fn small_append_writes_two_pages_also_in_a_released_file() {
    let folder = tempfile::tempdir().unwrap();
    drop(open(folder.path()));
    rusqlite::Connection::open(folder.path().join("shard.db"))
        .unwrap()
        .execute_batch("CREATE INDEX heads_first_seq ON heads (first_seq)")
        .unwrap();
    let store = open(folder.path());
    (1..=10).for_each(|lsn| write(&store, vec![simple(lsn)]).unwrap());
    let before = store.bytes();
    (11..=110).for_each(|lsn| write(&store, vec![simple(lsn)]).unwrap());
    let each = (store.bytes() - before) / 100;
    assert!((8 << 10..10 << 10).contains(&each), "{each}");
}

#[test]
fn a_foreign_file_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("shard.db");
    let refusal = |statements| {
        let connection = rusqlite::Connection::open(&path).unwrap();
        connection.execute_batch(statements).unwrap();
        Store::open(&path, Options::default()).err().unwrap()
    };
    assert!(matches!(
        refusal("CREATE TABLE mine (x)"),
        HotError::Damaged(_)
    ));
    let later = refusal("PRAGMA application_id = 0x57534844; PRAGMA user_version = 4");
    assert!(matches!(later, HotError::Foreign(_)));
    assert!(matches!(
        refusal("PRAGMA user_version = 3"),
        HotError::Damaged(_)
    ));
    std::fs::write(&path, [b'x'; 4096]).unwrap();
    assert!(matches!(
        Store::open(&path, Options::default()),
        Err(HotError::Damaged(_))
    ));
}

#[test]
fn a_full_disk_loses_nothing_and_recovers() {
    let folder = tempfile::tempdir().unwrap();
    let mount = |arguments: &[&str]| {
        Command::new(arguments[0])
            .args(&arguments[1..])
            .arg(folder.path())
            .status()
            .is_ok_and(|s| s.success())
    };
    let is_mounted = mount(&["mount", "-t", "tmpfs", "-o", "size=2m", "tmpfs"]);
    assert!(is_mounted, "this test needs root, to mount a tmpfs");
    let store = open(folder.path());
    let ballast = folder.path().join("ballast");
    std::fs::write(&ballast, vec![1u8; 1 << 20]).unwrap();
    let big = |lsn| append(lsn, &[batch("t", EventType::Log, 1, &"x".repeat(200), 500)]);
    let mut lsn = 1;
    while write(&store, vec![big(lsn)]).is_ok() {
        lsn += 1;
        assert!(lsn < 100_000, "the disk never filled up");
    }
    assert_eq!(write(&store, vec![big(lsn)]), Err(HotError::DiskFull));
    assert_eq!(
        store.records(Lsn(1), Lsn(lsn), usize::MAX).unwrap().len() as u64,
        lsn - 1
    );
    std::fs::remove_file(&ballast).unwrap();
    write(&store, vec![big(lsn)]).unwrap();
    assert_eq!(store.last().unwrap().unwrap().0, Lsn(lsn));
    drop(store);
    assert!(mount(&["umount"]));
}

fn filler(lsn: u64) -> LogRecord {
    LogRecord {
        lsn: Lsn(lsn),
        term: Term(1),
        kind: EntryKind::Blank,
        payload: lsn.to_le_bytes().repeat(12_500).into(),
    }
}

#[test]
fn purge_shrinks_new_files_and_those_of_earlier_releases() {
    for is_old in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        write(&open(folder.path()), (1..=100).map(filler).collect()).unwrap();
        if is_old {
            let file = rusqlite::Connection::open(folder.path().join("shard.db")).unwrap();
            file.execute_batch("PRAGMA auto_vacuum = NONE; VACUUM")
                .unwrap();
        }
        let store = open(folder.path());
        assert!(store.bytes() > 10_000_000);
        store.purge_upto_inclusive(Lsn(90)).unwrap();
        let deadline = Instant::now() + Duration::from_secs(30);
        while store.bytes() > 1_500_000 {
            assert!(Instant::now() < deadline, "{} bytes", store.bytes());
            std::thread::sleep(Duration::from_millis(10));
        }
        write(&store, vec![filler(101)]).unwrap();
        let records = store.records(Lsn(0), Lsn(200), usize::MAX).unwrap();
        assert!(records.into_iter().eq((91..=101).map(filler)));
    }
}

#[test]
fn inspect_reads_a_write_ahead_log_without_its_index() {
    let (folder, copy) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let store = open(folder.path());
    write(&store, vec![simple(1)]).unwrap();
    for name in ["shard.db", "shard.db-wal"] {
        std::fs::copy(folder.path().join(name), copy.path().join(name)).unwrap();
    }
    let summary = watershed_hot::inspect(&copy.path().join("shard.db"));
    assert_eq!(summary.unwrap().unwrap().next_seq, Seq(3));
    assert_eq!(copy.path().read_dir().unwrap().count(), 2);
}

/// Purges a marked entry before `later_bytes` of other entries, and waits until no file contains it.
fn assert_scrubbed(later_bytes: usize) {
    const MARKER: &str = "zQ7xK2vW9pL4mJ8r";
    let folder = tempfile::tempdir().unwrap();
    let has_marker = || {
        let mut grep = Command::new("grep");
        let found = grep.args(["-rqF", MARKER]).arg(folder.path()).status();
        found.unwrap().success()
    };
    let record = |lsn, payload: String| LogRecord {
        lsn: Lsn(lsn),
        term: Term(1),
        kind: EntryKind::Staged,
        payload: payload.into(),
    };
    let store = open(folder.path());
    let marked = [MARKER.repeat(10_000), MARKER.to_owned()];
    write(
        &store,
        (1..)
            .zip(marked)
            .map(|(lsn, text)| record(lsn, text))
            .collect(),
    )
    .unwrap();
    store.scrub(Lsn(2));
    let later = record(3, "-".repeat(later_bytes));
    write(&store, vec![later.clone()]).unwrap();
    assert!(has_marker());
    store.purge_upto_inclusive(Lsn(2)).unwrap();
    let deadline = Instant::now() + Duration::from_secs(60);
    while has_marker() {
        assert!(Instant::now() < deadline, "the marker stays");
        std::thread::sleep(Duration::from_millis(50));
    }
    assert!(store.records(Lsn(0), Lsn(9), usize::MAX).unwrap() == [later]);
}

#[test]
fn scrub_leaves_nothing_of_purged_entries() {
    assert_scrubbed(1 << 20);
}

#[test]
fn scrub_works_on_a_file_that_is_too_large_to_rebuild() {
    assert_scrubbed(65 << 20);
}

#[test]
fn outlines_match_the_appends_and_end_at_any_other_entry() {
    let folder = tempfile::tempdir().unwrap();
    let mut records = vec![simple(1), simple(2), filler(3), simple(4), simple(5)];
    let mut sized = LogAppend::decode(records[1].payload.clone()).unwrap();
    let batch = &mut sized.batches[0];
    batch.header.as_mut().unwrap().sealed_bytes = batch.body.len().try_into().unwrap();
    (records[1].payload, records[4].term) = (sized.encode_to_vec().into(), Term(2));
    let store = open(folder.path());
    write(&store, records.clone()).unwrap();
    let outlines = |from, end| {
        let found = store.outlines(Lsn(from), Seq(end)).unwrap();
        Vec::from_iter(found.iter().map(|one| (one.first_seq.0, one.bytes)))
    };
    let bytes = |at: usize| records[at].payload.len() as u64;
    assert_eq!(outlines(1, 99), [(1, bytes(0)), (3, bytes(1))]);
    assert_eq!(outlines(3, 99), []);
    assert_eq!(outlines(4, 8), [(5, bytes(3))]);
    let runs = [1, 3, 4, 6].map(|from| store.run_of_appends(Lsn(from), Lsn(9)).unwrap());
    assert_eq!(runs, [Some((Lsn(3), Term(1))), None, None, None]);
}

#[test]
fn append_waits_for_one_step_of_a_long_purge() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path());
    write(&store, (1..=400).map(filler).collect()).unwrap();
    let (sender, receiver) = mpsc::channel();
    let (first, second, purged) = (store.clone(), store.clone(), sender.clone());
    // A callback runs on the writer's thread, so each of these is queued before its next step.
    let report = Box::new(move |_| {
        let oldest = second.records(Lsn(0), Lsn(999), 0).unwrap()[0].lsn;
        sender.send(Ok(Some(oldest))).unwrap();
    });
    let begin = move |_| {
        first.purge(
            Lsn(400),
            Box::new(move |done| purged.send(done.map(|()| None)).unwrap()),
        );
        let next = first.clone();
        first.append(
            vec![simple(402)],
            Box::new(move |_| next.append(vec![simple(403)], report)),
        );
    };
    store.append(vec![simple(401)], Box::new(begin));
    assert_eq!(Vec::from_iter(receiver), [Ok(Some(Lsn(85))), Ok(None)]);
    let left = store.records(Lsn(0), Lsn(999), usize::MAX).unwrap();
    assert_eq!(left, [401, 402, 403].map(simple));
}
