//! A local object store that counts its requests.

#![allow(dead_code, reason = "not every user needs all of it")]

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use tokio::sync::watch;

const QUIET: Duration = Duration::from_millis(100);

/// Counts reads by file.
#[derive(Debug, Default)]
pub(crate) struct Counting {
    inner: LocalFileSystem,
    request: Mutex<BTreeMap<String, usize>>,
    rounds: watch::Sender<Rounds>,
    /// Reads of the files with this in their path never end.
    pub(crate) stalled: Mutex<Option<String>>,
    /// The names of the threads that have read data files.
    pub(crate) threads: Mutex<BTreeSet<String>>,
}

/// Reads of data files that wait, to be answered together.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Rounds {
    is_holding: bool,
    waiting: usize,
    /// The times that all waiting reads were answered.
    pub(crate) count: usize,
    /// The most reads in one round.
    pub(crate) widest: usize,
}

impl Counting {
    pub(crate) fn new() -> Arc<Self> {
        Arc::default()
    }

    /// Requests for files with this ending since the last time, by file.
    pub(crate) fn take(&self, ending: &str) -> BTreeMap<String, usize> {
        let mut request = self.request.lock().expect("whole");
        let (taken, rest) = std::mem::take(&mut *request)
            .into_iter()
            .partition(|(path, _)| path.ends_with(ending));
        *request = rest;
        taken
    }

    /// Runs `work`, answering its reads of data files only when it makes no more. This counts round
    /// trips on a machine of any speed, unless it is so slow that a round is split.
    pub(crate) async fn rounds_of<T>(&self, work: impl Future<Output = T>) -> (T, Rounds) {
        self.rounds.send_replace(Rounds {
            is_holding: true,
            ..Rounds::default()
        });
        let answer = async {
            let mut changes = self.rounds.subscribe();
            loop {
                let quiet = tokio::time::timeout(QUIET, changes.changed()).await;
                if quiet.is_err() && changes.borrow().waiting > 0 {
                    self.rounds.send_modify(|rounds| {
                        rounds.widest = rounds.widest.max(std::mem::take(&mut rounds.waiting));
                        rounds.count += 1;
                    });
                }
            }
        };
        let result = tokio::select! { result = work => result, never = answer => never };
        (result, self.rounds.send_replace(Rounds::default()))
    }

    async fn wait_for_round(&self) {
        let mut round = 0;
        self.rounds.send_modify(|rounds| {
            rounds.waiting += 1;
            round = rounds.count;
        });
        let is_over = |rounds: &Rounds| !rounds.is_holding || rounds.count > round;
        drop(self.rounds.subscribe().wait_for(is_over).await);
    }

    async fn note(&self, path: &Path) {
        let stalled = self.stalled.lock().expect("whole").clone();
        if stalled.is_some_and(|part| path.as_ref().contains(&part)) {
            std::future::pending::<()>().await;
        }
        if path.extension() == Some("parquet") {
            let name = std::thread::current().name().map(str::to_owned);
            self.threads.lock().expect("whole").extend(name);
        }
        *self
            .request
            .lock()
            .expect("whole")
            .entry(path.to_string())
            .or_default() += 1;
    }
}

impl fmt::Display for Counting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "counting {}", self.inner)
    }
}

#[async_trait]
impl ObjectStore for Counting {
    async fn put_opts(
        &self,
        to: &Path,
        bytes: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        self.inner.put_opts(to, bytes, options).await
    }

    async fn put_multipart_opts(
        &self,
        to: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.inner.put_multipart_opts(to, options).await
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        self.note(path).await;
        if path.extension() == Some("parquet") {
            self.wait_for_round().await;
        }
        self.inner.get_opts(path, options).await
    }

    async fn get_ranges(&self, path: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        self.note(path).await;
        self.inner.get_ranges(path, ranges).await
    }

    fn delete_stream(
        &self,
        paths: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        self.inner.delete_stream(paths)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.inner.list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.inner.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.inner.copy_opts(from, to, options).await
    }
}
