//! The start position of a subscription in each shard.

use futures::future::try_join_all;
use watershed_actors::{Course, Cursor, Layout, Node, Pages, ReadError, ShardHandle};
use watershed_hot::ScanRequest;
use watershed_lake::ShardRows;
use watershed_query::Engine;
use watershed_schema::proto::subscribe_request::Start;
use watershed_schema::{Column, Row, Seq, TenantId, Value};

use crate::error::StreamError;

/// Finds the starts of one tenant's stream.
pub(super) struct Starts<'a> {
    pub(super) node: &'a Node,
    pub(super) engine: &'a Engine,
    pub(super) pages: &'a Pages,
    pub(super) tenant: &'a TenantId,
    /// Whether keys that move to another shard must keep their order.
    pub(super) is_ordered: bool,
}

impl Starts<'_> {
    /// Every shard that may hold the tenant's events. `resumed` has the positions of a token.
    pub(super) async fn course(
        &self,
        start: Option<Start>,
        resumed: &[Cursor],
    ) -> Result<Course, StreamError> {
        let routing = self.node.fresh_routing().await?;
        let history = routing.history(self.tenant);
        let homes = routing.query_shards(self.tenant, None).into_iter();
        let shards = Vec::from_iter(homes.map(|shard| &self.node.shards()[usize::from(shard.0)]));
        let mut cursors = Vec::new();
        for shard in &shards {
            let known = resumed
                .iter()
                .find(|cursor| cursor.shard == shard.id())
                .map(|cursor| cursor.next);
            let next = match (&start, known) {
                (Some(Start::ResumeToken(_)), Some(next)) => within(shard, next).await?,
                (Some(Start::ResumeToken(_)), None) => {
                    let mut periods = history.iter();
                    match periods.find(|period| period.layout.shards().contains(&shard.id())) {
                        Some(first) if first.since > 0 => shard.start_of(first.since).await?,
                        _ => Seq::FIRST,
                    }
                }
                (Some(Start::Earliest(_)), _) if self.engine.has_lake() => {
                    shard.read_index().await?.expired()
                }
                (Some(Start::Earliest(_)), _) => shard.read_index().await?.first(),
                (Some(Start::TimestampUs(from_us)), _) => self.first_at(shard, *from_us).await?,
                (Some(Start::Now(_)) | None, _) => shard.read_index().await?.tail(),
            };
            cursors.push(Cursor {
                shard: shard.id(),
                next,
            });
        }
        let mut course = Course {
            cursors,
            generation: routing.generation(),
            ..Course::default()
        };
        for (earlier, period) in history.iter().zip(&history[1..]) {
            if self.is_ordered && matches!(period.layout, Layout::Listed(_)) {
                let both = [earlier.layout.shards(), period.layout.shards()].concat();
                let concerned = shards.iter().filter(|shard| both.contains(&shard.id()));
                let starts = Vec::from_iter(concerned.map(|shard| start_of(shard, period.since)));
                course.cuts.push_back(try_join_all(starts).await?);
            }
        }
        Ok(course)
    }

    /// The first event at or after a time: in the lake where the hot tier begins later, else in the hot tier.
    async fn first_at(&self, shard: &ShardHandle, from_us: i64) -> Result<Seq, StreamError> {
        let positions = shard.read_index().await?;
        let (mut next, tail) = (positions.expired(), positions.tail());
        while next < tail {
            let request = ScanRequest {
                tenant: Some(self.tenant.clone()),
                min_ts_us: Some(from_us),
                ..ScanRequest::from(next)
            };
            let (pages, handle) = (self.pages, (*shard).clone());
            let read = Box::pin(async move { handle.read(request).await });
            let page = match pages.limited(shard.is_here(), read).await? {
                Ok(page) => page,
                Err(ReadError::Trimmed { first: to }) => {
                    let tenant = self.tenant.clone();
                    let trimmed = ShardRows {
                        tenant,
                        shard: shard.id(),
                        from: next,
                        to,
                        from_us: Some(from_us),
                    };
                    let search = self.engine.first_in_lake(trimmed);
                    if let Some(seq) = pages.limited(false, search).await?? {
                        return Ok(seq);
                    }
                    next = to;
                    continue;
                }
                Err(error) => return Err(error.into()),
            };
            for (first, batch) in &page.blocks {
                let found = batch
                    .rows()
                    .enumerate()
                    .map(|(index, row)| (Seq(first.0 + index as u64), row));
                if let Some((seq, _)) = found
                    .filter(|(seq, _)| *seq >= next)
                    .find(|(_, row)| is_late(row, from_us))
                {
                    return Ok(seq);
                }
            }
            next = page.next;
        }
        Ok(tail)
    }
}

async fn start_of(shard: &ShardHandle, generation: u64) -> Result<Cursor, ReadError> {
    Ok(Cursor {
        shard: shard.id(),
        next: shard.start_of(generation).await?,
    })
}

/// A token from the future belongs to another history of this shard. This replica may be behind the one that gave it.
pub(super) async fn within(shard: &ShardHandle, next: Seq) -> Result<Seq, StreamError> {
    let here = shard.positions().tail();
    let tail = if next <= here {
        here
    } else {
        shard.read_index().await?.tail()
    };
    let ahead = || {
        StreamError::Invalid(format!(
            "resume_token: shard {} is at {tail}, the token at {next}",
            shard.id()
        ))
    };
    if next <= tail { Ok(next) } else { Err(ahead()) }
}

fn is_late(row: &Row<'_>, from_us: i64) -> bool {
    row.get(Column::Timestamp)
        .ok()
        .flatten()
        .and_then(Value::as_int)
        .is_some_and(|at| at >= from_us)
}
