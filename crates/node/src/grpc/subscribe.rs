//! `SubscribeService.Subscribe`: a stream for as long as the client wants it.

use axum::Router;
use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use prost::Message as _;
use tonic::{Request, Status};
use watershed_memory::Purpose;
use watershed_schema::proto;
use watershed_streams::Streams;

use super::Context;
use super::raw::server_streaming;
use crate::refusal::Refusal;
use crate::tenant;

pub(super) fn routes(context: &Context) -> Router {
    let streams = context.streams.clone();
    server_streaming("/watershed.v1.SubscribeService/Subscribe", move |request| {
        follow(streams.clone(), request)
    })
}

async fn follow(
    streams: Streams,
    request: Request<Bytes>,
) -> Result<impl Stream<Item = Result<Bytes, Status>> + Send + 'static, Status> {
    let tenant = tenant::of(&request.metadata().clone().into_headers())?;
    let request = proto::SubscribeRequest::decode(request.into_inner())
        .map_err(|error| Refusal::Invalid(format!("request is not decodable: {error}")))?;
    let stream = streams.open(tenant, request).await.map_err(Refusal::from)?;
    let memory = streams.memory().clone();
    Ok(stream.messages(&streams).map(move |message| {
        let response = message.map_err(Refusal::from)?.into_subscribe_response();
        Ok(memory.charge(Purpose::Stream, response))
    }))
}
