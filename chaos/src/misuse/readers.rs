//! Expensive and malformed requests over MCP, Jaeger's API and Flight SQL, and as panels and rules.

use arrow_flight::flight_service_client::FlightServiceClient;
use arrow_flight::sql::{CommandStatementQuery, ProstMessageExt as _};
use arrow_flight::{FlightData, FlightDescriptor};
use fastrand::Rng;
use prost::Message as _;
use serde_json::json;
use tonic::Streaming;
use tonic::transport::Channel;

use super::grammar;

/// An HTTP request that calls a tool.
pub(super) fn mcp(random: &mut Rng, trace: &str) -> String {
    let always = "2000-01-01";
    let (tool, arguments) = match random.u8(..12) {
        0 => ("describe", json!({ "from": always })),
        1 => (
            "trace",
            json!({ "trace_id": trace, "columns": ["*"], "offset": random.u32(..100_000) }),
        ),
        2 => (
            "search",
            json!({ "query": "*a*b*c*", "from": always, "columns": ["*"], "limit": 1000 }),
        ),
        3 => ("compare", json!({ "selection": trace, "from": always })),
        4 => ("errors", json!({ "from": always })),
        5 => (
            "promql",
            json!({ "expression": "{__name__=~\".+\"}", "from": always }),
        ),
        6 => (
            "wait_for",
            json!({ "position": "A".repeat(random.usize(..100_000)) }),
        ),
        7 => (
            "sql",
            json!({ "sql": "SELECT 1", "params": vec![0; 2 << random.u32(..18)] }),
        ),
        _ => (
            "sql",
            json!({ "sql": grammar::statement(random), "limit": 1000 }),
        ),
    };
    let params = json!({ "name": tool, "arguments": arguments });
    let body =
        json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params }).to_string();
    format!(
        "POST /mcp HTTP/1.1\r\nHost: localhost\r\nAccept: application/json, text/event-stream\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )
}

/// The path and the body of a request that runs a panel, or that tests or stores a rule.
pub(super) fn panel_or_rule(random: &mut Rng) -> (&'static str, String) {
    let columns = String::from_iter((0..400).map(|at| format!(", 1 c{at}")));
    let sql = match random.u8(..4) {
        0 => "SELECT * FROM events".to_owned(),
        1 => format!("SELECT repeat('x', 8000000) l{columns}"),
        2 => "SELECT unnest(range(900)) AS n, 1 AS value".to_owned(),
        _ => grammar::statement(random),
    };
    let (panel, x) = (
        json!({ "query": { "sql": sql } }),
        "x".repeat(random.usize(..70)),
    );
    let text = format!(r#"{{{{ reReplaceAll `.*[^x]|x` "x" (reReplaceAll `` "{x}" "{x}") }}}}"#);
    let rule = json!({ "alert": "A", "panel": panel, "annotations": { "a": text.repeat(20) } });
    let group = json!({ "name": random.u8(..4).to_string(), "interval": "2s", "rules": [rule] });
    let file = json!({ "groups": [group] }).to_string();
    match random.u8(..3) {
        0 => ("/v1/rules", file),
        1 => ("/v1/rules/test", file),
        _ => (
            "/v1/panels",
            json!({ "panels": vec![panel; 8] }).to_string(),
        ),
    }
}

/// An HTTP request for many spans.
pub(super) fn jaeger(random: &mut Rng, trace: &str) -> String {
    let path = match random.u8(..5) {
        0 => format!("traces/{trace}"),
        1 => format!("v3/traces/{trace}"),
        2 => format!(
            "traces?{}",
            format!("traceID={trace}&").repeat(random.usize(1..200))
        ),
        3 => format!(
            "traces?start=1&limit=1000{}",
            "&tag=error:false".repeat(random.usize(..40))
        ),
        _ => "dependencies?lookback=999999999999".to_owned(),
    };
    format!("GET /jaeger/api/{path} HTTP/1.1\r\nHost: localhost\r\n\r\n")
}

/// Starts a statement, and returns its result unread.
pub(super) async fn flight(
    channel: Channel,
    query: String,
) -> anyhow::Result<Streaming<FlightData>> {
    let command = CommandStatementQuery {
        query,
        transaction_id: None,
    };
    let descriptor = FlightDescriptor::new_cmd(command.as_any().encode_to_vec());
    let mut client = FlightServiceClient::new(channel);
    let mut info = client.get_flight_info(descriptor).await?.into_inner();
    let ticket = info.endpoint.pop().and_then(|endpoint| endpoint.ticket);
    Ok(client
        .do_get(ticket.unwrap_or_default())
        .await?
        .into_inner())
}
