//! Writes a file to its store. It is durable when it is closed. Metadata files get their checksum, and
//! files of buckets are cached on the way.

use std::fs::File;
use std::io;
use std::path::{Path as FilePath, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use iceberg::Result;
use iceberg::io::{FileMetadata, FileWrite};
use object_store::buffered::BufWriter;
use object_store::path::Path;
use tokio::io::AsyncWriteExt;

use super::places::check;
use super::{Guard, ObjectLocation, failed, is_kept};
use crate::cache::Cache;
use crate::cache::blocks::Filling;
use crate::cache::kept::Kept;
use crate::format::seal::Metadata;

/// Smaller files are one request, bigger ones parts of this size.
const PART_BYTES: usize = 8 * 1024 * 1024;
/// Concurrent part uploads of one file, which bound its memory.
const PARTS_IN_FLIGHT: usize = 4;
/// `event_type=…`, `hour=…`, `data`, the table, the namespace: folders that a new file may have brought with it.
const FOLDERS_SYNCED: usize = 5;

pub(super) struct Writer {
    key: Path,
    is_local: bool,
    upload: BufWriter,
    size: u64,
    guard: Option<Arc<dyn Guard>>,
    cached: Cached,
    /// The content of a metadata file, which is written when it is complete.
    unsealed: Option<(Metadata, Vec<u8>)>,
}

/// The copy of the file for the cache.
enum Cached {
    None,
    Data(Filling),
    Metadata(Kept<String, Bytes>, String, Vec<u8>),
}

impl Writer {
    pub(super) fn new(
        ObjectLocation { store, key, bucket }: ObjectLocation,
        guard: Option<Arc<dyn Guard>>,
        cache: &Cache,
        path: &str,
    ) -> Self {
        let cached = match bucket {
            Some(_) if is_kept(path) => {
                Cached::Metadata(cache.metadata.clone(), path.to_owned(), Vec::new())
            }
            Some(_) if path.ends_with(".parquet") => {
                Cached::Data(Filling::new(cache.blocks.clone(), path))
            }
            _ => Cached::None,
        };
        let upload = BufWriter::with_capacity(store, key.clone(), PART_BYTES)
            .with_max_concurrency(PARTS_IN_FLIGHT);
        Self {
            upload,
            size: 0,
            key,
            is_local: bucket.is_none(),
            guard,
            cached,
            unsealed: Metadata::of(path).map(|format| (format, Vec::new())),
        }
    }
}

#[async_trait]
impl FileWrite for Writer {
    async fn write(&mut self, bytes: Bytes) -> Result<()> {
        if let Some((_, content)) = &mut self.unsealed {
            content.extend_from_slice(&bytes);
            return Ok(());
        }
        check(self.guard.clone()).await?;
        self.size += bytes.len() as u64;
        match &mut self.cached {
            Cached::None => {}
            Cached::Data(filling) => filling.push(&bytes).await,
            Cached::Metadata(_, _, content) => content.extend_from_slice(&bytes),
        }
        self.upload
            .put(bytes)
            .await
            .map_err(|error| failed(self.key.as_ref(), error))
    }

    async fn close(&mut self) -> Result<FileMetadata> {
        if let Some((format, mut content)) = self.unsealed.take() {
            format.seal(&mut content);
            self.write(content.into()).await?;
        }
        check(self.guard.clone()).await?;
        self.upload
            .shutdown()
            .await
            .map_err(|error| failed(self.key.as_ref(), error))?;
        match std::mem::replace(&mut self.cached, Cached::None) {
            Cached::None => {}
            Cached::Data(mut filling) => filling.flush().await,
            Cached::Metadata(cache, path, content) => {
                cache.insert(path, content.into_boxed_slice().into()).await;
            }
        }
        let written = FileMetadata { size: self.size };
        if !self.is_local {
            return Ok(written);
        }
        check(self.guard.clone()).await?;
        let path = PathBuf::from(format!("/{}", self.key));
        let synced = tokio::task::spawn_blocking(move || sync(&path)).await;
        synced
            .map_err(io::Error::other)
            .flatten()
            .map_err(|error| failed(self.key.as_ref(), error))?;
        Ok(written)
    }
}

/// Syncs the file, then the folders above it.
fn sync(path: &FilePath) -> io::Result<()> {
    File::open(path)?.sync_all()?;
    path.ancestors()
        .skip(1)
        .take(FOLDERS_SYNCED)
        .try_for_each(|folder| match File::open(folder) {
            // A folder that cannot be read was not created for this file.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
            folder => folder?.sync_all(),
        })
}

#[cfg(test)]
mod tests {
    use crate::storage::local;

    #[tokio::test]
    async fn what_was_written_is_read_whole_and_in_ranges() {
        let dir = tempfile::tempdir().unwrap();
        let io = local();
        for size in [0, 10, super::PART_BYTES * 2 + 77] {
            let path = format!("file://{}/a b/%2E%2E/{size}.bin", dir.path().display());
            let bytes: Vec<u8> = (0..size).map(|n| u8::try_from(n % 251).unwrap()).collect();
            io.new_output(&path)
                .unwrap()
                .write(bytes.clone().into())
                .await
                .unwrap();
            let input = io.new_input(&path).unwrap();
            assert_eq!(input.metadata().await.unwrap().size, size as u64);
            assert_eq!(input.read().await.unwrap(), bytes);
            if size > 10 {
                let read = input
                    .reader()
                    .await
                    .unwrap()
                    .read(7..size as u64 - 3)
                    .await
                    .unwrap();
                assert_eq!(read, bytes[7..size - 3]);
            }
            assert!(io.exists(&path).await.unwrap());
            io.delete(&path).await.unwrap();
            assert!(!io.exists(&path).await.unwrap());
        }
        let left: Vec<_> = walk(dir.path());
        assert!(left.is_empty(), "nothing half-written stays: {left:?}");
    }

    fn walk(folder: &std::path::Path) -> Vec<std::path::PathBuf> {
        let entries = std::fs::read_dir(folder)
            .expect("a folder")
            .map(|entry| entry.expect("an entry").path());
        entries
            .flat_map(|path| {
                if path.is_dir() {
                    walk(&path)
                } else {
                    vec![path]
                }
            })
            .collect()
    }
}
