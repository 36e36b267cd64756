//! `IngestService`: native events, and the formats of the other sources.

use std::sync::Arc;

use axum::Router;
use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use prost::Message as _;
use tonic::{Request, Status};
use watershed_schema::proto;
use watershed_schema::wire::{Fields, Raw};
use watershed_service::{Caller, Format, Receipt, Refusal, Service};
use watershed_sources::registry;

use super::call::{refused, split};
use super::raw::{Incoming, streaming, unary};
use crate::codes::status;
use crate::headers::idempotency_key;

/// Requests of one stream that are in flight at a time; each has its own permit of the byte budget.
const IN_FLIGHT_MAX: usize = 8;

pub(super) fn routes(service: &Service) -> Router {
    let (one, many, other) = (service.clone(), service.clone(), service.clone());
    unary("/watershed.v1.IngestService/Publish", move |request| {
        publish(one.clone(), request)
    })
    .merge(streaming(
        "/watershed.v1.IngestService/PublishStream",
        move |requests| stream(many.clone(), requests),
    ))
    .merge(unary("/watershed.v1.IngestService/Send", move |request| {
        send(other.clone(), request)
    }))
}

async fn publish(service: Service, request: Request<Bytes>) -> Result<Bytes, Status> {
    let key = idempotency_key(request.metadata().as_ref()).map_err(status)?;
    let (caller, message) = split(request);
    let receipt = native(&service, &caller, &message, key).await;
    Ok(response(&receipt.map_err(status)?).encode_to_vec().into())
}

async fn native(
    service: &Service,
    caller: &Caller,
    message: &Bytes,
    key: Option<Vec<u8>>,
) -> Result<Receipt, Refusal> {
    service.admit(caller, Format::Native)?;
    let batch = batch_of(message)?;
    service.ingest(caller, Format::Native, batch, key).await
}

/// Responds in the order of the requests. Ends with the requests, or when one of them cannot be read.
async fn stream(
    service: Service,
    requests: Request<Incoming>,
) -> Result<impl Stream<Item = Result<Bytes, Status>> + Send + 'static, Status> {
    let key = idempotency_key(requests.metadata().as_ref()).map_err(status)?;
    let (caller, messages) = split(requests);
    let respond = move |(number, message): (usize, Result<Bytes, Status>)| {
        let (service, caller, number) = (service.clone(), Arc::clone(&caller), number as u64);
        // Each message has an idempotency key of its own.
        let key = key
            .as_deref()
            .map(|key| [key, &number.to_be_bytes()].concat());
        async move {
            let outcome = native(&service, &caller, &message?, key).await;
            Ok(Bytes::from(ack(number, outcome).encode_to_vec()))
        }
    };
    Ok(messages.enumerate().map(respond).buffered(IN_FLIGHT_MAX))
}

fn ack(number: u64, outcome: Result<Receipt, Refusal>) -> proto::PublishAck {
    use proto::publish_ack::Outcome;
    let outcome = match outcome {
        Ok(receipt) => Outcome::Done(response(&receipt)),
        Err(refusal) => Outcome::Refused(refused(&refusal)),
    };
    proto::PublishAck {
        number,
        outcome: Some(outcome),
    }
}

async fn send(service: Service, request: Request<Bytes>) -> Result<Bytes, Status> {
    let key = idempotency_key(request.metadata().as_ref()).map_err(status)?;
    let (caller, message) = split(request);
    let proto::SendRequest { path, body } = proto::SendRequest::decode(message)
        .map_err(|error| Status::invalid_argument(format!("request is not decodable: {error}")))?;
    let (source, endpoint) = registry::by_path(&path).ok_or_else(|| {
        Status::invalid_argument(format!("path: `{path:.100}` is no endpoint of a source"))
    })?;
    let format = Format::Source(source, endpoint);
    service.admit(&caller, format).map_err(status)?;
    let receipt = service.ingest(&caller, format, body, key).await;
    Ok(response(&receipt.map_err(status)?).encode_to_vec().into())
}

fn response(receipt: &Receipt) -> proto::PublishResponse {
    let reasons = receipt.rejects.first.iter().map(|reject| {
        format!(
            "event {}: {}: {}",
            reject.index, reject.field, reject.reason
        )
    });
    proto::PublishResponse {
        accepted: receipt.accepted,
        duplicates: receipt.duplicates,
        dropped: receipt.dropped,
        rejected: receipt.rejects.count,
        reasons: reasons
            .chain(
                receipt
                    .warnings
                    .messages()
                    .map(|warning| format!("warning: {warning}")),
            )
            .collect(),
    }
}

/// Field 1 of the request, not decoded.
fn batch_of(message: &Bytes) -> Result<Bytes, Refusal> {
    let malformed = |error: watershed_schema::wire::Malformed| {
        Refusal::Invalid(format!("request is not decodable: {error}"))
    };
    let mut fields = Fields::new(message);
    while let Some((field, raw)) = fields.next_field().map_err(malformed)? {
        if let (1, Raw::Bytes(batch)) = (field, raw) {
            return Ok(message.slice_ref(batch));
        }
    }
    Err(Refusal::Invalid("batch is missing".to_owned()))
}
