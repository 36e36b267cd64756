//! Server-sent events. The `id` of an event is its resume token, so browsers resume automatically.

use std::convert::Infallible;

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use futures::{StreamExt as _, stream};
use http::HeaderMap;
use watershed_memory::Purpose;
use watershed_streams::{JsonMessage, token_text};

use super::commands::Query;
use super::output::{self, Messages};
use crate::http::answer;
use watershed_service::{Refusal, Subscriptions};

const HEADERS: [(&str, &str); 3] = [
    ("content-type", answer::EVENTS),
    ("cache-control", "no-cache"),
    // nginx would hold events back until its buffer is full.
    ("x-accel-buffering", "no"),
];

pub(super) async fn respond(streams: Subscriptions, query: Query, headers: &HeaderMap) -> Response {
    let messages = match open(&streams, query, headers).await {
        Ok(messages) => messages,
        Err(refusal) => return answer::refusal_json(&refusal),
    };
    let chunks = stream::unfold((messages, streams), |(mut messages, streams)| async move {
        let text = match tokio::time::timeout(streams.ping_interval(), messages.next()).await {
            Ok(message) => match message? {
                Ok(message) => event(&message),
                Err(error) => last_event(&streams.refusal(error)),
            },
            Err(_silent) => ":\n\n".to_owned(),
        };
        let chunk = streams.memory().charge(Purpose::Stream, text);
        Some((Ok::<_, Infallible>(chunk), (messages, streams)))
    });
    (HEADERS, Body::from_stream(chunks)).into_response()
}

async fn open(
    streams: &Subscriptions,
    mut query: Query,
    headers: &HeaderMap,
) -> Result<Messages, Refusal> {
    let last = headers
        .get("last-event-id")
        .and_then(|value| value.to_str().ok());
    if let Some(last) = last.filter(|last| !last.is_empty()) {
        last.clone_into(&mut query.from);
    }
    Box::pin(output::open(
        streams,
        query.into_subscribe().into_request()?,
    ))
    .await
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
