//! The stream in the OpenAPI document. Its messages are put together as text, for speed, so these
//! types only describe them; a test holds the messages of a node against the document.
#![expect(dead_code, reason = "only their schemas are used")]

use axum::extract::RawQuery;
use axum::extract::ws::WebSocketUpgrade;
use schemars::JsonSchema;
use serde_json::{Map, Value};

use super::commands::Query;
use crate::http::openapi::{Draft, Part};

pub(super) struct Stream;

#[derive(JsonSchema)]
#[schemars(rename_all = "kebab-case")]
struct Headers {
    /// The token after which the stream continues. It replaces `from`.
    last_event_id: String,
}

/// A message of a stream. A new request with its `token` continues after it.
#[derive(JsonSchema)]
#[schemars(tag = "type", rename_all = "lowercase")]
enum StreamMessage {
    /// The first message.
    Subscribed { token: String },
    /// Events by the names of their columns. Times are microseconds.
    Events {
        events: Vec<Map<String, Value>>,
        token: String,
    },
    /// Events that are missing.
    Gap {
        shard: u32,
        from_seq: u64,
        to_seq: u64,
        /// `passed_over`, `lost` or `dead_letter`.
        reason: String,
        token: String,
    },
    /// The rows of a live query's windows.
    Rows {
        rows: Vec<Map<String, Value>>,
        /// The events that arrived after their window was closed.
        late: u64,
        /// The events in gaps.
        lost: u64,
        /// The window continues in the next message.
        #[schemars(skip_serializing_if = "Option::is_none")]
        more: Option<bool>,
        token: String,
    },
    /// The last message.
    Error { code: String, message: String },
}

impl Part for RawQuery {}
impl Part for WebSocketUpgrade {}

impl Part for Stream {
    fn describe(draft: &mut Draft<'_>) {
        draft.parameters("query", Query::json_schema);
        draft.parameters("header", Headers::json_schema);
        let message = draft.written::<StreamMessage>();
        draft.events(&[(&["subscribed", "events", "gap", "rows", "error"], message)]);
        draft.status(101, "The connection is a WebSocket.");
    }
}
