//! Calls `Publish` and `PublishStream` with batches that are encoded already. The generated client
//! would decode each event into a struct of several kilobytes and encode it again.

use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::{Request, Status, Streaming};
use tonic_prost::ProstCodec;
use watershed_schema::proto::{PublishAck, PublishResponse};

use crate::{MESSAGE_BYTES_MAX, Service};

/// The same bytes as `PublishRequest`.
#[derive(Clone, prost::Message)]
struct EncodedRequest {
    #[prost(bytes = "bytes", tag = "1")]
    batch: Bytes,
}

pub(crate) async fn one(service: Service, batch: Bytes) -> Result<PublishResponse, Status> {
    let path = PathAndQuery::from_static("/watershed.v1.IngestService/Publish");
    let request = Request::new(EncodedRequest { batch });
    let mut grpc = ready(service).await?;
    Ok(grpc
        .unary(request, path, ProstCodec::default())
        .await?
        .into_inner())
}

pub(crate) async fn all(
    service: Service,
    batches: impl Stream<Item = Bytes> + Send + 'static,
) -> Result<Streaming<PublishAck>, Status> {
    let path = PathAndQuery::from_static("/watershed.v1.IngestService/PublishStream");
    let requests = Request::new(batches.map(|batch| EncodedRequest { batch }));
    let mut grpc = ready(service).await?;
    Ok(grpc
        .streaming(requests, path, ProstCodec::default())
        .await?
        .into_inner())
}

async fn ready(service: Service) -> Result<Grpc<Service>, Status> {
    let mut grpc = Grpc::new(service).max_decoding_message_size(MESSAGE_BYTES_MAX);
    grpc.ready()
        .await
        .map_err(|error| Status::unavailable(error.to_string()))?;
    Ok(grpc)
}
