//! Several subscriptions over one stream; they can be opened and closed, and survive reconnects.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::stream::{BoxStream, Stream};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use watershed_schema::proto::follow_request::Command as Wire;
use watershed_schema::proto::follow_response::Said as Reply;
use watershed_schema::proto::{FollowRequest, FollowResponse, FollowSubscribe};

use crate::backoff::Backoff;
use crate::credentials::Service;
use crate::item::Item;
use crate::position::Position;
use crate::services::subscribe_service_client::SubscribeServiceClient;
use crate::{Error, Filter, OnLag, Start};

/// Commands that wait for [`Subscriptions`] to be polled.
const COMMANDS_MAX: usize = 64;

/// An update of one subscription.
#[derive(Debug)]
pub enum Change {
    /// The subscription is open.
    Subscribed,
    /// Events, or a gap.
    Events(Item),
    /// The subscription was closed as requested.
    Unsubscribed,
    /// The subscription was refused; the others continue.
    Refused(Error),
}

/// Opens and closes subscriptions. Cheap to clone; when the last one is gone, those that are open go on.
#[derive(Clone, Debug)]
pub struct Subscriber {
    commands: mpsc::Sender<Command>,
}

/// Updates of the subscriptions, with their names; ends only with an error.
pub struct Subscriptions {
    changes: BoxStream<'static, Result<(String, Change), Error>>,
}

impl std::fmt::Debug for Subscriptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Subscriptions")
    }
}

impl Stream for Subscriptions {
    type Item = Result<(String, Change), Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.changes.as_mut().poll_next(context)
    }
}

enum Command {
    Subscribe(String, Box<Position>),
    Unsubscribe(String),
}

impl Subscriber {
    /// Opens a subscription under a unique name; the outcome arrives as a [`Change`].
    pub async fn subscribe(&self, id: &str, filter: Filter, start: Start) {
        self.subscribe_with(id, filter, start, OnLag::CatchUp).await;
    }

    /// Like [`Self::subscribe`], with a policy for a stream that falls behind.
    pub async fn subscribe_with(&self, id: &str, filter: Filter, start: Start, on_lag: OnLag) {
        self.notify(Command::Subscribe(
            id.to_owned(),
            Box::new(Position::new(filter, start, on_lag)),
        ))
        .await;
    }

    /// Closes a subscription.
    pub async fn unsubscribe(&self, id: &str) {
        self.notify(Command::Unsubscribe(id.to_owned())).await;
    }

    /// Does nothing once the receiver is dropped.
    async fn notify(&self, command: Command) {
        drop(self.commands.send(command).await);
    }
}

pub(crate) fn open(service: SubscribeServiceClient<Service>) -> (Subscriber, Subscriptions) {
    let (commands, incoming) = mpsc::channel(COMMANDS_MAX);
    let follower = Follower {
        service,
        commands: Some(incoming),
        open: BTreeMap::new(),
        closing: BTreeSet::new(),
        connection: None,
        backoff: Backoff::default(),
        failed: false,
    };
    (
        Subscriber { commands },
        Subscriptions {
            changes: Box::pin(futures::stream::unfold(follower, Follower::step)),
        },
    )
}

struct Follower {
    service: SubscribeServiceClient<Service>,
    commands: Option<mpsc::Receiver<Command>>,
    /// The open subscriptions.
    open: BTreeMap<String, Position>,
    /// Subscriptions whose closing the server has not confirmed yet.
    closing: BTreeSet<String>,
    connection: Option<Connection>,
    backoff: Backoff,
    failed: bool,
}

struct Connection {
    requests: mpsc::Sender<FollowRequest>,
    responses: tonic::Streaming<FollowResponse>,
}

impl Follower {
    async fn step(mut self) -> Option<(Result<(String, Change), Error>, Self)> {
        if self.failed {
            return None;
        }
        let next = self.next().await;
        self.failed = next.is_err();
        Some((next, self))
    }

