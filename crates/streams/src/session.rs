//! Several subscriptions on one connection, for WebSockets and gRPC's `Follow`.

use std::collections::{BTreeMap, VecDeque};

use futures::StreamExt as _;
use futures::stream::BoxStream;
use tokio::time::Instant;
use tokio_stream::StreamMap;
use watershed_memory::{MemoryBudget, Purpose, STALLED_AFTER};

use crate::Streams;
use crate::error::StreamError;

/// Subscriptions of one connection.
const SUBSCRIPTIONS_MAX: usize = 100;
/// The longest id of a subscription.
const ID_BYTES_MAX: usize = 64;

/// The subscriptions of one connection, with messages of type `T`.
pub struct Session<T> {
    /// The limit for unacknowledged bytes.
    window_bytes: usize,
    open: StreamMap<String, BoxStream<'static, Result<T, StreamError>>>,
    /// The last token of each subscription.
    tokens: BTreeMap<String, Vec<u8>>,
    window: Window,
    named: u64,
    memory: MemoryBudget,
}

/// The sizes of unacknowledged messages, by token.
#[derive(Default)]
struct Window {
    acks: bool,
    full_since: Option<Instant>,
    bytes: usize,
    sent: VecDeque<(Vec<u8>, usize)>,
}

impl<T> Session<T> {
    /// A session without subscriptions.
    #[must_use]
    pub fn new(streams: &Streams) -> Self {
        Self {
            window_bytes: streams.limits().window_bytes,
            memory: streams.memory().clone(),
            open: StreamMap::new(),
            tokens: BTreeMap::new(),
            window: Window::default(),
            named: 0,
        }
    }

    /// Checks the id of a new subscription, or assigns a number.
    ///
    /// # Errors
    /// When the id is too long or in use, or the session is full.
    pub fn admit(&mut self, id: Option<String>) -> Result<String, (String, StreamError)> {
        let id = id.unwrap_or_else(|| {
            self.named += 1;
            self.named.to_string()
        });
        match self.refusal(&id) {
            Some(reason) => Err((id, StreamError::Invalid(reason))),
            None => Ok(id),
        }
    }

    fn refusal(&self, id: &str) -> Option<String> {
        if id.len() > ID_BYTES_MAX {
            return Some(format!("id has {} bytes, limit {ID_BYTES_MAX}", id.len()));
        }
        if self.open.contains_key(id) {
            return Some(format!("id: there is a subscription `{id:.64}` already"));
        }
        let is_full = self.open.len() >= SUBSCRIPTIONS_MAX;
        is_full.then(|| {
            format!("a connection has {SUBSCRIPTIONS_MAX} subscriptions, which is the limit")
        })
    }

    /// Adds a subscription. With `acks`, at most one window is sent ahead of the acknowledgements.
    pub fn open(
        &mut self,
        id: String,
        acks: bool,
        messages: BoxStream<'static, Result<T, StreamError>>,
    ) {
        self.window.acks |= acks;
        self.open.insert(id, messages);
    }

    /// Closes a subscription.
    ///
    /// # Errors
    /// When there is none with this id.
    pub fn unsubscribe(&mut self, id: &str) -> Result<(), StreamError> {
        self.tokens.remove(id);
        let there_is_none =
            || StreamError::Invalid(format!("id: there is no subscription `{id:.64}`"));
        self.open.remove(id).map(drop).ok_or_else(there_is_none)
    }

    /// Acknowledges the message with this token and all before it.
    pub fn acknowledged(&mut self, token: &[u8]) {
        self.window.acknowledged(token);
    }

    /// The next message and the id of its subscription, which an error ends. Waits while the window
    /// is full. Safe to cancel.
    pub async fn next(&mut self) -> (String, Result<T, StreamError>) {
        if self.window.bytes >= self.window_bytes {
            return self.end_one_if_stalled().await;
        }
        self.window.full_since = None;
        match self.open.next().await {
            Some((id, Err(error))) => {
                self.open.remove(&id);
                if !matches!(error, StreamError::Draining) {
                    self.tokens.remove(&id);
                }
                (id, Err(error))
            }
            Some(message) => message,
            None => std::future::pending().await,
        }
    }

    /// A client that does not acknowledge keeps its subscriptions until others need their memory.
    async fn end_one_if_stalled(&mut self) -> (String, Result<T, StreamError>) {
        let since = *self.window.full_since.get_or_insert_with(Instant::now);
        while since.elapsed() < STALLED_AFTER
            || self.is_empty()
            || !self.memory.is_scarce(Purpose::Stream)
        {
            tokio::time::sleep(STALLED_AFTER / 3).await;
        }
        let id = self.open.keys().next().cloned().unwrap_or_default();
        drop(self.unsubscribe(&id));
        let reason = "not enough memory to wait for acknowledgements; acknowledge, then resume from the last token".to_owned();
        (
            id,
            Err(StreamError::Overloaded {
                reason,
                retry_after: STALLED_AFTER,
            }),
        )
    }

    /// Whether no subscription is open.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Records that a message of `bytes` bytes was sent.
    pub fn sent(&mut self, id: &str, token: Vec<u8>, bytes: usize) {
        self.window.sent(token.clone(), bytes);
        self.tokens.insert(id.to_owned(), token);
    }

    /// The last token of each subscription.
    pub fn tokens(&self) -> &BTreeMap<String, Vec<u8>> {
        &self.tokens
    }
}

impl Window {
    fn sent(&mut self, token: Vec<u8>, bytes: usize) {
        if self.acks {
            self.bytes += bytes;
            self.sent.push_back((token, bytes));
        }
    }

    fn acknowledged(&mut self, token: &[u8]) {
        let Some(place) = self.sent.iter().position(|(sent, _)| sent == token) else {
            return;
        };
        self.bytes -= self
            .sent
            .drain(..=place)
            .map(|(_, bytes)| bytes)
            .sum::<usize>();
    }
}
