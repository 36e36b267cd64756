//! A subscription as the input of a live query.

use futures::stream::{self, Stream as FuturesStream};
use watershed_actors::{Cursor, Node, Step};

use super::Progress;
use crate::{Stream, StreamError};

impl Stream {
    /// The tails of the shards that are ahead of the stream, as far as this node knows.
    pub(super) fn behind(&self, node: &Node) -> Vec<Cursor> {
        let tail = |cursor: &&Cursor| {
            Some(
                node.shards()
                    .get(usize::from(cursor.shard.0))?
                    .positions()
                    .tail(),
            )
        };
        let ahead = |cursor: &Cursor| tail(&cursor).filter(|tail| *tail > cursor.next);
        self.cursors
            .iter()
            .filter_map(|cursor| {
                Some(Cursor {
                    shard: cursor.shard,
                    next: ahead(cursor)?,
                })
            })
            .collect()
    }

    /// Every step, also those without a match. The last item is an error, unless the tenant's shards change.
    pub(super) fn steps(
        self,
        behind: Vec<Cursor>,
    ) -> impl FuturesStream<Item = Result<Progress, StreamError>> + Send + 'static {
        stream::unfold(Some((self, behind)), |state| async move {
            let (mut stream, mut behind) = state?;
            match stream.progress(&mut behind).await {
                Ok(progress) => Some((Ok(progress?), Some((stream, behind)))),
                Err(error) => Some((Err(error), None)),
            }
        })
    }

    async fn progress(
        &mut self,
        behind: &mut Vec<Cursor>,
    ) -> Result<Option<Progress>, StreamError> {
        loop {
            let Some(step) = self.step().await? else {
                return Ok(None);
            };
            let (shard, found, lost, to) = match step {
                Step::Trimmed { shard, from, to } => {
                    self.history.begin(shard, from, to).await?;
                    continue;
                }
                Step::Gap {
                    shard, from, to, ..
                } => (shard, Vec::new(), from..to, to),
                Step::Events {
                    shard,
                    from,
                    to,
                    blocks,
                } => (
                    shard,
                    self.wanted
                        .select(&self.engine, shard, from..to, blocks)
                        .await?,
                    to..to,
                    to,
                ),
            };
            let is_behind = |cursor: &Cursor| {
                self.history.is_reading(cursor.shard)
                    || self
                        .subscriber
                        .position(cursor.shard)
                        .is_some_and(|at| at < cursor.next)
            };
            behind.retain(is_behind);
            return Ok(Some(Progress {
                shard,
                found,
                lost,
                to,
                behind: behind.iter().map(|cursor| cursor.shard).collect(),
            }));
        }
    }
}
