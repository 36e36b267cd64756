//! `SubscribeService.Follow`: the subscriptions of a [`Session`] as protobuf.

use axum::Router;
use bytes::Bytes;
use futures::{Stream, StreamExt as _, stream};
use prost::Message as _;
use tonic::{Request, Status};
use watershed_memory::Purpose;
use watershed_schema::proto::follow_request::Command;
use watershed_schema::proto::{self, follow_response};
use watershed_service::{Refusal, Service, Subscriptions};
use watershed_streams::{Message, ProtobufEvents, Session, StreamError};

use super::call::{self, split};
use super::raw::{Incoming, streaming};
use crate::codes::status;

pub(super) fn routes(service: &Service) -> Router {
    let service = service.clone();
    streaming("/watershed.v1.SubscribeService/Follow", move |requests| {
        follow(service.clone(), requests)
    })
}

/// A client and its subscriptions.
struct Connection {
    /// `None` after the client's last command. Its subscriptions continue.
    commands: Option<Incoming>,
    session: Session<Message<ProtobufEvents>>,
    streams: Subscriptions,
}

async fn follow(
    service: Service,
    requests: Request<Incoming>,
) -> Result<impl Stream<Item = Result<Bytes, Status>> + Send + 'static, Status> {
    let (caller, commands) = split(requests);
    let streams = service.subscriptions(&caller).await.map_err(status)?;
    if streams.drain().is_cancelled() {
        return Err(status(streams.refusal(StreamError::Draining)));
    }
    let connection = Connection {
        commands: Some(commands),
        session: streams.session(),
        streams,
    };
    Ok(stream::unfold(Some(connection), |connection| async move {
        let mut connection = connection?;
        match connection.next().await {
            Ok(response) => Some((Ok(response), Some(connection))),
            Err(status) => Some((Err(status), None)),
        }
    }))
}

impl Connection {
    /// The next response.
    async fn next(&mut self) -> Result<Bytes, Status> {
        let drain = self.streams.drain().clone();
        loop {
            let commands = &mut self.commands;
            let command = async {
                match commands {
                    Some(commands) => commands.next().await.transpose(),
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                () = drain.cancelled() => return Err(status(self.streams.refusal(StreamError::Draining))),
                command = command => match command? {
                    None => self.commands = None,
                    Some(bytes) => if let Some(response) = self.run_command(bytes).await {
                        return Ok(response);
                    },
                },
                (id, message) = self.session.next() => return Ok(self.deliver(id, message)),
            }
        }
    }

    /// Runs a command and returns its immediate response, if it has one.
    async fn run_command(&mut self, bytes: Bytes) -> Option<Bytes> {
        let request = proto::FollowRequest::decode(bytes)
            .map_err(|error| format!("request is not decodable: {error}"));
        match request.and_then(|request| {
            request
                .command
                .ok_or_else(|| "command is missing".to_owned())
        }) {
            Err(reason) => Some(refused(String::new(), &Refusal::Invalid(reason))),
            Ok(Command::AckToken(token)) => {
                self.session.acknowledged(&token);
                None
            }
            Ok(Command::Unsubscribe(id)) => Some(match self.session.unsubscribe(&id) {
                Ok(()) => encode(id, follow_response::Said::Unsubscribed(true)),
                Err(error) => refused(id, &self.streams.refusal(error)),
            }),
            Ok(Command::Subscribe(request)) => self
                .subscribe(request)
                .await
                .err()
                .map(|(id, refusal)| refused(id, &refusal)),
        }
    }

    async fn subscribe(
        &mut self,
        request: proto::FollowSubscribe,
    ) -> Result<(), (String, Refusal)> {
        let proto::FollowSubscribe { id, request, acks } = request;
        let id = (self.session.admit(Some(id).filter(|id| !id.is_empty())))
            .map_err(|(id, error)| (id, self.streams.refusal(error)))?;
        match self.streams.subscribe(request.unwrap_or_default()).await {
            Ok(messages) => {
                self.session.open(id, acks, messages.boxed());
                Ok(())
            }
            Err(refusal) => Err((id, refusal)),
        }
    }

    fn deliver(
        &mut self,
        id: String,
        message: Result<Message<ProtobufEvents>, StreamError>,
    ) -> Bytes {
        match message {
            Ok(message) => {
                let token = message.token.clone();
                let bytes = message.into_follow_response(&id);
                self.session.sent(&id, token, bytes.len());
                self.streams.memory().charge(Purpose::Stream, bytes)
            }
            Err(error) => refused(id, &self.streams.refusal(error)),
        }
    }
}

fn refused(id: String, refusal: &Refusal) -> Bytes {
    encode(
        format!("{id:.256}"),
        follow_response::Said::Refused(call::refused(refusal)),
    )
}

fn encode(id: String, response: follow_response::Said) -> Bytes {
    Bytes::from(
        proto::FollowResponse {
            id,
            said: Some(response),
        }
        .encode_to_vec(),
    )
}
