//! Subscriptions and live queries, independent of the protocol: start, filter, messages, tokens.
//!
//! gRPC, WebSockets and server-sent events only encode the messages. Every message has a resume
//! token. A stream is pulled by its client and delayed rather than dropped: the log is its buffer.
//!
//! An idle stream holds little memory, because its rare work is in boxed futures. `=` and `IN` in a
//! SQL condition narrow the filter, so that the hub's index finds the subscription; the condition
//! itself still decides. Equal subscriptions share their compiled filter, and the results of their work.

mod compile;
mod equal;
mod error;
mod history;
mod interruptions;
mod json;
mod limits;
mod live;
mod matching;
mod message;
mod pace;
mod protobuf;
mod session;
mod start;
mod token;

use std::sync::Arc;

use futures::stream::{self, Stream as FuturesStream};
use prost::Message as _;
use tokio_util::sync::CancellationToken;
use watershed_actors::priority::PRIORITY;
use watershed_actors::{Cursor, Node, OnLag, Pages, ReadError, Step, Subscriber, count_work};
use watershed_memory::{MemoryBudget, Purpose, Reservation};
use watershed_query::Engine;
use watershed_schema::proto::subscribe_request::Start;
use watershed_schema::{Seq, ShardId, TenantId, proto};
use watershed_supervision::boxed;
use xxhash_rust::xxh3::xxh3_64;

use equal::{Equal, Held};
use history::LakeReader;
use interruptions::{Interruptions, Source};
use limits::{Slot, Slots};
use matching::Wanted;
use message::Content;
use pace::Pace;
use start::Starts;
use token::Tokens;

pub use error::StreamError;
pub use json::{JsonEvents, JsonMessage, token_of, token_text};
pub use limits::Limits;
pub use live::{LiveMember, LiveRequest, LiveUpdate};
pub use matching::Found;
pub use message::{CONTENT_BYTES_MAX, Events, Message};
pub use protobuf::ProtobufEvents;
pub use session::Session;

/// After this many events of a shard without a match, the client gets a new token. It limits the
/// events that are read again on resuming.
const PASSED_OVER_MAX: u64 = 10_000;
/// The lag, in events of a shard, at which `on_lag = drop` skips to the tail.
const DROP_BEHIND: u64 = 10_000;
/// The lag at which a stream is a bulk transfer, and the events that count as one piece of it.
const REPLAY_BEHIND: u64 = 10_000;
const PIECE_EVENTS: usize = 128;
/// The memory of an idle subscription, and of its filter as a multiple of the encoded size.
const IDLE_BYTES: usize = 4 << 10;
const FILTER_FACTOR: usize = 16;

/// Opens subscriptions. Cheap to clone.
#[derive(Clone)]
pub struct Streams {
    node: Node,
    tokens: Tokens,
    interruptions: Interruptions,
    slots: Slots,
    pages: Pages,
    engine: Engine,
    filters: Equal<Wanted>,
    live_queries: Equal<live::Group>,
}

/// An open subscription.
pub struct Stream {
    subscriber: Subscriber,
    history: LakeReader,
    wanted: Arc<Held<Wanted>>,
    engine: Engine,
    filter_hash: u64,
    tokens: Tokens,
    /// The positions after the last message.
    cursors: Vec<Cursor>,
    /// A step to handle before reading on.
    waiting: Option<Step>,
    pace: Pace,
    unsent: Option<Unsent>,
    /// The events replayed since the last piece.
    replayed: usize,
    node: Node,
    pages: Pages,
    /// That of a live query belongs to its subscriber.
    slot: Option<Slot>,
    _memory: Reservation,
}

/// The matching events of a step that no message has had space for yet.
struct Unsent {
    shard: ShardId,
    to: Seq,
    found: Vec<Found>,
}

impl Streams {
    /// Streams draw on the memory budget of `engine`, and end when `drain` is cancelled.
    #[must_use]
    pub fn new(
        node: Node,
        engine: Engine,
        cluster_id: u128,
        limits: Limits,
        drain: CancellationToken,
    ) -> Self {
        Self {
            node,
            tokens: Tokens::new(cluster_id),
            interruptions: Interruptions {
                drain,
                is_cut_off: tokio::sync::watch::Sender::new(false),
            },
            slots: Slots::new(limits),
            pages: Pages::new(engine.memory().clone()),
            engine,
            filters: Equal::default(),
            live_queries: Equal::default(),
        }
    }

    /// The limits of streams on this node.
    #[must_use]
    pub fn limits(&self) -> &Limits {
        self.slots.limits()
    }

    /// The budget that unread messages must be charged to.
    #[must_use]
    pub fn memory(&self) -> &MemoryBudget {
        self.engine.memory()
    }

    /// Cancelled when the node shuts down.
    #[must_use]
    pub fn drain(&self) -> &CancellationToken {
        &self.interruptions.drain
    }

