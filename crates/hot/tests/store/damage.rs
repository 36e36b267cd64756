//! Damage differs from crashes, and what is readable beside it is found.

use std::collections::BTreeMap;
use std::fs;

use proptest::sample::Index;
use watershed_hot::{Replacement, Salvage};

use super::*;

const FRAME_BYTES: usize = 24 + 4096;
const SECTOR_BYTES: usize = 512;

/// The files of a folder by name, as a kill leaves them.
type Image = BTreeMap<String, Vec<u8>>;

fn image(folder: &Path) -> Image {
    let names = ["shard.db", "shard.db-wal", "shard.end"].into_iter();
    let read = |name: &str| Some((name.to_owned(), fs::read(folder.join(name)).ok()?));
    names.filter_map(read).collect()
}

fn unpack(image: &Image) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    for (name, bytes) in image {
        fs::write(folder.path().join(name), bytes).unwrap();
    }
    folder
}

/// Bytes that do not compress.
fn noise(mut state: u64, count: usize) -> impl Iterator<Item = u8> {
    (0..count).map(move |_| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        state.to_be_bytes()[0]
    })
}

/// An append of two events with about so many bytes.
fn sized(lsn: u64, bytes: usize) -> LogRecord {
    let name: String = (noise(lsn, bytes).map(|byte| char::from(b'0' + byte % 64))).collect();
    append(lsn, &[named("t", &name, EventType::Log, 1, "a", 2)])
}

fn checkpoint(folder: &Path) {
    let connection = rusqlite::Connection::open(folder.join("shard.db")).unwrap();
    let done = connection.pragma(None, "wal_checkpoint", "PASSIVE", |_| Ok(()));
    done.unwrap();
}

/// The entry `lsn` of [`killed`]. Each has a page or more.
fn entry(lsn: u64) -> LogRecord {
    sized(lsn, [3_000, 9_000][usize::from(lsn.is_multiple_of(3))])
}

/// Thirty commits. The last ten are in a reused write-ahead log, before frames of its first use.
fn killed() -> Image {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path());
    store.defer_heads();
    for lsn in 1..=30 {
        write(&store, vec![entry(lsn)]).unwrap();
        if lsn == 20 {
            checkpoint(folder.path());
        }
    }
    image(folder.path())
}

/// The end of the frames that have the header's salt.
fn used_bytes(wal: &[u8]) -> usize {
    let frames = wal[32..].chunks(FRAME_BYTES);
    32 + FRAME_BYTES
        * frames
            .take_while(|frame| frame[8..16] == wal[16..24])
            .count()
}

/// The damage that opening reports, after which the files must be as they were.
fn refusal(files: &Image) -> Option<String> {
    let folder = unpack(files);
    let path = folder.path().join("shard.db");
    let verified = watershed_hot::verify(&path);
    let Err(error) = Store::open(&path, Options::default()) else {
        assert_eq!(verified, Ok(Some(Lsn(1))));
        return None;
    };
    assert!(matches!(error, HotError::Damaged(_)), "{error}");
    assert_eq!(verified.unwrap_err(), error);
    let after = image(folder.path());
    assert!(files.iter().all(|(name, bytes)| after[name] == *bytes));
    Some(error.to_string())
}

/// The numbers of the entries that are found. Each must be as it was written, at its position.
fn salvaged(files: &Image) -> Vec<u64> {
    let (folder, mut found) = (unpack(files), Vec::new());
    let salvage = Salvage::open(&folder.path().join("shard.db"), None).unwrap();
    let check = |first, record: LogRecord| {
        assert!(record == entry(record.lsn.0));
        assert_eq!(first, Seq(2 * record.lsn.0 - 1));
        found.push(record.lsn.0);
        Ok(())
    };
    salvage.entries(Lsn(1), Seq::FIRST, check).unwrap();
    found
}

#[test]
fn bad_frame_before_a_later_commit_is_damage_without_the_noted_end() {
    let mut whole = killed();
    whole.remove("shard.end");
    let (wal, used) = (&whole["shard.db-wal"], used_bytes(&whole["shard.db-wal"]));
    assert!(used + FRAME_BYTES < wal.len(), "old frames follow");
    let frames = (32..used).step_by(FRAME_BYTES);
    let commits = Vec::from_iter(frames.clone().filter(|at| wal[at + 4..at + 8] != [0; 4]));
    assert_eq!(commits.len(), 10);
    let flipped = |at: usize| {
        let mut files = whole.clone();
        files.get_mut("shard.db-wal").unwrap()[at] ^= 1;
        refusal(&files)
    };
    for at in (0..32).step_by(3) {
        assert!(flipped(at).unwrap().contains("-wal is damaged: its header"));
    }
    for (number, frame) in (1..).zip(frames.take_while(|at| *at < commits[8])) {
        // The page number, the commit mark, the salt, the checksum, the content.
        let at = frame + [3, 7, 9, 17, 2_000][number % 5];
        let expected = format!("shard.db-wal is damaged: frame {number} is wrong");
        assert!(flipped(at).unwrap().contains(&expected), "{at}");
    }
    assert_eq!(flipped(commits[9] + 100), None, "as a torn write");
    assert_eq!(flipped(used + 100), None, "an old frame");
}