    /// The next change, through as many connections as it takes.
    async fn next(&mut self) -> Result<(String, Change), Error> {
        loop {
            if self.connection.is_none()
                && let Some(id) = self.closing.pop_first()
            {
                return Ok((id, Change::Unsubscribed));
            }
            if self.connection.is_none() && !self.open.is_empty() {
                match self.connect().await {
                    Ok(connection) => self.connection = Some(connection),
                    Err(error) if error.is_retryable() => self.backoff.wait().await,
                    Err(error) => return Err(error),
                }
                continue;
            }
            tokio::select! {
                biased;
                command = next_command(&mut self.commands) => match command {
                    Some(command) => if let Some(change) = self.obey(command).await {
                        return Ok(change);
                    },
                    None => self.commands = None,
                },
                response = next_response(&mut self.connection) => match response {
                    Ok(Some(response)) => {
                        if let Some(change) = self.take(response).await? {
                            return Ok(change);
                        }
                    }
                    Err(error) if !error.is_retryable() => return Err(error),
                    Ok(None) | Err(_) => {
                        self.connection = None;
                        self.backoff.wait().await;
                    }
                },
            }
        }
    }

    /// Connects and resumes all open subscriptions.
    async fn connect(&mut self) -> Result<Connection, Error> {
        let (requests, incoming) = mpsc::channel(self.open.len() + COMMANDS_MAX);
        for (id, position) in &self.open {
            requests
                .try_send(subscribe(id, position))
                .map_err(|_full| Error::Protocol("more requests than there is space for"))?;
        }
        let responses = self
            .service
            .follow(ReceiverStream::new(incoming))
            .await?
            .into_inner();
        Ok(Connection {
            requests,
            responses,
        })
    }

    /// Returns an outcome that is known without the server.
    async fn obey(&mut self, command: Command) -> Option<(String, Change)> {
        match command {
            Command::Subscribe(id, _) if self.open.contains_key(&id) => {
                let status = tonic::Status::invalid_argument(format!(
                    "id: there is a subscription `{id}` already"
                ));
                Some((id, Change::Refused(status.into())))
            }
            Command::Subscribe(id, position) => {
                self.send(subscribe(&id, &position)).await;
                self.open.insert(id, *position);
                None
            }
            Command::Unsubscribe(id) => {
                self.open.remove(&id);
                if self.connection.is_none() {
                    return Some((id, Change::Unsubscribed));
                }
                self.closing.insert(id.clone());
                self.send(FollowRequest {
                    command: Some(Wire::Unsubscribe(id)),
                })
                .await;
                None
            }
        }
    }

    /// If the connection is lost, the command is repeated on the next.
    async fn send(&mut self, request: FollowRequest) {
        if let Some(connection) = &self.connection {
            drop(connection.requests.send(request).await);
        }
    }

    async fn take(&mut self, response: FollowResponse) -> Result<Option<(String, Change)>, Error> {
        let id = response.id;
        Ok(
            match response.said.ok_or(Error::Protocol("an empty message"))? {
                Reply::Unsubscribed(_) => {
                    self.closing.remove(&id);
                    Some((id, Change::Unsubscribed))
                }
                Reply::Refused(refused) => {
                    let error = Error::from(tonic::Status::new(
                        tonic::Code::from_i32(refused.code),
                        refused.message,
                    ));
                    self.closing.remove(&id);
                    if let Some(position) = self.open.get(&id).filter(|_| error.is_retryable()) {
                        let again = subscribe(&id, position);
                        self.backoff.wait().await;
                        self.send(again).await;
                        return Ok(None);
                    }
                    self.open.remove(&id);
                    Some((id, Change::Refused(error)))
                }
                Reply::Told(incoming) => {
                    // The message was in flight when the subscription was closed.
                    let Some(position) = self.open.get_mut(&id) else {
                        return Ok(None);
                    };
                    let change = position
                        .take(incoming)?
                        .map_or(Change::Subscribed, Change::Events);
                    self.backoff = Backoff::default();
                    Some((id, change))
                }
            },
        )
    }
}

fn subscribe(id: &str, position: &Position) -> FollowRequest {
    let requested = FollowSubscribe {
        id: id.to_owned(),
        request: Some(position.request()),
        acks: false,
    };
    FollowRequest {
        command: Some(Wire::Subscribe(requested)),
    }
}

async fn next_command(commands: &mut Option<mpsc::Receiver<Command>>) -> Option<Command> {
    match commands {
        Some(commands) => commands.recv().await,
        None => std::future::pending().await,
    }
}

async fn next_response(
    connection: &mut Option<Connection>,
) -> Result<Option<FollowResponse>, Error> {
    match connection {
        Some(connection) => Ok(connection.responses.message().await?),
        None => std::future::pending().await,
    }
}
