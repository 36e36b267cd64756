//! `SubscribeService.Subscribe`: a stream for as long as the client wants it.

use axum::Router;
use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use prost::Message as _;
use tonic::{Request, Status};
use watershed_memory::Purpose;
use watershed_schema::proto;
use watershed_service::Service;

use super::call::split;
use super::raw::server_streaming;
use crate::codes::status;

pub(super) fn routes(service: &Service) -> Router {
    let service = service.clone();
    server_streaming("/watershed.v1.SubscribeService/Subscribe", move |request| {
        subscribe(service.clone(), request)
    })
}

async fn subscribe(
    service: Service,
    request: Request<Bytes>,
) -> Result<impl Stream<Item = Result<Bytes, Status>> + Send + 'static, Status> {
    let (caller, message) = split(request);
    let streams = service.subscriptions(&caller).await.map_err(status)?;
    let request = proto::SubscribeRequest::decode(message)
        .map_err(|error| Status::invalid_argument(format!("request is not decodable: {error}")))?;
    let messages = streams.subscribe(request).await.map_err(status)?;
    Ok(messages.map(move |message| {
        let message = message.map_err(|error| status(streams.refusal(error)))?;
        let response = message.into_subscribe_response();
        Ok(streams.memory().charge(Purpose::Stream, response))
    }))
}
