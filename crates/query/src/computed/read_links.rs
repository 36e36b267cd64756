//! Reads the links of the events that a node has not seen yet.

use std::sync::Arc;
use std::time::{Duration, Instant};

use arrow::array::{AsArray as _, RecordBatch};
use arrow::datatypes::TimestampMicrosecondType;
use datafusion::error::DataFusionError;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::logical_expr::Expr;
use datafusion::prelude::{col, lit};
use futures::TryStreamExt as _;
use watershed_lake::{FileFilter, FileToRead, Since, Version, Watermark};
use watershed_memory::Purpose;
use watershed_schema::{Column, EventType, Seq, ShardId};

use super::packings::Packings;
use crate::functions::JSON_GET;
use crate::packs::Pack;
use crate::persons::{Known, Links};
use crate::runtime::{Attempts, cores};
use crate::scan::events::{Events, LAG_EVENTS_MAX};
use crate::session::{self, Executable};
use crate::timelines::PARTS;
use crate::{Engine, HotRange, Progress, QueryError};

/// The reading outlives the query that started it, so a long history is read only once.
const DEADLINE: Duration = Duration::from_secs(3_600);
/// Links that did not fit are not read again for this long.
const OVERFLOW_PAUSE: Duration = Duration::from_secs(3_600);
/// Another query holds the links for longer only while it reads many.
const UPDATE_WAIT: Duration = Duration::from_millis(100);

/// The two kinds of event that link.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    BothIds,
    Alias,
}

impl Kind {
    pub(super) const ALL: [Self; 2] = [Self::BothIds, Self::Alias];

    /// The anonymous id of such an event, and the condition for being one.
    pub(super) fn parts(self) -> (Expr, Expr) {
        let column = |column: Column| col(column.name());
        match self {
            Self::BothIds => (
                column(Column::AnonymousId),
                column(Column::AnonymousId).is_not_null(),
            ),
            Self::Alias => (
                JSON_GET.call(vec![column(Column::Data), lit("previousId")]),
                (column(Column::EventType).eq(lit(EventType::Track.as_str())))
                    .and(column(Column::EventName).eq(lit("alias"))),
            ),
        }
    }
}

impl Engine {
    /// The links of these events, or of later ones too.
    pub(crate) async fn links(&self, mut events: Events) -> Result<Arc<Links>, QueryError> {
        let mut known = self.link_cache.slot(&events.tenant).lock_owned().await;
        if (known.overflowed).is_some_and(|at| at.elapsed() < OVERFLOW_PAUSE) {
            return Err(QueryError::Links);
        }
        let expired = events
            .tails
            .iter()
            .map(|tail| self.hot.expired(tail.shard).0)
            .sum();
        if expired > known.expired {
            *known = Known {
                expired,
                ..self.link_cache.empty()
            };
        }
        events = match unseen_in_hot_tier(&events, &known) {
            Some(hot) if events.pending.is_some() => {
                if known.seen.is_empty() {
                    // Any deletion in the lake's history then counts as a change.
                    known.lake = Some(Version::of(&[]));
                }
                hot
            }
            hot => self.compare(events.with_lake().await?, hot, &mut known),
        };
        if has_all(&events, &known) {
            known.lake_changed = events.lake_changed;
            return Ok(Arc::clone(&known.links));
        }
        (events.is_of_all_time, events.progress) = (true, Progress::default());
        let engine = self.watched(Progress::default());
        let reading = self.spawn(Purpose::Query, DEADLINE, async move {
            let mut attempts = Attempts::begin();
            loop {
                match Box::pin(engine.read_links(&events, &mut known)).await {
                    Ok(()) => return Ok(Arc::clone(&known.links)),
                    Err(error) if !error.is_trimmed() && attempts.should_retry(&error) => {}
                    Err(error @ (QueryError::Links | QueryError::LinksBusy)) => {
                        *known = engine.link_cache.empty();
                        if matches!(error, QueryError::Links) {
                            let tenant = events.tenant.as_str();
                            tracing::warn!(tenant, "{error}, so each query reads them again");
                            known.overflowed = Some(Instant::now());
                        }
                        return Err(error);
                    }
                    Err(error) => return Err(error),
                }
            }
        });
        (tokio::spawn(reading.result()).await).map_err(QueryError::internal)?
    }

