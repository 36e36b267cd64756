//! `IngestService`: native events, and the formats of the other sources.

use axum::Router;
use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use prost::Message as _;
use tonic::{Request, Status};
use watershed_schema::proto;
use watershed_schema::wire::{Fields, Raw};
use watershed_sources::registry;

use super::Context;
use super::raw::{Incoming, streaming, unary};
use crate::ingest::{Format, Receipt, Sender};
use crate::{admission, refusal::Refusal};

/// Requests of one stream that are in flight at a time; each has its own permit of the byte budget.
const IN_FLIGHT_MAX: usize = 8;

pub(super) fn routes(context: &Context) -> Router {
    let (one, many, other) = (context.clone(), context.clone(), context.clone());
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

async fn publish(context: Context, request: Request<Bytes>) -> Result<Bytes, Status> {
    let sender = Sender::of(request.metadata().as_ref())?;
    let receipt = native(&context, request.into_inner(), sender).await?;
    Ok(Bytes::from(response(&receipt).encode_to_vec()))
}

async fn native(context: &Context, message: Bytes, sender: Sender) -> Result<Receipt, Refusal> {
    let permit = admission::admit(
        &context.intake,
        &context.drain,
        &sender.tenant,
        message.len(),
    )
    .await?;
    context
        .intake
        .ingest(Format::Native, batch_of(&message)?, sender, permit)
        .await
}

/// Answers in the order of the requests. Ends with the requests, or when one of them cannot be read.
async fn stream(
    context: Context,
    requests: Request<Incoming>,
) -> Result<impl Stream<Item = Result<Bytes, Status>> + Send + 'static, Status> {
    let sender = Sender::of(requests.metadata().as_ref())?;
    let answer = move |(number, message): (usize, Result<Bytes, Status>)| {
        let (context, sender) = (context.clone(), sender.for_message(number as u64));
        async move {
            let outcome = native(&context, message?, sender).await;
            Ok(Bytes::from(ack(number as u64, outcome).encode_to_vec()))
        }
    };
    Ok(requests
        .into_inner()
        .enumerate()
        .map(answer)
        .buffered(IN_FLIGHT_MAX))
}

fn ack(number: u64, outcome: Result<Receipt, Refusal>) -> proto::PublishAck {
    use proto::publish_ack::Outcome;
    let outcome = match outcome {
        Ok(receipt) => Outcome::Done(response(&receipt)),
        Err(refusal) => Outcome::Refused(refusal.to_proto()),
    };
    proto::PublishAck {
        number,
        outcome: Some(outcome),
    }
}

async fn send(context: Context, request: Request<Bytes>) -> Result<Bytes, Status> {
    let sender = Sender::of(request.metadata().as_ref())?;
    let message = request.into_inner();
    let permit = admission::admit(
        &context.intake,
        &context.drain,
        &sender.tenant,
        message.len(),
    )
    .await?;
    let undecodable = |error| Refusal::Invalid(format!("request is not decodable: {error}"));
    let proto::SendRequest { path, body } =
        proto::SendRequest::decode(message).map_err(undecodable)?;
    let unknown = || Refusal::Invalid(format!("path: `{path:.100}` is no endpoint of a source"));
    let (source, endpoint) = registry::by_path(&path).ok_or_else(unknown)?;
    let receipt = context
        .intake
        .ingest(Format::Source(source, endpoint), body, sender, permit)
        .await?;
    Ok(Bytes::from(response(&receipt).encode_to_vec()))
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
