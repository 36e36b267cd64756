//! A subscription that yields single events, each with the token to resume after it.

use std::collections::VecDeque;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures::{Stream, StreamExt as _};
use serde::de::DeserializeOwned;
use tonic::Status;
use watershed_schema::EventType;
use watershed_schema::sql::literal;

use crate::sender::ErrorHandler;
use crate::subscription::Update;
use crate::{
    Client, Cursor, Error, Event, Filter, GapReason, Item, NoStart, OnLag, Start, Subscription,
    decode,
};

/// Options of a subscription; see [`Client::follow`].
#[derive(Debug)]
#[must_use = "call `typed` or `events` to subscribe"]
pub struct Follow {
    client: Client,
    filter: Filter,
    cursor: Result<Cursor, NoStart>,
    on_lag: OnLag,
}

impl Client {
    /// Follows the events of a topic, `TYPE.NAME`: `track.Order Completed`, `cdc.orders.**`, or with
    /// a prefix of the name `track.Order*`. Without a type, the name may be of any type. The
    /// subscription reconnects by itself. Unless it has another start, it begins when it is first polled.
    pub fn follow(&self, topic: &str) -> Follow {
        self.follow_filter(filter_of(topic))
    }

    /// Like [`Self::follow`], for any filter.
    pub fn follow_filter(&self, filter: Filter) -> Follow {
        Follow {
            client: self.clone(),
            filter,
            cursor: Ok(Start::Now.into()),
            on_lag: OnLag::CatchUp,
        }
    }
}

fn filter_of(topic: &str) -> Filter {
    let typed = topic.split_once('.');
    let typed = typed.filter(|(head, _)| EventType::from_name(head).is_some());
    let (event_type, name) = typed.map_or((None, topic), |(head, name)| (Some(head), name));
    let is_in_topic = |next: char| next.is_ascii_alphanumeric() || "_-.".contains(next);
    let is_pattern = matches!(name.rsplit('.').next(), Some("*" | "**" | ">" | ""));
    let where_sql = match name.strip_suffix('*') {
        Some(prefix) if !is_pattern => format!(
            "(starts_with(event_name, {0}) OR starts_with(regexp_replace(event_name, '[^A-Za-z0-9_.-]', '_', 'g'), {0}))",
            literal(prefix)
        ),
        _ if is_pattern || event_type.is_some() && name.chars().all(is_in_topic) => {
            let topics = vec![topic.to_owned()];
            return Filter {
                topics,
                ..Filter::default()
            };
        }
        _ => format!("event_name = {}", literal(name)),
    };
    Filter {
        event_types: event_type.into_iter().map(str::to_owned).collect(),
        where_sql,
        ..Filter::default()
    }
}

impl Follow {
    /// Adds a SQL condition.
    pub fn filter(mut self, condition: &str) -> Self {
        self.filter.where_sql = match self.filter.where_sql.as_str() {
            "" => condition.to_owned(),
            earlier => format!("({earlier}) AND ({condition})"),
        };
        self
    }

    /// Sets the start.
    pub fn start(mut self, start: impl Into<Cursor>) -> Self {
        self.cursor = Ok(start.into());
        self
    }

    /// Continues after the event that had this [`Followed::resume_token`], with the same topic and
    /// filter. Also accepts `earliest`, `now` and an RFC 3339 time; empty text changes nothing.
    pub fn resume_from(mut self, token: impl AsRef<str>) -> Self {
        if !token.as_ref().is_empty() {
            self.cursor = token.as_ref().parse();
        }
        self
    }

    /// Sets the behaviour of a subscription that falls behind.
    pub fn on_lag(mut self, on_lag: OnLag) -> Self {
        self.on_lag = on_lag;
        self
    }

    /// Subscribes, and deserializes each event's `properties` as `T`.
    pub fn typed<T: DeserializeOwned>(self) -> Following<T> {
        let cursor = self.cursor.clone().unwrap_or_else(|_| Start::Now.into());
        let subscription = match self.cursor {
            Ok(cursor) => Ok(self
                .client
                .subscribe_with(self.filter, cursor.start, self.on_lag)),
            Err(error) => Err(Some(error)),
        };
        Following {
            subscription,
            on_error: self.client.sender.on_error(),
            cursor,
            pending: VecDeque::new(),
            shard: 0,
            after: Start::Now,
            properties: PhantomData,
        }
    }

    /// Subscribes without reading the properties.
    pub fn events(self) -> Following<serde::de::IgnoredAny> {
        self.typed()
    }
}

