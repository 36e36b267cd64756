//! Reads a shard from the lake in sequence order, for streams that are behind the hot tier.
//!
//! Files are sorted by other keys. So a pass reads the files that may hold the lowest remaining
//! numbers, chosen by the bounds in the manifests, and keeps as many events as fit compressed into
//! the stream's buffer. They are delivered in pages, and only then are the files read again: once
//! or twice for a compacted file of a million rows.
//!
//! A snapshot is held for half a minute; if its files are gone, the rest is read from a newer one.
//! Neither it nor the buffer sees a later deletion, so a stream starts a new [`History`] after one.

mod files;
mod gather;
mod kept;
mod page;

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::BoxFuture;
use tokio::time::Instant;
use watershed_lake::{FileOfView, Freshness, Lake, LakeError, ShardRows, View};
use watershed_schema::{Column, Seq};
use watershed_supervision::boxed;

use crate::hot::lake_changed;
use crate::limits::allowance::Allowances;
use crate::{HotTier, QueryError};
use files::Reader;
use gather::Gather;
use kept::Kept;
use page::Page;

pub use page::HistoryStep;

/// The time for which a snapshot is held; deletions and compactions are seen afterwards.
const HELD_MAX: Duration = Duration::from_secs(30);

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
        Box::pin(async move {
            let (pinned, files) = view(&lake, &*hot, &wanted).await?;
            wanted.to = within(&pinned, &wanted);
            let mut lowest = None;
            for file in files {
                if file.of_shard.from >= wanted.to {
                    break;
                }
                let reader = Reader {
                    pinned: &pinned.tables[file.table],
                    any_of: &[],
                };
                let mut rows = reader.numbers(&file.of_shard, &wanted)?;
                while let Some(batch) = rows.next().await {
                    if let Some(seq) =
                        files::lowest(&batch.map_err(|error| QueryError::of(error, 0))?, &wanted)?
                    {
                        (lowest, wanted.to) = (Some(seq), seq);
                    }
                }
            }
            Ok(lowest)
        })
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
        let allowance = self.allowances.take();
        let _turn = self.allowances.turn().await;
        let mut found = Gather::new(&self.wanted, allowance.kept_bytes());
        for FileOfView { table, of_shard } in held
            .files
            .iter()
            .filter(|file| file.of_shard.to > self.wanted.from)
        {
            if found.ends_before(of_shard.from)? {
                break;
            }
            let reader = Reader {
                pinned: &held.pinned.tables[*table],
                any_of: &self.any_of,
            };
            let mut rows = reader.events(of_shard, found.wanted())?;
            while let Some(batch) = rows.next().await {
                found.add(&batch.map_err(|error| QueryError::of(error, 0))?)?;
            }
        }
        Ok(found.kept(allowance))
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