    /// While this is set, streams end instead of waiting for events that this node would not get.
    pub fn set_cut_off(&self, is_cut_off: bool) {
        let update = |known: &mut bool| std::mem::replace(known, is_cut_off) != is_cut_off;
        self.interruptions.is_cut_off.send_if_modified(update);
    }

    /// Opens a subscription.
    ///
    /// # Errors
    /// When the request is invalid, a limit is reached, or a shard is unavailable.
    #[boxed]
    pub async fn open(
        &self,
        tenant: TenantId,
        request: proto::SubscribeRequest,
    ) -> Result<Stream, StreamError> {
        self.open_with(tenant, request, true).await
    }

    /// A live query is not `is_ordered`: it merges the shards itself.
    async fn open_with(
        &self,
        tenant: TenantId,
        request: proto::SubscribeRequest,
        is_ordered: bool,
    ) -> Result<Stream, StreamError> {
        if self.drain().is_cancelled() {
            return Err(StreamError::Draining);
        }
        let on_lag = match request.on_lag() {
            proto::OnLag::CatchUp => OnLag::CatchUp,
            proto::OnLag::Drop => OnLag::Drop {
                events: DROP_BEHIND,
            },
        };
        let wanted = request.filter.unwrap_or_default();
        let bytes = IDLE_BYTES + FILTER_FACTOR * wanted.encoded_len();
        let memory = self.memory().reserve(Purpose::Stream, bytes).await?;
        let compiled = self.compiled(&tenant, &wanted).await?;
        let filter = Arc::clone(&compiled.filter);
        let slot = is_ordered.then(|| self.slots.take(&tenant)).transpose()?;
        let filter_hash = hash(&tenant, &wanted);
        let resumed = match &request.start {
            Some(Start::ResumeToken(token)) => self.tokens.read(token, filter_hash)?,
            _ => Vec::new(),
        };
        let starts = Starts {
            node: &self.node,
            engine: &self.engine,
            pages: &self.pages,
            tenant: &tenant,
            is_ordered,
        };
        let course = starts.course(request.start, &resumed).await?;
        let (history, cursors) = (
            LakeReader::new(self, &tenant, &filter),
            course.cursors.clone(),
        );
        let subscriber =
            self.node
                .subscribe(&self.pages, tenant, Arc::clone(&filter), on_lag, course);
        let pace = self.limits().pace();
        let tokens = self.tokens.clone();
        Ok(Stream {
            engine: self.engine.clone(),
            subscriber,
            history,
            wanted: compiled,
            filter_hash,
            tokens,
            cursors,
            waiting: None,
            pace,
            unsent: None,
            replayed: 0,
            node: self.node.clone(),
            pages: self.pages.clone(),
            slot,
            _memory: memory,
        })
    }
}

/// Binds a resume token to its tenant and request.
fn hash(tenant: &TenantId, request: &impl prost::Message) -> u64 {
    let mut bytes = tenant.as_str().as_bytes().to_vec();
    bytes.push(0);
    bytes.extend(request.encode_to_vec());
    xxh3_64(&bytes)
}

impl<E: Events> Source<Message<E>> for Stream {
    fn next(&mut self) -> impl Future<Output = Result<Message<E>, StreamError>> + Send {
        self.message()
    }
}

impl Stream {
    /// The messages of the subscription. The last item is an error.
    pub fn messages<E: Events>(
        self,
        streams: &Streams,
    ) -> impl FuturesStream<Item = Result<Message<E>, StreamError>> + Send + use<E> {
        let first = Message {
            content: Content::Subscribed {
                shards: self.cursors.len(),
            },
            token: self.token(),
        };
        futures::StreamExt::chain(
            stream::once(async move { Ok(first) }),
            streams.interruptions.apply(self),
        )
    }

    /// The next message. It covers skipped positions too, because to the client a message that does
    /// not begin where the last one ended is a hole.
    async fn message<E: Events>(&mut self) -> Result<Message<E>, StreamError> {
        if let Some(unsent) = self.unsent.take() {
            self.subscriber.take_turn().await;
            if let Some(message) = self.deliver(unsent).await? {
                return Ok(message);
            }
        }
        loop {
            let Some(step) = self.step().await? else {
                Box::pin(self.follow_routing()).await?;
                continue;
            };
            let unsent = match step {
                Step::Trimmed { shard, from, to } => {
                    self.history.begin(shard, from, to).await?;
                    continue;
                }
                // The positions before the gap had no match and are not lost.
                gap @ Step::Gap { shard, from, .. } if self.at(shard) != from => {
                    self.waiting = Some(gap);
                    Unsent {
                        shard,
                        to: from,
                        found: Vec::new(),
                    }
                }
                Step::Gap {
                    shard,
                    from,
                    to,
                    reason,
                } => {
                    self.advance(shard, to);
                    return Ok(Message {
                        content: Content::Gap {
                            shard,
                            from,
                            to,
                            reason,
                        },
                        token: self.token(),
                    });
                }
                Step::Events {
                    shard,
                    from,
                    to,
                    blocks,
                } => {
                    let found = self
                        .wanted
                        .select(&self.engine, shard, from..to, blocks)
                        .await?;
                    // A client that resumes must not have to read the same files again.
                    let is_costly = self.history.is_reading(shard)
                        || self.cursors.len() > 1 && self.history.has_finished(shard);
                    if found.is_empty() && !is_costly && to.0 - self.at(shard).0 < PASSED_OVER_MAX {
                        continue;
                    }
                    Unsent { shard, to, found }
                }
            };
            if let Some(message) = self.deliver(unsent).await? {
                return Ok(message);
            }
        }
    }

