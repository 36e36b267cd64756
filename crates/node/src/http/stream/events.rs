//! Server-sent events. The `id` of an event is its resume token, so browsers resume automatically.

use std::convert::Infallible;

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use futures::{StreamExt as _, stream};
use http::HeaderMap;
use watershed_memory::Purpose;
use watershed_schema::TenantId;
use watershed_streams::{JsonMessage, Streams, token_text};

use super::commands::Query;
use super::output::{self, Messages};
use crate::http::answer;
use crate::refusal::Refusal;

const HEADERS: [(&str, &str); 3] = [
    ("content-type", "text/event-stream"),
    ("cache-control", "no-cache"),
    // nginx would hold events back until its buffer is full.
    ("x-accel-buffering", "no"),
];

pub(super) async fn respond(
    streams: Streams,
    tenant: TenantId,
    query: Query,
    headers: &HeaderMap,
) -> Response {
    let messages = match open(&streams, tenant, query, headers).await {
        Ok(messages) => messages,
        Err(refusal) => return answer::refusal_json(&refusal),
    };
    let (interval, memory) = (streams.limits().ping_interval, streams.memory().clone());
    let events = stream::unfold(messages, move |mut messages| async move {
        let text = match tokio::time::timeout(interval, messages.next()).await {
            Ok(message) => {
                message?.map_or_else(|error| last_event(&error.into()), |message| event(&message))
            }
            Err(_silent) => ":\n\n".to_owned(),
        };
        Some((text, messages))
    });
    let chunks = events.map(move |text| Ok::<_, Infallible>(memory.charge(Purpose::Stream, text)));
    (HEADERS, Body::from_stream(chunks)).into_response()
}

async fn open(
    streams: &Streams,
    tenant: TenantId,
    mut query: Query,
    headers: &HeaderMap,
) -> Result<Messages, Refusal> {
    let last = headers
        .get("last-event-id")
        .and_then(|value| value.to_str().ok());
    if let Some(last) = last.filter(|last| !last.is_empty()) {
        query.resume(last);
    }
    Ok(Box::pin(output::open(
        streams,
        tenant,
        query.subscribe.into_request()?,
    ))
    .await?)
}

fn event(message: &JsonMessage) -> String {
    let mut data = message.to_text(None);
    // In JSON a line break is white space, but here it would end the field.
    if data.contains('\n') || data.contains('\r') {
        data = data.replace(['\n', '\r'], " ");
    }
    [
        "event: ",
        message.kind,
        "\nid: ",
        &token_text(&message.token),
        "\ndata: ",
        &data,
        "\n\n",
    ]
    .concat()
}

/// The client reconnects with the token that it has.
fn last_event(refusal: &Refusal) -> String {
    let data = serde_json::json!({ "type": "error", "code": refusal.as_str(), "message": refusal.to_string() });
    format!("event: error\ndata: {data}\n\n")
}
