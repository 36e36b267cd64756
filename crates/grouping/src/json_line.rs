//! Finds the message in a log line that is a JSON object.

use serde::Deserialize;
use serde_json::value::RawValue;

/// A container's runtime wraps a logger's line, which may have its message in `fields`.
const DEPTH_MAX: usize = 3;

/// The members in which loggers write their message, in the order of preference.
#[derive(Deserialize)]
struct Line<'a> {
    #[serde(borrow)]
    msg: Option<&'a RawValue>,
    #[serde(alias = "Message", alias = "MESSAGE", alias = "@message")]
    message: Option<&'a RawValue>,
    #[serde(rename = "@mt")]
    template: Option<&'a RawValue>,
    #[serde(rename = "@m")]
    rendered: Option<&'a RawValue>,
    event: Option<&'a RawValue>,
    log: Option<&'a RawValue>,
    fields: Option<&'a RawValue>,
}

/// `None` if the line is no JSON object, or has no message.
pub(crate) fn message_in(line: &str) -> Option<String> {
    find(line, DEPTH_MAX)
}

fn find(line: &str, depth: usize) -> Option<String> {
    if depth == 0 || !line.starts_with('{') {
        return None;
    }
    let line: Line<'_> = serde_json::from_str(line).ok()?;
    let members = [
        line.msg,
        line.message,
        line.template,
        line.rendered,
        line.event,
        line.log,
        line.fields,
    ];
    members.into_iter().flatten().find_map(|member| {
        let json = member.get();
        if !json.starts_with('"') {
            return find(json, depth - 1);
        }
        let text: String = serde_json::from_str(json).ok()?;
        let is_blank = text.trim().is_empty();
        (!is_blank).then(|| find(&text, depth - 1).unwrap_or(text))
    })
}