/// One event of a subscription. Dereferences to its properties; one that has the name of a field
/// of this struct is read as `properties.NAME`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Followed<T> {
    /// The column `properties`; an event without it reads as `{}`.
    pub properties: T,
    /// All columns.
    pub event: Box<Event>,
    /// The same as [`Self::resume_token`].
    #[deprecated(
        note = "this hides a property named `token`: use `resume_token()` or `properties.token`"
    )]
    pub token: String,
}

impl<T> Followed<T> {
    /// Resumes after this event; see [`Follow::resume_from`].
    #[must_use]
    #[expect(deprecated, reason = "this replaces the field")]
    pub fn resume_token(&self) -> &str {
        &self.token
    }
}

impl<T> std::ops::Deref for Followed<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.properties
    }
}

/// A stream of events. It continues after an event that does not deserialize and after a gap
/// ([`Error::is_gap`]); other errors end it.
#[derive(Debug)]
#[must_use = "a subscription does nothing unless it is polled"]
pub struct Following<T> {
    subscription: Result<Subscription, Option<NoStart>>,
    on_error: ErrorHandler,
    cursor: Cursor,
    /// The rest of the current message, its shard, and the position after it.
    pending: VecDeque<(u64, Event)>,
    shard: u32,
    after: Start,
    properties: PhantomData<fn() -> T>,
}

impl<T: DeserializeOwned> Following<T> {
    /// Waits for the next event. Cancelling the call loses nothing.
    pub async fn next(&mut self) -> Option<Result<Followed<T>, Error>> {
        futures::StreamExt::next(self).await
    }

    /// Returns the token that resumes after everything that was yielded, errors included.
    #[must_use]
    pub fn token(&self) -> String {
        self.cursor.to_string()
    }

    fn receive(&mut self, item: Item) -> Result<(), Error> {
        let consumed = self.cursor.consumed.get(&item.shard).copied();
        let last = item.events.last().map(|(seq, _)| *seq);
        self.pending = item
            .events
            .into_iter()
            .filter(|(seq, _)| Some(*seq) > consumed)
            .collect();
        self.shard = item.shard;
        self.after = Start::Token(item.resume_token);
        if self.pending.is_empty() {
            self.cursor.start = self.after.clone();
            if last == consumed {
                self.cursor.consumed.remove(&item.shard);
            }
        }
        let Some(lost) = item.lost else { return Ok(()) };
        let reason = match lost.reason {
            GapReason::PassedOver => "the subscription was too far behind",
            GapReason::Lost => "they were deleted or have expired",
            GapReason::DeadLetter => {
                "the lake refused them; see `watershed lake dead-letters list`"
            }
            GapReason::Unspecified => "the node gave no reason",
        };
        Err(Error::local(Status::out_of_range(format!(
            "shard {}: events {:?} are not delivered: {reason}",
            item.shard, lost.seqs
        ))))
    }

    #[expect(deprecated, reason = "the field is still filled")]
    fn consume(&mut self, seq: u64, mut event: Box<Event>) -> Result<Followed<T>, Error> {
        if self.pending.is_empty() {
            self.cursor.start = self.after.clone();
            self.cursor.consumed.remove(&self.shard);
        } else {
            self.cursor.consumed.insert(self.shard, seq);
        }
        event.shard = Some(self.shard.cast_signed());
        event.seq = Some(seq.cast_signed());
        Ok(Followed {
            properties: properties(&event)?,
            event,
            token: self.token(),
        })
    }
}

fn properties<T: DeserializeOwned>(event: &Event) -> Result<T, Error> {
    let invalid =
        |cause: String| decode::invalid(format!("properties of event {}: {cause}", event.id()));
    let mut json = String::new();
    match &event.properties {
        Some(payload) => {
            watershed_schema::payload::to_json(&prost::Message::encode_to_vec(payload), &mut json)
                .map_err(|error| invalid(error.to_string()))?;
        }
        None => json.push_str("{}"),
    }
    serde_json::from_str(&json).map_err(|error| invalid(error.to_string()))
}

impl<T: DeserializeOwned> Stream for Following<T> {
    type Item = Result<Followed<T>, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            if let Some((seq, event)) = self.pending.pop_front() {
                return Poll::Ready(Some(self.consume(seq, Box::new(event))));
            }
            let item = match &mut self.subscription {
                Ok(subscription) => ready!(subscription.items.poll_next_unpin(context)),
                Err(error) => error
                    .take()
                    .map(|error| Err(Error::local(Status::invalid_argument(error.to_string())))),
            };
            match item.transpose()? {
                Some(Update::Subscribed(start)) => self.cursor.start = start,
                Some(Update::Interrupted(error)) => (self.on_error.0)(&error),
                Some(Update::Item(item)) => self.receive(item)?,
                None => return Poll::Ready(None),
            }
        }
    }
}