#[test]
fn noted_end_shows_a_log_that_was_cut_or_deleted() {
    let whole = killed();
    let used = used_bytes(&whole["shard.db-wal"]);
    let changed = |name: &str, change: &dyn Fn(&mut Vec<u8>)| {
        let mut files = whole.clone();
        change(files.get_mut(name).unwrap());
        refusal(&files).unwrap_or_default()
    };
    let last = changed("shard.db-wal", &|wal| wal[used - 1] ^= 1);
    assert!(last.ends_with("the last 1 entries, with 2 events, are missing"));
    for bytes in [0, 20, used / 2] {
        let cut = changed("shard.db-wal", &|wal| wal.truncate(bytes));
        assert!(cut.contains("shard.db-wal is damaged"), "{bytes}: {cut}");
    }
    assert!(changed("shard.db", &Vec::clear).contains("shard.db is damaged"));
    assert_eq!(changed("shard.end", &|note| note[1] ^= 1), "");
    let mut files = whole.clone();
    files.remove("shard.db-wal");
    assert!(
        refusal(&files)
            .unwrap()
            .contains("10 entries, with 20 events")
    );
    assert_eq!(salvaged(&files), Vec::from_iter(1..=20));
}

#[test]
fn wrong_position_in_a_head_is_damage() {
    for change in ["first_seq = first_seq + 1", "rows = 3", "rows = 0"] {
        let folder = tempfile::tempdir().unwrap();
        let store = open(folder.path());
        write(&store, (1..=3).map(simple).collect()).unwrap();
        rusqlite::Connection::open(folder.path().join("shard.db"))
            .unwrap()
            .execute_batch(&format!("UPDATE heads SET {change} WHERE lsn = 2"))
            .unwrap();
        assert_eq!(store.damage(), None);
        let error = store.scan(&ScanRequest::from(Seq(3))).unwrap_err();
        assert_eq!(error, HotError::Damaged(store.damage().unwrap().clone()));
    }
}

/// The write-ahead log after a power cut in a commit: each sector is the old one or the new one.
fn torn(old: &[u8], new: &[u8], choices: u64) -> Vec<u8> {
    let mut wal = new.to_vec();
    let sectors = wal.chunks_mut(SECTOR_BYTES).enumerate();
    for ((index, sector), choice) in sectors.zip(noise(choices, new.len())) {
        if choice < 16 {
            for (at, byte) in (index * SECTOR_BYTES..).zip(sector) {
                // A new header is synced before the first frame is written.
                if at >= 32 {
                    *byte = old.get(at).copied().unwrap_or(0);
                }
            }
        }
    }
    wal
}

proptest! {
    #![proptest_config(watershed_test_seed::properties(97, 12))]

    /// Each run goes on with the files that the last power cut left.
    #[test]
    fn power_cuts_are_no_damage(cuts in prop::collection::vec((1..60_000_usize, 0..4_u8, any::<u64>()), 25)) {
        let mut folder = tempfile::tempdir().unwrap();
        let mut acknowledged = 0;
        for (bytes, before_it, choices) in cuts {
            let store = open(folder.path());
            let mut last = store.last().unwrap().map_or(0, |(lsn, _)| lsn.0);
            prop_assert!(last >= acknowledged);
            prop_assert!(store.verify().is_ok());
            if before_it > 1 {
                last += 1;
                write(&store, vec![sized(last, bytes / 2)]).unwrap();
            }
            if before_it == 3 {
                checkpoint(folder.path());
            }
            let mut files = image(folder.path());
            acknowledged = last;
            write(&store, vec![sized(last + 1, bytes)]).unwrap();
            let wal = files.get_mut("shard.db-wal").unwrap();
            *wal = torn(wal, &image(folder.path())["shard.db-wal"], choices);
            drop(store);
            folder = unpack(&files);
        }
    }

    #[test]
    fn salvage_loses_at_most_the_entry_of_a_changed_byte(places in any::<[(bool, Index, u8); 12]>()) {
        let whole = killed();
        for (is_wal, at, bits) in places {
            let mut files = whole.clone();
            let file = files.get_mut(["shard.db", "shard.db-wal"][usize::from(is_wal)]).unwrap();
            *at.get_mut(file) ^= bits.max(1);
            prop_assert!(salvaged(&files).len() >= 29);
        }
    }

    #[test]
    fn salvage_of_wrecked_files_returns_only_what_was_written(
        wrecks in any::<[(bool, Index, u16, u64); 6]>(),
        has_note: bool,
    ) {
        let mut files = killed();
        files.retain(|name, _| has_note || name != "shard.end");
        for (is_wal, at, bytes, seed) in wrecks {
            let file = files.get_mut(["shard.db", "shard.db-wal"][usize::from(is_wal)]).unwrap();
            let at = at.index(file.len());
            let wrecked = file[at..].iter_mut().zip(noise(seed, usize::from(bytes / 8)));
            wrecked.for_each(|(byte, noise)| *byte = noise);
            salvaged(&files);
        }
    }
}

