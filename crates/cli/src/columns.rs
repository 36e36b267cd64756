//! An event as one line of JSON.

use anyhow::Context as _;
use prost::Message as _;
use watershed_client::Event;
use watershed_schema::{Row, event_json};

use crate::text;

/// Returns the columns that are set, by name. Payloads are copied, not parsed, so their depth and
/// their numbers do not matter.
pub(crate) fn json_line(event: &Event) -> anyhow::Result<String> {
    let bytes = event.encode_to_vec();
    let mut members = String::new();
    event_json::members(
        &Row {
            shared: None,
            own: &bytes,
        },
        &mut members,
    )
    .with_context(|| format!("event {} is damaged", event.id()))?;
    // In valid JSON these are white space between values.
    Ok(format!(
        "{{{}}}\n",
        text::plain(&members.replace(['\n', '\r', '\t'], " "))
    ))
}
