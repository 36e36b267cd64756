//! No state of the cache folder hides a row.

use std::path::{Path, PathBuf};
use std::time::{Instant, SystemTime};

use parquet::bloom_filter::Sbbf;
use watershed_schema::Column;

use super::pages::PAGE_BYTES;
use super::*;
use crate::cache::folder::REST;

const TRACES: usize = 4_000;

fn trace(number: usize) -> String {
    format!(
        "{:016x}",
        (number as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    )
}

fn filter(numbers: impl Iterator<Item = usize>) -> Option<Sbbf> {
    let mut filter = Sbbf::new_with_num_of_bytes(8 << 10);
    numbers.for_each(|number| filter.insert(trace(number).as_str()));
    Some(filter)
}

/// Traces are in two row groups; the second has no filter of sessions.
fn filters() -> Arc<OfFile> {
    let groups = vec![
        vec![filter(0..TRACES / 2), filter(7..8), filter(0..10)],
        vec![filter(TRACES / 2..TRACES), None, filter(10..20)],
    ];
    Arc::new(OfFile { groups })
}

fn key(name: &str) -> Key {
    Key {
        path: format!("s3://lake/data/{name}.parquet"),
        size: 77,
    }
}

fn wanted(column: Column, values: &[String]) -> Arc<[Wanted]> {
    Wanted::of(&[(column, values.to_vec())]).into()
}

impl FilterCache {
    async fn may_hold(self: &Arc<Self>, key: Key, wanted: &Arc<[Wanted]>) -> Option<bool> {
        self.probe(vec![key], wanted).await[0]
    }
}

fn settings(folder: &Path, bytes_max: u64) -> DiskCache {
    DiskCache {
        folder: folder.to_owned(),
        bytes_max,
        free_bytes_min: 0,
    }
}

fn opened(folder: &Path, bytes_max: u64) -> Arc<FilterCache> {
    FilterCache::open(settings(folder, bytes_max)).unwrap()
}

fn names(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder)
        .unwrap()
        .map(|file| file.unwrap().path())
        .collect()
}

fn bytes_in(folder: &Path) -> u64 {
    names(folder)
        .iter()
        .map(|file| fs::metadata(file).unwrap().len())
        .sum()
}

#[tokio::test]
async fn cached_filters_survive_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let request = wanted(Column::TraceId, &[trace(1)]);
    let cache = opened(dir.path(), 1 << 20);
    assert_eq!(cache.may_hold(key("a"), &request).await, None);
    assert!(cache.keep(key("a"), filters()).await);
    drop(cache);
    let cache = opened(dir.path(), 1 << 20);
    for number in (0..3 * TRACES).step_by(37) {
        for column in [Column::TraceId, Column::SessionId, Column::Id] {
            let request = wanted(column, &[trace(number), trace(2 * number + TRACES)]);
            assert_eq!(
                cache.may_hold(key("a"), &request).await,
                Some(filters().may_hold(&request)),
                "{number}"
            );
        }
    }
    assert_eq!(cache.may_hold(key("b"), &request).await, None);
    assert_eq!(
        cache
            .may_hold(
                Key {
                    size: 78,
                    ..key("a")
                },
                &request
            )
            .await,
        None,
        "a recreated table"
    );
    cache.folder.remove(name(&key("a").path));
    assert!(names(dir.path()).is_empty());
}

#[tokio::test]
async fn no_flipped_bit_hides_a_row() {
    let dir = tempfile::tempdir().unwrap();
    let cache = opened(dir.path(), 1 << 20);
    let request: Vec<_> = (0..TRACES)
        .step_by(TRACES / 100)
        .map(|number| wanted(Column::TraceId, &[trace(number)]))
        .collect();
    assert!(cache.keep(key("a"), filters()).await);
    let file = names(dir.path()).remove(0);
    let whole = fs::read(&file).unwrap();
    let mut noticed = 0;
    for at in (0..whole.len()).step_by(97) {
        let mut damaged = whole.clone();
        damaged[at] ^= 0xff;
        fs::write(&file, &damaged).unwrap();
        for request in &request {
            let found = Entry::open(&file, &key("a")).and_then(|entry| entry.may_hold(request));
            assert!(!matches!(found, Ok(false)), "byte {at} hides a row");
            noticed += usize::from(found.is_err());
        }
    }
    assert!(noticed > request.len(), "{noticed}");
}

