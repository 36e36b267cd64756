//! Whatever the cache holds and the bucket does, a read returns the file's bytes.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use object_store::memory::InMemory;
use object_store::throttle::{ThrottleConfig, ThrottledStore};

use super::*;
use crate::storage::DiskCache;

const LARGE: u64 = 5 << 20;

struct Bucket {
    store: Arc<ThrottledStore<InMemory>>,
    dir: tempfile::TempDir,
}

fn content(size: u64) -> Bytes {
    let mut bytes = vec![0; usize::try_from(size).unwrap()];
    fastrand::Rng::with_seed(size).fill(&mut bytes);
    bytes.into()
}

fn path(size: u64) -> String {
    format!("s3://lake/{size}.parquet")
}

fn reader(files: &Files, size: u64) -> StoredFile {
    StoredFile::new(files, &files.io(), &path(size), size).unwrap()
}

async fn write(files: &Files, size: u64) {
    let file = files.io().new_output(path(size)).unwrap();
    let mut writer = file.writer().await.unwrap();
    for piece in content(size).chunks(700_001) {
        writer.write(Bytes::copy_from_slice(piece)).await.unwrap();
    }
    writer.close().await.unwrap();
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

impl Bucket {
    fn new() -> Self {
        let store = ThrottledStore::new(InMemory::new(), ThrottleConfig::default());
        Self {
            store: Arc::new(store),
            dir: tempfile::tempdir().unwrap(),
        }
    }

    fn uncached(&self) -> Files {
        let files = Files::default().with_cache(0);
        files.with_buckets(Arc::clone(&self.store) as _)
    }

    /// As after a restart, with a cache only on disk.
    fn on_disk(&self, bytes_max: u64, free_bytes_min: u64) -> Files {
        self.uncached().with_data_cache(DiskCache {
            folder: self.dir.path().to_owned(),
            bytes_max,
            free_bytes_min,
        })
    }

    async fn lose(&self, size: u64) {
        let key = format!("{size}.parquet").into();
        self.store.delete(&key).await.unwrap();
    }
}

#[tokio::test]
async fn random_ranges_are_right_with_any_cache_and_after_any_damage() {
    let (bucket, mut random) = (Bucket::new(), fastrand::Rng::with_seed(34));
    for size in [1, BLOCK, 3 * BLOCK + 17, LARGE] {
        let (whole, on_disk) = (content(size), bucket.on_disk(8 << 20, 0));
        write(&bucket.uncached(), size).await;
        let in_memory = bucket.uncached().with_cache(64 << 20);
        for files in [bucket.uncached(), in_memory, on_disk]
            .iter()
            .cycle()
            .take(60)
        {
            let ranges = Vec::from_iter((0..random.usize(1..5)).map(|_| {
                let start = random.u64(0..=size);
                start..size.min(start + random.u64(..3 * BLOCK))
            }));
            let read = reader(files, size).read(&ranges).await.unwrap();
            for (range, bytes) in ranges.iter().zip(&read) {
                let [start, end] = [range.start, range.end].map(|at| usize::try_from(at).unwrap());
                assert!(*bytes == whole[start..end], "{range:?} of {size}");
            }
            assert_eq!(read.len(), ranges.len());
            for entry in entries(bucket.dir.path()) {
                let file = fs::OpenOptions::new().write(true).open(entry).unwrap();
                let at = random.u64(..=file.metadata().unwrap().len());
                match random.u8(..8) {
                    0 => file.set_len(at).unwrap(),
                    _ => std::os::unix::fs::FileExt::write_all_at(&file, b"damage", at).unwrap(),
                }
            }
        }
    }
}

#[tokio::test]
async fn written_file_is_cached_over_a_restart_until_it_is_deleted() {
    let bucket = Bucket::new();
    write(&bucket.on_disk(1 << 30, 0), LARGE + 1).await;
    bucket.lose(LARGE + 1).await;
    let files = bucket.on_disk(1 << 30, 0);
    let file = reader(&files, LARGE + 1);
    assert!(file.read_range(0..LARGE + 1).await.unwrap() == content(LARGE + 1));
    files.io().delete(path(LARGE + 1)).await.unwrap();
    assert_eq!(entries(bucket.dir.path()).len(), 0);
    file.read_range(0..1).await.expect_err("it is nowhere");
}

#[tokio::test]
async fn small_file_is_fetched_whole_and_a_large_one_in_parts() {
    let bucket = Bucket::new();
    let files = bucket.on_disk(1 << 30, 0);
    for (size, is_whole) in [(20 * BLOCK, true), (LARGE, false)] {
        write(&bucket.uncached(), size).await;
        let file = reader(&files, size);
        file.read_range(size - 8..size).await.unwrap();
        bucket.lose(size).await;
        file.read_range(size - 9..size).await.unwrap();
        assert_eq!(file.read_range(0..4).await.is_ok(), is_whole);
    }
}

#[tokio::test]
async fn pruning_reaches_memory_and_disk() {
    let bucket = Bucket::new();
    let files = bucket.on_disk(1 << 30, 0).with_cache(64 << 20);
    for size in [100, 200] {
        write(&files, size).await;
        bucket.lose(size).await;
    }
    files.cache().retain(&[path(100)]).await;
    assert_eq!(entries(bucket.dir.path()).len(), 1);
    reader(&files, 100).read_range(0..9).await.unwrap();
    reader(&files, 200).read_range(0..9).await.unwrap_err();
    drop(bucket.on_disk(0, 0));
    assert_eq!(entries(bucket.dir.path()).len(), 0, "switched off");
}

#[tokio::test]
async fn cache_keeps_its_limit_and_gives_way_on_a_full_disk() {
    let bucket = Bucket::new();
    let files = bucket.on_disk(10 * BLOCK, 0);
    for size in 3 * BLOCK - 20..3 * BLOCK {
        write(&files, size).await;
    }
    assert_eq!(entries(bucket.dir.path()).len(), 3);
    let crowded = bucket.on_disk(1 << 30, u64::MAX / 2);
    write(&crowded, 77).await;
    assert_eq!(entries(bucket.dir.path()).len(), 0);
    let read = reader(&crowded, 77).read_range(0..77).await;
    assert_eq!(read.unwrap(), content(77));
}

#[tokio::test]
async fn straggler_is_sent_again_and_serves_all_its_readers() {
    let bucket = Bucket::new();
    let files = bucket.uncached();
    write(&files, 100).await;
    let delay = |delay| bucket.store.config_mut(|of| of.wait_get_per_call = delay);
    delay(Duration::from_secs(3_600));
    let file = reader(&files, 100);
    let readers = try_join_all([file.read_range(0..10), file.read_range(5..100)]);
    let recover = async {
        tokio::task::yield_now().await;
        tokio::task::yield_now().await;
        assert_eq!(files.requests().in_flight.lock().len(), 1);
        delay(Duration::ZERO);
    };
    let (read, ()) = tokio::join!(readers, recover);
    assert_eq!(read.unwrap()[1], content(100)[5..]);
}

#[tokio::test]
async fn truncated_file_and_range_beyond_the_end_are_errors() {
    let bucket = Bucket::new();
    let files = bucket.uncached();
    write(&files, 100).await;
    let longer = StoredFile::new(&files, &files.io(), &path(100), 120).unwrap();
    longer.read_range(0..10).await.unwrap_err();
    reader(&files, 100).read_range(90..101).await.unwrap_err();
}

#[test]
fn nearby_blocks_are_joined_and_long_runs_split() {
    let of = |numbers: &[u64]| runs(numbers.iter().copied().collect());
    assert_eq!(of(&[0, 1, 10, 20]), [0..11, 20..21]);
    assert_eq!(runs((3..140).collect()), [3..67, 67..131, 131..140]);
}
