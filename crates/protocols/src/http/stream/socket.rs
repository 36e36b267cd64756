//! The subscriptions of a [`Session`] as JSON over a WebSocket.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::extract::ws::{CloseFrame, Message as Frame, WebSocket, close_code};
use serde_json::{Value, json};
use tokio::time::{Instant, MissedTickBehavior, interval_at};
use watershed_access::Denial;
use watershed_memory::Purpose;
use watershed_service::{Refusal, Subscriptions};
use watershed_streams::{JsonMessage, Session, StreamError, token_of, token_text};

use super::commands::{Command, Subscribe};
use super::output;
use crate::codes;

/// A client without subscriptions is disconnected after ignoring this many pings.
const UNANSWERED_PINGS_MAX: u32 = 3;
/// The longest wait for a client that has lost access to read the reason.
const CLOSE_DEADLINE: Duration = Duration::from_secs(1);

struct Connection {
    socket: WebSocket,
    streams: Subscriptions,
    session: Session<JsonMessage>,
}

/// The connection is over.
struct Closed;

impl From<axum::Error> for Closed {
    fn from(_: axum::Error) -> Self {
        Self
    }
}

pub(super) async fn run(
    socket: WebSocket,
    streams: Subscriptions,
    access_ended: impl Future<Output = Denial>,
) {
    let mut connection = Connection {
        socket,
        session: streams.session(),
        streams,
    };
    let denial = tokio::select! {
        denial = access_ended => denial,
        _closed = connection.serve() => return,
    };
    drop(tokio::time::timeout(CLOSE_DEADLINE, connection.deny(&denial)).await);
}

impl Connection {
    async fn serve(&mut self) -> Result<(), Closed> {
        self.send(&json!({ "type": "connected" })).await?;
        let drain = self.streams.drain().clone();
        let interval = self.streams.ping_interval();
        let mut pings = interval_at(Instant::now() + interval, interval);
        pings.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut unanswered = 0;
        loop {
            tokio::select! {
                biased;
                () = drain.cancelled() => return self.shut_down().await,
                frame = self.socket.recv() => match frame.ok_or(Closed)?? {
                    Frame::Text(text) => self.run_command(text.as_str()).await?,
                    Frame::Close(_) => return Ok(()),
                    // The library answers pings by itself.
                    Frame::Binary(_) | Frame::Ping(_) | Frame::Pong(_) => unanswered = 0,
                },
                _ = pings.tick() => {
                    if unanswered >= UNANSWERED_PINGS_MAX && self.session.is_empty() {
                        return Err(Closed);
                    }
                    unanswered += 1;
                    self.socket.send(Frame::Ping(bytes::Bytes::new())).await?;
                }
                (id, output) = self.session.next() => self.deliver(&id, output).await?,
            }
        }
    }

    async fn run_command(&mut self, text: &str) -> Result<(), Closed> {
        match Command::parse(text) {
            Ok(Command::Ping) => self.send(&json!({ "type": "pong" })).await,
            Ok(Command::Ack { token }) => {
                // An invalid token acknowledges nothing.
                token_of(&token)
                    .into_iter()
                    .for_each(|token| self.session.acknowledged(&token));
                Ok(())
            }
            Ok(Command::Unsubscribe { id }) => match self.session.unsubscribe(&id) {
                Ok(()) => {
                    self.send(&json!({ "type": "unsubscribed", "id": id }))
                        .await
                }
                Err(error) => self.refuse(Some(&id), &self.streams.refusal(error)).await,
            },
            Ok(Command::Subscribe(command)) => match self.subscribe(*command).await {
                Ok(()) => Ok(()),
                Err((id, refusal)) => self.refuse(id.as_deref(), &refusal).await,
            },
            Err(refusal) => self.refuse(None, &refusal).await,
        }
    }

    /// Events, or rows of a live query.
    async fn subscribe(&mut self, mut command: Subscribe) -> Result<(), (Option<String>, Refusal)> {
        let (id, acks) = (command.id.take(), command.acks);
        let request = command
            .into_request()
            .map_err(|refusal| (id.clone(), refusal))?;
        let id = self
            .session
            .admit(id)
            .map_err(|(id, error)| (Some(id), self.streams.refusal(error)))?;
        match Box::pin(output::open(&self.streams, request)).await {
            Ok(output) => {
                self.session.open(id, acks, output);
                Ok(())
            }
            Err(refusal) => Err((Some(id), refusal)),
        }
    }

    async fn deliver(
        &mut self,
        id: &str,
        message: Result<JsonMessage, StreamError>,
    ) -> Result<(), Closed> {
        match message.map(|message| (message.to_text(Some(id)), message.token)) {
            Ok((text, token)) => {
                self.session.sent(id, token, text.len());
                let mut unread = self.streams.memory().empty(Purpose::Stream);
                unread.force_grow(text.len());
                Ok(self.socket.send(Frame::Text(text.into())).await?)
            }
            // The `shutdown` message covers all subscriptions.
            Err(_) if self.streams.drain().is_cancelled() => Ok(()),
            Err(error) => self.refuse(Some(id), &self.streams.refusal(error)).await,
        }
    }

    /// Each subscription resumes from its token, on another node.
    async fn shut_down(&mut self) -> Result<(), Closed> {
        let tokens: BTreeMap<_, _> = self
            .session
            .tokens()
            .iter()
            .map(|(id, token)| (id, token_text(token)))
            .collect();
        self.send(&json!({ "type": "shutdown", "tokens": tokens }))
            .await?;
        let frame = CloseFrame {
            code: close_code::AWAY,
            reason: "the node is draining".into(),
        };
        Ok(self.socket.send(Frame::Close(Some(frame))).await?)
    }

    async fn deny(&mut self, denial: &Denial) -> Result<(), Closed> {
        self.send(&codes::access_ended(denial)).await?;
        let frame = CloseFrame {
            code: close_code::POLICY,
            reason: denial.reason().into(),
        };
        Ok(self.socket.send(Frame::Close(Some(frame))).await?)
    }

    async fn refuse(&mut self, id: Option<&str>, refusal: &Refusal) -> Result<(), Closed> {
        let mut error =
            json!({ "type": "error", "code": refusal.as_str(), "message": refusal.to_string() });
        if let Some(id) = id {
            error["id"] = id.into();
        }
        if let Some(wait) = refusal.retry_after() {
            error["retry_after_ms"] = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX).into();
        }
        self.send(&error).await
    }

    async fn send(&mut self, what: &Value) -> Result<(), Closed> {
        Ok(self
            .socket
            .send(Frame::Text(what.to_string().into()))
            .await?)
    }
}