    /// Whether [`Self::links`] would read only the events that are new.
    pub(super) async fn has_links(&self, events: &Events) -> bool {
        let slot = self.link_cache.slot(&events.tenant);
        let is_valid =
            |version: &Version| version.since(events.tables(), &events.tenant) != Since::Changed;
        let known = tokio::time::timeout(UPDATE_WAIT, slot.lock()).await;
        known.is_ok_and(|known| !known.seen.is_empty() && known.lake.as_ref().is_some_and(is_valid))
    }

    /// Forgets the links if the lake has changed. Returns the events to read: `hot`, if that is little and enough.
    fn compare(&self, events: Events, hot: Option<Events>, known: &mut Known) -> Events {
        let since =
            (known.lake.as_ref()).map(|version| version.since(events.tables(), &events.tenant));
        if since == Some(Since::Changed) {
            *known = Known {
                expired: known.expired,
                ..self.link_cache.empty()
            };
        }
        if !(has_all(&events, known) && since == Some(Since::Older)) {
            known.lake = Some(Version::of(events.tables()));
        }
        let is_short = |range: &HotRange| range.to.0 - range.trimmed.0 <= LAG_EVENTS_MAX;
        let continues = since == Some(Since::Appended) && !known.seen.is_empty();
        hot.filter(|hot| continues && hot.ranges.iter().all(is_short))
            .unwrap_or(events)
    }

    /// Reading a link twice changes nothing, so a failed attempt needs no undoing.
    async fn read_links(&self, events: &Events, known: &mut Known) -> Result<(), QueryError> {
        let unseen = |range: &HotRange| HotRange {
            trimmed: range.trimmed.max(position(&known.seen, range.shard)),
            ..*range
        };
        let ranges = events.ranges.iter().map(unseen);
        let ranges: Vec<_> = ranges.filter(|range| range.trimmed < range.to).collect();
        // The hot tier comes first, before it is trimmed.
        for kind in Kind::ALL {
            if !ranges.is_empty() {
                let no_files = vec![Vec::new(); events.tables().len()];
                let part = events.restricted(ranges.clone(), no_files);
                self.read_part(part, kind, Seq::FIRST, known).await?;
            }
        }
        let archived = events.pinned.iter().flat_map(|view| &view.watermark);
        let behind: Watermark = archived
            .map(|(shard, end)| (*shard, position(&known.seen, *shard), *end))
            .filter_map(|(shard, seen, end)| (seen < end).then_some((shard, seen)))
            .collect();
        if let Some(from) = behind.values().min() {
            for kind in Kind::ALL {
                let files = files(events, kind, &behind).await?;
                if files.iter().any(|files| !files.is_empty()) {
                    let part = events.restricted(Vec::new(), files);
                    match *from {
                        Seq::FIRST => Box::pin(self.read_packs(part, kind, known)).await?,
                        from => self.read_part(part, kind, from, known).await?,
                    }
                }
            }
        }
        for (shard, end) in ends(events) {
            known
                .seen
                .insert(shard, end.max(position(&known.seen, shard)));
        }
        known.lake_changed = events.lake_changed;
        Ok(())
    }

    /// Reads whole files, whose states are cached.
    async fn read_packs(
        &self,
        files: Events,
        kind: Kind,
        known: &mut Known,
    ) -> Result<(), QueryError> {
        let of = |error| QueryError::of(error, self.limits.memory_bytes);
        let all = Packings::of(self, files).map_err(of)?;
        let mut take =
            |_, pack: &Pack<'_>| match Links::learn_pack(&mut known.links, pack, &(0..PARTS))
                .map_err(of)?
            {
                true => self.link_cache.fit(Arc::make_mut(&mut known.links)),
                false => Ok(()),
            };
        all.read(vec![all.links(kind).map_err(of)?], &mut take)
            .await
    }

