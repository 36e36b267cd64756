//! Messages as JSON, for WebSockets and server-sent events.

use std::fmt::Write as _;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use watershed_schema::payload::quote;
use watershed_schema::proto::GapReason;
use watershed_schema::{ShardId, event_json};

use crate::error::StreamError;
use crate::matching::Found;
use crate::message::{Content, Events, Message};

/// Well below the limit for messages, because a WebSocket keeps a buffer of its largest one.
const EVENTS_BYTES_MAX: usize = 64 << 10;

/// The member `events` of a JSON message.
#[derive(Clone)]
pub struct JsonEvents(Arc<str>);

impl Events for JsonEvents {
    fn bytes(&self) -> usize {
        self.0.len()
    }

    fn encode(shard: ShardId, found: &[Found]) -> Result<(Self, usize), StreamError> {
        let (mut out, mut count) = ("\"events\":[".to_owned(), 0);
        for (_, seq, row) in found.iter().flat_map(|one| one.rows(shard)) {
            let (before, comma) = (out.len(), if count > 0 { "," } else { "" });
            write!(out, "{comma}{{\"_shard\":{shard},\"_seq\":{seq},")
                .expect("invariant: a String takes every write");
            event_json::members(&row, &mut out)?;
            out.push('}');
            if count > 0 && out.len() > EVENTS_BYTES_MAX {
                out.truncate(before);
                break;
            }
            count += 1;
        }
        out.push_str("],");
        Ok((Self(out.into()), count))
    }
}

/// A message of a subscription or live query.
pub struct JsonMessage {
    /// The value of `type`.
    pub kind: &'static str,
    /// The members of this type, each followed by a comma.
    pub members: Arc<str>,
    /// Resumes after this message.
    pub token: Vec<u8>,
}

impl JsonMessage {
    /// Converts a message of a subscription.
    #[must_use]
    pub fn of(Message { content, token }: Message<JsonEvents>) -> Self {
        let (kind, members) = match content {
            Content::Subscribed { .. } => ("subscribed", Arc::default()),
            Content::Events { events, .. } => ("events", events.0),
            Content::Gap {
                shard,
                from,
                to,
                reason,
            } => {
                let reason = reason_name(reason);
                (
                    "gap",
                    format!(
                        "\"shard\":{shard},\"from_seq\":{from},\"to_seq\":{to},\"reason\":\"{reason}\","
                    ).into(),
                )
            }
        };
        Self {
            kind,
            members,
            token,
        }
    }

    /// The JSON object, with the `id` of its subscription if there is one.
    #[must_use]
    pub fn to_text(&self, id: Option<&str>) -> String {
        let mut head = format!("{{\"type\":\"{}\",", self.kind);
        if let Some(id) = id {
            head.push_str("\"id\":");
            quote(id, &mut head);
            head.push(',');
        }
        [
            &head,
            &*self.members,
            "\"token\":\"",
            &token_text(&self.token),
            "\"}",
        ]
        .concat()
    }
}

/// Encodes a resume token as text.
#[must_use]
pub fn token_text(token: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(token)
}

/// Decodes the text of a resume token.
#[must_use]
pub fn token_of(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text).ok()
}

fn reason_name(reason: GapReason) -> &'static str {
    match reason {
        GapReason::Unspecified => "unknown",
        GapReason::PassedOver => "passed_over",
        GapReason::Lost => "lost",
        GapReason::DeadLetter => "dead_letter",
    }
}