#[tokio::test]
async fn half_files_and_those_of_others_are_not_believed() {
    let dir = tempfile::tempdir().unwrap();
    let cache = opened(dir.path(), 1 << 20);
    assert!(cache.keep(key("a"), filters()).await);
    let a = names(dir.path()).remove(0);
    let whole = fs::read(&a).unwrap();
    let request = wanted(Column::TraceId, &[trace(TRACES - 1)]);
    let mut pages: Vec<_> = whole.chunks(PAGE_BYTES).collect();
    pages[1..].reverse();
    let swapped = pages.concat();
    for content in [
        &whole[..whole.len() / 2],
        &whole[..PAGE_BYTES],
        &[],
        &vec![0; whole.len()],
        &swapped,
    ] {
        fs::write(&a, content).unwrap();
        let found = cache.may_hold(key("a"), &request).await;
        assert_eq!(found, None, "{} bytes", content.len());
        assert!(!a.exists(), "it is gone, to be written again");
    }
    let b = cache.folder.at(name(&key("b").path));
    fs::write(&b, &whole).unwrap();
    assert_eq!(
        cache.may_hold(key("b"), &request).await,
        None,
        "another file's"
    );
    fs::write(dir.path().join("0-0.new"), &whole).unwrap();
    fs::write(dir.path().join("readme"), "x").unwrap();
    assert_eq!(
        opened(dir.path(), 1 << 20)
            .may_hold(key("a"), &request)
            .await,
        None
    );
    assert_eq!(
        names(dir.path()),
        [dir.path().join("readme")],
        "unfinished ones go, others' stay"
    );
}

#[tokio::test]
async fn cache_stays_within_its_limit_and_what_was_used_stays() {
    let dir = tempfile::tempdir().unwrap();
    let one = entry::bytes(&filters());
    let cache = opened(dir.path(), 10 * one + 1);
    let request = wanted(Column::TraceId, &[trace(1)]);
    for number in 0..30 {
        assert!(cache.keep(key(&number.to_string()), filters()).await);
        assert!(bytes_in(dir.path()) <= 10 * one);
        assert_eq!(
            cache.may_hold(key("0"), &request).await,
            Some(true),
            "it is used all the time"
        );
    }
    assert_eq!(
        (names(dir.path()).len(), bytes_in(dir.path())),
        (10, 10 * one)
    );
    assert_eq!(cache.may_hold(key("20"), &request).await, None);
    // The next process learns the order of use from file times, which are updated every ten
    // minutes.
    let old = SystemTime::now() - 2 * REST * 60;
    names(dir.path())
        .iter()
        .for_each(|file| File::open(file).unwrap().set_modified(old).unwrap());
    assert_eq!(
        opened(dir.path(), 10 * one)
            .may_hold(key("25"), &request)
            .await,
        Some(true)
    );
    let less = opened(dir.path(), one);
    assert_eq!(
        (
            less.may_hold(key("25"), &request).await,
            names(dir.path()).len()
        ),
        (Some(true), 1)
    );
    assert!(
        !opened(dir.path(), one - 1).keep(key("x"), filters()).await,
        "it fits into no space"
    );
    assert_eq!(names(dir.path()).len(), 0);
}

#[tokio::test]
async fn a_folder_that_cannot_be_written_keeps_nothing_and_is_left_alone_for_a_while() {
    let dir = tempfile::tempdir().unwrap();
    let folder = dir.path().join("cache");
    fs::write(&folder, "a file").unwrap();
    assert!(FilterCache::open(settings(&folder, 1 << 20)).is_none());
    fs::remove_file(&folder).unwrap();
    let cache = opened(&folder, 1 << 20);
    fs::write(&folder, "a file").unwrap();
    assert!(!cache.folder.rests());
    assert!(!cache.keep(key("a"), filters()).await && cache.folder.rests());
    assert_eq!(
        cache
            .may_hold(key("a"), &wanted(Column::TraceId, &[trace(1)]))
            .await,
        None
    );
    fs::remove_file(&folder).unwrap();
    assert!(!cache.keep(key("a"), filters()).await, "it rests");
    *cache.folder.failed.lock() = Some(Instant::now() - REST);
    assert!(cache.keep(key("a"), filters()).await && !cache.folder.rests());
}

#[tokio::test]
async fn entry_without_a_filter_of_actors_hides_none() {
    let folder = tempfile::tempdir().unwrap();
    let cache = opened(folder.path(), 1 << 20);
    assert!(cache.keep(key("a"), filters()).await);
    let actor = wanted(Column::ActorId, &["ada".to_owned()]);
    assert_eq!(cache.may_hold(key("a"), &actor).await, Some(true));
}