#[test]
fn salvage_needs_neither_the_first_pages_nor_the_header() {
    let mut files = killed();
    // The schema, the map of pointers, and the roots of the tables.
    files.get_mut("shard.db").unwrap()[..5 * 4096].fill(0);
    files.get_mut("shard.db-wal").unwrap()[..32].fill(0);
    assert_eq!(salvaged(&files), Vec::from_iter(1..=30));
}

#[test]
fn child_that_does_everything_until_it_is_killed() {
    let Some(folder) = std::env::var_os(CHILD_FOLDER) else {
        return;
    };
    let store = open(Path::new(&folder));
    store.defer_heads();
    let large = sized(0, 100_000).payload;
    let first = store.last().unwrap().map_or(1, |(lsn, _)| lsn.0 + 1);
    for lsn in first..u64::MAX {
        // Thirty large ones do not fit into SQLite's cache, and are written before their commit.
        let count = [1, 30][usize::from(lsn.is_multiple_of(7))];
        let record = |at| LogRecord {
            payload: large.clone(),
            ..simple(at)
        };
        write(&store, (lsn..=lsn + count).map(record).collect()).unwrap();
        wait(|done| store.truncate_from(Lsn(lsn + 1), done)).unwrap();
        if lsn.is_multiple_of(5) {
            store.scrub(Lsn(lsn - 2));
            store.purge(Lsn(lsn - 2), Box::new(drop));
        }
        println!("durable {lsn}");
    }
}

#[test]
fn kills_are_no_damage() {
    let folder = tempfile::tempdir().unwrap();
    for pause in noise(watershed_test_seed::seed(97), 100) {
        let mut child = Command::new(std::env::current_exe().unwrap())
            .args(["child_that_does_everything", "--nocapture"])
            .env(CHILD_FOLDER, folder.path())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap().contains("durable")));
        // Not a wait: it chooses the moment of the kill.
        std::thread::sleep(std::time::Duration::from_micros(u64::from(pause) * 200));
        child.kill().unwrap();
        child.wait().unwrap();
        watershed_hot::verify(&folder.path().join("shard.db")).unwrap();
    }
}

#[test]
fn kill_before_the_first_commit_of_a_write_ahead_log_is_no_damage() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path());
    write(&store, vec![entry(1)]).unwrap();
    checkpoint(folder.path());
    let mut files = image(folder.path());
    write(&store, vec![entry(2)]).unwrap();
    let read = |name| fs::read(folder.path().join(name)).unwrap();
    files.insert("shard.db-shm".to_owned(), read("shard.db-shm"));
    let wal = read("shard.db-wal");
    for bytes in [0, 32, 33, 32 + FRAME_BYTES] {
        files.insert("shard.db-wal".to_owned(), wal[..bytes].to_vec());
        let folder = unpack(&files);
        let first = watershed_hot::verify(&folder.path().join("shard.db"));
        assert_eq!(first, Ok(Some(Lsn(1))), "{bytes} bytes");
    }
}

#[test]
fn replacement_keeps_the_last_damaged_files_and_survives_a_crash() {
    let files = killed();
    let folder = unpack(&files);
    let (file, kept) = (
        folder.path().join("shard.db"),
        folder.path().join("damaged"),
    );
    let replace = |lsn| {
        let replacement = Replacement::begin(&file).unwrap();
        let store = Store::open(&replacement.new_file(), Options::default()).unwrap();
        write(&store, vec![simple(lsn)]).unwrap();
        store.close();
        assert_eq!(store.last(), Err(HotError::Closed));
        replacement.finish(None).unwrap();
    };
    replace(100);
    assert!(image(&kept) == files);
    replace(200);
    assert_eq!(
        watershed_hot::verify(&kept.join("shard.db")),
        Ok(Some(Lsn(100)))
    );
    assert_eq!(kept.read_dir().unwrap().count(), 1);

    let interrupted = unpack(&files);
    fs::copy(&file, interrupted.path().join("shard.db.ready")).unwrap();
    watershed_hot::finish_replacements(interrupted.path()).unwrap();
    assert_eq!(
        open(interrupted.path()).last(),
        Ok(Some((Lsn(200), Term(1))))
    );
    assert!(image(&interrupted.path().join("damaged")) == files);
}
