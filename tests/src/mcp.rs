//! Calls of MCP tools, and the parts of their results.

use serde_json::{Value, json};

/// MCP requires a client to accept both.
pub const ACCEPT: &str = "application/json, text/event-stream";

/// The message that calls a tool.
#[must_use]
pub fn message(tool: &str, arguments: &Value) -> Value {
    json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": { "name": tool, "arguments": arguments } })
}

/// Sends a body to `/mcp` of a node's HTTP address.
#[must_use]
pub fn post(http: &str, headers: &[&str], body: &str) -> crate::curl::Answer {
    let accept = format!("Accept: {ACCEPT}");
    let headers = [headers, &[&accept, "Content-Type: application/json"]].concat();
    crate::curl::post(&format!("{http}/mcp"), &headers, body.as_bytes())
}

/// Calls a tool.
///
/// # Panics
/// When the response has no result.
#[must_use]
pub fn call(http: &str, headers: &[&str], tool: &str, arguments: &Value) -> Outcome {
    Outcome::of(&post(http, headers, &message(tool, arguments).to_string()).body)
}

/// The result of a tool.
#[derive(Debug)]
pub struct Outcome {
    /// Whether the call failed.
    pub is_error: bool,
    /// The lines that are marked as data.
    pub rows: Vec<Value>,
    /// The text after them.
    pub notes: String,
    /// The size of the response.
    pub bytes: usize,
}

impl Outcome {
    /// Reads a response as an agent does: the data end at the first closing tag.
    ///
    /// # Panics
    /// When it has no result, or a line of data is not JSON.
    #[must_use]
    pub fn of(body: &str) -> Self {
        let response: Value = serde_json::from_str(body).expect(body);
        let text = response["result"]["content"][0]["text"]
            .as_str()
            .expect(body);
        let marked = text.split_once("<data>\n").map(|(_, rest)| rest);
        let (data, notes) =
            marked.map_or(("", text), |rest| rest.split_once("</data>").expect(body));
        Self {
            is_error: response["result"]["isError"] == true,
            rows: Vec::from_iter(
                data.lines()
                    .map(|line| serde_json::from_str(line).expect(line)),
            ),
            notes: notes.to_owned(),
            bytes: body.len(),
        }
    }

    /// The value that a note names for an argument of the next call.
    #[must_use]
    pub fn next(&self, argument: &str) -> Option<&str> {
        self.notes
            .split_once(&format!(" {argument}: "))?
            .1
            .lines()
            .next()
    }

    /// One field of the rows that have it.
    #[must_use]
    pub fn texts(&self, field: &str) -> Vec<String> {
        Vec::from_iter(
            self.rows
                .iter()
                .filter_map(|row| Some(row[field].as_str()?.to_owned())),
        )
    }
}
