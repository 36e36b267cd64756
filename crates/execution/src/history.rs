//! Reads a shard from the lake in sequence order, for streams that are behind the hot tier.
//!
//! Files are sorted by other keys. So a pass reads the files that may hold the lowest remaining
//! numbers, chosen by their positions in the manifests, and keeps as many events as fit compressed into
//! the stream's buffer. They are delivered in pages. Each pass aims at the positions that will fit,
//! so it decodes only some row groups of a long file.
//!
//! A snapshot is held for half a minute; if its files are gone, the rest is read from a newer one.
//! Neither it nor the buffer sees a later deletion, so a stream starts a new [`History`] after one.

mod files;
mod gather;
mod kept;
mod page;
mod passes;

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::BoxFuture;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use watershed_lake::{FileOfView, Freshness, Lake, LakeError, ShardRows, View};
use watershed_memory::Purpose;
use watershed_schema::{Column, Seq};
use watershed_supervision::boxed;

use crate::hot::lake_changed;
use crate::limits::allowance::Allowances;
use crate::runtime::threads;
use crate::{HotTier, QueryError};
use files::Reader;
use gather::Gather;
use kept::Kept;
use page::Page;

pub use page::HistoryStep;

/// The time for which a snapshot is held; deletions and compactions are seen afterwards.
const HELD_MAX: Duration = Duration::from_secs(30);

/// A stream with at most so many positions or bytes of files left waits for no longer one.
const SHORT_POSITIONS: u64 = 100_000;
const SHORT_BYTES: u64 = 16 << 20;

/// The positions of the first pass.
const FIRST_SPAN: u64 = 32_768;

/// Events of one tenant in one shard, in order.
#[derive(Debug)]
pub struct History {
    lake: Arc<Lake>,
    hot: Arc<dyn HotTier>,
    allowances: Allowances,
    /// The remaining range.
    wanted: ShardRows,
    /// For each of these columns, one of the values.
    any_of: Vec<(Column, Vec<String>)>,
    /// The most positions of the next pass.
    span: u64,
    held: Option<Arc<Held>>,
    kept: Option<Kept>,
    page: Option<Page>,
}

/// Snapshots and their files for what is wanted.
#[derive(Debug)]
struct Held {
    since: Instant,
    pinned: View,
    files: Vec<FileOfView>,
}

impl Held {
    fn files_after(&self, from: Seq) -> Vec<&FileOfView> {
        Vec::from_iter(self.files.iter().filter(|file| file.of_shard.to > from))
    }

    async fn gather(
        &self,
        pass: &ShardRows,
        any_of: &[(Column, Vec<String>)],
        bytes_max: usize,
    ) -> Result<Gather, QueryError> {
        let files = self.files_after(pass.from);
        let (mut found, mut left) = (Gather::new(pass, bytes_max), &files[..]);
        let reader = Reader {
            pinned: &self.pinned,
            any_of,
        };
        while let Some(next) = left.first()
            && !found.ends_before(next.of_shard.from)?
        {
            let wave = passes::wave(&mut left, found.wanted().to);
            let mut rows = reader.events(wave, found.wanted())?;
            while let Some(batch) = rows.next().await {
                found.add(&batch.map_err(|error| QueryError::of(error, 0))?)?;
            }
        }
        Ok(found)
    }
}