    /// Continues in the shards that the tenant has now.
    async fn follow_routing(&mut self) -> Result<(), StreamError> {
        let starts = Starts {
            node: &self.node,
            engine: &self.engine,
            pages: &self.pages,
            tenant: self.subscriber.tenant(),
            is_ordered: true,
        };
        let start = Some(Start::ResumeToken(Default::default()));
        let course = starts.course(start, &self.subscriber.cursors()).await?;
        for cursor in &course.cursors {
            if self.cursors.iter().all(|known| known.shard != cursor.shard) {
                self.cursors.push(cursor.clone());
            }
        }
        self.subscriber.follow(course);
        Ok(())
    }

    /// `None` if the tenant's shards have changed.
    async fn step(&mut self) -> Result<Option<Step>, StreamError> {
        if let Some(step) = self.waiting.take() {
            return Ok(Some(step));
        }
        loop {
            let step = match self.history.next().await? {
                Some(step) => step,
                None => match self.subscriber.next().await {
                    Err(ReadError::Rerouted) => return Ok(None),
                    step => step?,
                },
            };
            // Not even a condition may see deleted events: its error could quote them.
            if let Step::Events {
                shard,
                from,
                blocks,
                ..
            } = &step
                && !blocks.is_empty()
                && self.rewind_if_erased(*shard, *from).await?
            {
                continue;
            }
            return Ok(Some(step));
        }
    }

    /// After a deletion, discards what was read of the shard and returns to `from`.
    async fn rewind_if_erased(&mut self, shard: ShardId, from: Seq) -> Result<bool, StreamError> {
        let is_erased = self.subscriber.rewind_if_erased(shard, from).await?;
        if is_erased {
            self.history.discard(shard);
        }
        Ok(is_erased)
    }

    /// A message that continues the shard with as many of the events as fit. The rest stays unsent.
    /// `None` if a deletion makes it necessary to read them again.
    async fn deliver<E: Events>(
        &mut self,
        mut unsent: Unsent,
    ) -> Result<Option<Message<E>>, StreamError> {
        let (shard, from) = (unsent.shard, self.at(unsent.shard));
        let tail = self.node.shards()[usize::from(shard.0)].positions().tail();
        if tail.0.saturating_sub(from.0) > REPLAY_BEHIND {
            self.replayed += unsent
                .found
                .iter()
                .map(|found| found.wanted.len())
                .sum::<usize>();
            if self.replayed >= PIECE_EVENTS {
                self.replayed = 0;
                PRIORITY.next_piece().await;
            }
        }
        let (events, count) = self.encode::<E>(shard, &unsent.found)?;
        let rest = matching::remove_first(&mut unsent.found, count);
        let to = rest.unwrap_or(unsent.to);
        let unsent = rest.map(|_| unsent);
        self.pace.take(count).await;
        if count > 0 && self.rewind_if_erased(shard, from).await? {
            return Ok(None);
        }
        self.unsent = unsent;
        self.advance(shard, to);
        Ok(Some(Message {
            content: Content::Events {
                shard,
                from,
                to,
                events,
            },
            token: self.token(),
        }))
    }

    /// As [`Events::encode`], once for all streams that get the same events.
    fn encode<E: Events>(
        &self,
        shard: ShardId,
        found: &[Found],
    ) -> Result<(E, usize), StreamError> {
        let results = self.pages.results();
        let is_shared = !found.is_empty() && self.slot.as_ref().is_some_and(Slot::has_company);
        let name = is_shared.then(|| matching::name::<E>(results, shard, found, 0));
        if let Some(known) = name.and_then(|name| results.get(name)) {
            return Ok(known);
        }
        count_work("encoding");
        let encoded = E::encode(shard, found)?;
        if let Some(name) = name {
            results.keep(name, encoded.clone(), encoded.0.bytes());
        }
        Ok(encoded)
    }

    fn at(&self, shard: ShardId) -> Seq {
        let cursor = self.cursors.iter().find(|cursor| cursor.shard == shard);
        cursor
            .expect("invariant: a step is of a shard that is followed")
            .next
    }

    fn advance(&mut self, shard: ShardId, to: Seq) {
        if let Some(cursor) = self.cursors.iter_mut().find(|cursor| cursor.shard == shard) {
            cursor.next = to;
        }
    }

    fn token(&self) -> Vec<u8> {
        self.tokens.write(&self.cursors, self.filter_hash)
    }
}