    async fn read_part(
        &self,
        part: Events,
        kind: Kind,
        from: Seq,
        known: &mut Known,
    ) -> Result<(), QueryError> {
        let of = |error| QueryError::of(error, self.limits.memory_bytes);
        let is_new = match from > Seq::FIRST {
            true => col(Column::Sequence.name()).gt_eq(lit(from.0.cast_signed())),
            false => lit(true),
        };
        let mut rows = self.link_rows(part, kind, is_new).await.map_err(of)?;
        while let Some(batch) = rows.try_next().await.map_err(of)? {
            if add(&mut known.links, &batch) {
                self.link_cache.fit(Arc::make_mut(&mut known.links))?;
            }
        }
        Ok(())
    }

    /// The anonymous id, the user and the time of the events of this kind that meet a condition.
    pub(super) async fn link_rows(
        &self,
        events: Events,
        kind: Kind,
        condition: Expr,
    ) -> Result<SendableRecordBatchStream, DataFusionError> {
        let ((anonymous, is_of_kind), user) = (kind.parts(), col(Column::ActorId.name()));
        let plan = session::for_queries(self.limits.memory_bytes, cores())?
            .read_table(Arc::new(events))?
            .filter(is_of_kind.and(condition).and(user.clone().is_not_null()))?
            .select([anonymous, user, col(Column::Timestamp.name())])
            .map(Executable::of)?;
        plan.await?.execute()
    }
}

/// Returns whether the links have changed.
pub(super) fn add(links: &mut Arc<Links>, rows: &RecordBatch) -> bool {
    let [devices, users] = [0, 1].map(|at| rows.column(at).as_string::<i32>());
    let times = rows.column(2).as_primitive::<TimestampMicrosecondType>();
    let mut has_changed = false;
    for ((device, user), at_us) in devices.iter().zip(users).zip(times) {
        let at_us = at_us.unwrap_or(i64::MAX);
        if let Some((device, user)) = device.zip(user) {
            has_changed |= Links::learn(links, device, user, at_us);
        }
    }
    has_changed
}

fn position(positions: &Watermark, shard: ShardId) -> Seq {
    positions.get(&shard).copied().unwrap_or(Seq::FIRST)
}

fn has_all(events: &Events, known: &Known) -> bool {
    ends(events).all(|(shard, end)| end <= position(&known.seen, shard))
}

/// The events that were not read yet, if the hot tier has them all and none was deleted since.
fn unseen_in_hot_tier(events: &Events, known: &Known) -> Option<Events> {
    let seen = |tail: &HotRange| position(&known.seen, tail.shard);
    let is_hot = events.tails.iter().all(|tail| tail.trimmed <= seen(tail));
    (is_hot && events.lake_changed == known.lake_changed)
        .then(|| events.hot_from(events.tails.iter().map(seen)))
}

/// The ends of the events in both tiers.
fn ends(events: &Events) -> impl Iterator<Item = (ShardId, Seq)> {
    let archived = events.pinned.iter().flat_map(|view| view.watermark.clone());
    archived.chain(events.ranges.iter().map(|range| (range.shard, range.to)))
}

/// For each table, the files that may have such links at or after the positions `behind`.
async fn files(
    events: &Events,
    kind: Kind,
    behind: &Watermark,
) -> Result<Vec<Vec<FileToRead>>, QueryError> {
    let mut filter = FileFilter {
        tenant: Some(events.tenant.as_str().to_owned()),
        ..FileFilter::default()
    };
    let linked = match kind {
        Kind::BothIds => Column::AnonymousId,
        Kind::Alias => {
            filter.event_types = vec![EventType::Track.as_str().to_owned()];
            Column::Data
        }
    };
    let is_wanted = |file: &FileToRead| {
        let known = &file.statistics;
        let has_unseen = |(shard, seen): (&ShardId, &Seq)| {
            let shards = known.range(Column::Shard);
            shards.is_none_or(|(first, last)| (first..=last).contains(&i64::from(shard.0)))
                && (known.range(Column::Sequence))
                    .is_none_or(|(_, last)| last >= seen.0.cast_signed())
        };
        !(known.is_all_null(Column::ActorId) || known.is_all_null(linked))
            && behind.iter().any(has_unseen)
    };
    let mut files = Vec::new();
    for table in events.tables() {
        let mut of_table = table.files(&filter).await?;
        of_table.retain(is_wanted);
        files.push(of_table);
    }
    Ok(files)
}