impl History {
    /// Events `[wanted.from, wanted.to)` out of the lake, as far as it has them ([`History::end`]).
    /// Where `any_of` names columns, events without one of the values may be left out.
    pub fn open(
        lake: Arc<Lake>,
        hot: Arc<dyn HotTier>,
        allowances: Allowances,
        wanted: ShardRows,
        any_of: Vec<(Column, Vec<String>)>,
    ) -> BoxFuture<'static, Result<Self, QueryError>> {
        Box::pin(async move {
            let mut history = Self {
                lake,
                hot,
                allowances,
                wanted,
                any_of,
                span: FIRST_SPAN,
                held: None,
                kept: None,
                page: None,
            };
            let held = history.held().await?;
            history.wanted.to = within(&held.pinned, &history.wanted);
            Ok(history)
        })
    }

    /// The lowest number of these events in the lake; `None` when it has none of them.
    pub fn first(
        lake: Arc<Lake>,
        hot: Arc<dyn HotTier>,
        mut wanted: ShardRows,
    ) -> BoxFuture<'static, Result<Option<Seq>, QueryError>> {
        Box::pin(on_stream_threads(async move {
            let (pinned, files) = view(&lake, &*hot, &wanted).await?;
            wanted.to = within(&pinned, &wanted);
            let (files, mut lowest) = (Vec::from_iter(&files), None);
            let reader = Reader {
                pinned: &pinned,
                any_of: &[],
            };
            let mut left = &files[..];
            while let wave @ [_, ..] = passes::wave(&mut left, wanted.to) {
                let mut rows = reader.numbers(wave, &wanted)?;
                while let Some(batch) = rows.next().await {
                    if let Some(seq) =
                        files::lowest(&batch.map_err(|error| QueryError::of(error, 0))?, &wanted)?
                    {
                        (lowest, wanted.to) = (Some(seq), seq);
                    }
                }
            }
            Ok(lowest)
        }))
    }

    /// The position after the last event that the lake has so far.
    #[must_use]
    pub fn end(&self) -> Seq {
        self.wanted.to
    }

    /// The next events; `None` at the end. Dropped, it has taken nothing that is not read again.
    ///
    /// # Errors
    /// [`QueryError`].
    #[boxed]
    pub async fn next_step(&mut self) -> Result<Option<HistoryStep>, QueryError> {
        if self.page.is_none() {
            if self.wanted.from >= self.wanted.to {
                return Ok(None);
            }
            self.page = Some(self.next_page().await?);
        }
        let page = self.page.as_mut().expect("invariant: it was just read");
        let step = page.step(&self.wanted.tenant, self.wanted.from)?;
        if page.is_over() {
            self.page = None;
        }
        self.wanted.from = step.to;
        if self.kept.as_ref().is_some_and(|kept| kept.to() <= step.to) {
            self.kept = None;
        }
        Ok(Some(step))
    }

    async fn next_page(&mut self) -> Result<Page, QueryError> {
        let from = self.wanted.from;
        if let Some(kept) = self.kept.as_mut().filter(|kept| from < kept.to()) {
            return kept.page(from);
        }
        // Frees the buffer for the next pass.
        self.kept = None;
        let kept = self.read().await?;
        self.kept.insert(kept).page(from)
    }

    /// Files of a snapshot that was held may be gone: a newer one has their rows.
    async fn read(&mut self) -> Result<Kept, QueryError> {
        let was_held = self.held.is_some();
        match self.gathered().await {
            Err(error) if was_held => {
                tracing::debug!(%error, "reads on from a newer snapshot");
                self.held = None;
                self.lake.forget_tables();
                self.gathered().await
            }
            done => done,
        }
    }

    async fn gathered(&mut self) -> Result<Kept, QueryError> {
        let held = self.held().await?;
        let ShardRows { from, to, .. } = self.wanted;
        let files = held.files_after(from);
        let is_short =
            to.0 - from.0 <= SHORT_POSITIONS || passes::bytes(files.iter()) <= SHORT_BYTES;
        let _turn = self.allowances.turn(is_short).await;
        let allowance = self.allowances.take();
        let first = files
            .first()
            .map_or(to, |file| file.of_shard.from.max(from));
        let to = to.min(Seq(first.0.saturating_add(self.span)));
        let pass = ShardRows {
            to: passes::end(&files, from).map_or(to, |end| end.min(to)),
            ..self.wanted.clone()
        };
        let any_of = self.any_of.clone();
        let (span, kept) = on_stream_threads(async move {
            let found = held.gather(&pass, &any_of, allowance.kept_bytes()).await?;
            Ok((found.next_span(), found.kept(allowance)))
        })
        .await?;
        self.span = span;
        Ok(kept)
    }

    async fn held(&mut self) -> Result<Arc<Held>, QueryError> {
        if let Some(held) = self
            .held
            .as_ref()
            .filter(|held| held.since.elapsed() < HELD_MAX)
        {
            return Ok(Arc::clone(held));
        }
        let (pinned, files) = view(&self.lake, &*self.hot, &self.wanted).await?;
        let held = Arc::new(Held {
            since: Instant::now(),
            pinned,
            files,
        });
        self.held = Some(Arc::clone(&held));
        Ok(held)
    }
}

/// On the node's own threads, decoding files would delay the heartbeats of its peers and shards.
async fn on_stream_threads<T: Send + 'static>(
    work: impl Future<Output = Result<T, QueryError>> + Send + 'static,
) -> Result<T, QueryError> {
    let task = AbortOnDropHandle::new(threads::runtime(Purpose::Stream).spawn(work));
    task.await.map_err(QueryError::internal)?
}

/// Snapshots with these events and with the changes that the shard's last read index reported, and their files.
async fn view(
    lake: &Lake,
    hot: &dyn HotTier,
    wanted: &ShardRows,
) -> Result<(View, Vec<FileOfView>), LakeError> {
    let freshness = Freshness {
        since: lake_changed(hot, wanted.shard),
        watermark: [(wanted.shard, wanted.to)].into(),
    };
    let pinned = lake.recent_view(&wanted.tenant, &freshness).await?;
    let files = pinned.files_of_shard(wanted).await;
    if files.is_err() {
        lake.forget_tables();
    }
    Ok((pinned, files?))
}

/// The end of the snapshots.
fn within(pinned: &View, wanted: &ShardRows) -> Seq {
    let watermark = pinned
        .watermark
        .get(&wanted.shard)
        .copied()
        .unwrap_or(Seq::FIRST);
    wanted.to.min(watermark).max(wanted.from)
}
