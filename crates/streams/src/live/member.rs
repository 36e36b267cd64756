//! A subscriber of a live query. It follows the [`Feed`] of equal queries while it can, and otherwise runs its own.
//!
//! **Invariant:** it changes between the two only at a place that both have. A place is the content of a
//! token, from which any query continues in the same way. Only the counts of late and lost events are its own.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use futures::StreamExt as _;
use futures::stream::BoxStream;
use prost::Message as _;
use watershed_schema::TenantId;
use watershed_schema::proto::subscribe_request::Start;
use watershed_supervision::boxed;

use super::feed::{Feed, Group, Next};
use super::{Live, LiveRequest, LiveUpdate};
use crate::Streams;
use crate::equal::Held;
use crate::error::StreamError;
use crate::interruptions::Source;
use crate::limits::Slot;
use crate::token::LivePlace;

/// A live query of one subscriber.
pub struct LiveMember {
    streams: Streams,
    tenant: TenantId,
    request: LiveRequest,
    query_hash: u64,
    schema: SchemaRef,
    group: Arc<Held<Group>>,
    /// After its last update.
    place: LivePlace,
    way: Way,
    /// After it has left a feed, it computes one update itself. That one may be an error.
    may_share: bool,
    _slot: Slot,
}

enum Way {
    Own(Box<Live>),
    /// With the number of its next update, and the feed's counts at its place.
    Shared(Arc<Feed>, usize, [u64; 2]),
    Left,
}

impl Streams {
    /// Starts or resumes a live query.
    ///
    /// # Errors
    /// When the query is invalid, or its subscription cannot be opened.
    #[boxed]
    pub async fn live(
        &self,
        tenant: TenantId,
        request: LiveRequest,
    ) -> Result<LiveMember, StreamError> {
        let slot = self.slots.take(&tenant)?;
        let mut live = Box::new(self.start_live(tenant.clone(), request.clone()).await?);
        let asked = (tenant.clone(), request.query().encode_to_vec());
        Ok(LiveMember {
            streams: self.clone(),
            tenant,
            request,
            query_hash: live.query_hash,
            schema: live.schema(),
            group: self.live_queries.share(asked, Group::default()),
            place: live.place(),
            way: Way::Own(live),
            may_share: true,
            _slot: slot,
        })
    }
}

impl Source<LiveUpdate> for LiveMember {
    async fn next(&mut self) -> Result<LiveUpdate, StreamError> {
        let rows = self.rows().await?;
        self.may_share = true;
        let (late, lost) = self.counts();
        let token = self.token();
        Ok(LiveUpdate {
            rows,
            late,
            lost,
            token,
        })
    }
}

impl LiveMember {
    pub fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    /// A token that resumes after the last update.
    pub fn token(&self) -> Vec<u8> {
        self.streams.tokens.write_live(&self.place, self.query_hash)
    }

    /// The totals of late and of lost events.
    pub fn counts(&self) -> (u64, u64) {
        (self.place.late, self.place.lost)
    }

    /// The updates. The last item is an error.
    pub fn updates(self, streams: &Streams) -> BoxStream<'static, Result<LiveUpdate, StreamError>> {
        streams.interruptions.apply(self).boxed()
    }

    async fn rows(&mut self) -> Result<Vec<RecordBatch>, StreamError> {
        loop {
            self.share(true);
            match &mut self.way {
                Way::Own(live) => {
                    let (rows, place) = Box::pin(live.rows()).await?;
                    // The feed may have come to its place meanwhile.
                    if !self.share(false) {
                        self.place = place;
                        return Ok(rows);
                    }
                }
                Way::Shared(feed, number, counts) => {
                    let mut woken = None;
                    let next = feed.next(*number, || {
                        let (turn, future) = self.streams.node.turn(self.tenant.clone());
                        woken = Some(future);
                        turn
                    });
                    match (next, woken) {
                        (Next::Later, Some(woken)) => woken.await,
                        (Next::Update(update), _) if update.deletions.are_all().await? => {
                            let new = &update.place;
                            let [late, lost] = std::mem::replace(counts, [new.late, new.lost]);
                            self.place = LivePlace {
                                late: self.place.late + new.late.saturating_sub(late),
                                lost: self.place.lost + new.lost.saturating_sub(lost),
                                ..new.clone()
                            };
                            *number += 1;
                            return Ok(update.rows.clone());
                        }
                        (Next::Update(_), _) => {
                            feed.discard(*number);
                            self.way = Way::Left;
                        }
                        _ => self.way = Way::Left,
                    }
                }
                Way::Left => {
                    let mut request = self.request.clone();
                    request.request.start = Some(Start::ResumeToken(self.token().into()));
                    let live = self
                        .streams
                        .start_live(self.tenant.clone(), request)
                        .await?;
                    (self.way, self.may_share) = (Way::Own(Box::new(live)), false);
                }
            }
        }
    }

    /// Joins the feed if that has its place. Without a feed, its own query becomes one if it `is_at_place`.
    fn share(&mut self, is_at_place: bool) -> bool {
        if !(matches!(self.way, Way::Own(_)) && self.may_share && self.group.is_shared()) {
            return false;
        }
        let mut known = self.group.0.lock();
        if let Some(feed) = known.upgrade().filter(|feed| !feed.has_ended()) {
            if let Some((number, counts)) = feed.find(&self.place) {
                self.way = Way::Shared(feed, number, counts);
            }
        } else if is_at_place && let Way::Own(live) = std::mem::replace(&mut self.way, Way::Left) {
            let feed = Arc::new(Feed::start(live));
            *known = Arc::downgrade(&feed);
            self.way = Way::Shared(feed, 0, [self.place.late, self.place.lost]);
        }
        matches!(self.way, Way::Shared(..))
    }
}
