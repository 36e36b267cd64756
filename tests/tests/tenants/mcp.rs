//! A call of each tool of MCP, and the part of its result that must not differ.

use serde_json::{Value, json};
use watershed_tests::mcp::{self, Outcome};
use watershed_tests::until;

use crate::tenants::events::trace_id;
use crate::tenants::world::World;

const WANTED: &str = "actor_id:u3 OR http_path:* OR event_name:View anonymous_id:device";

pub(crate) fn calls() -> impl Iterator<Item = (&'static str, Value)> {
    let steps = json!([{ "event": "View" }, { "event": "Signup" }]);
    let in_range = [
        ("describe", json!({})),
        ("describe", json!({ "topic": "metrics" })),
        ("search", json!({ "query": WANTED })),
        ("errors", json!({})),
        ("patterns", json!({})),
        ("services", json!({})),
        ("compare", json!({ "selection": "View" })),
        ("funnel", json!({ "steps": steps, "by": "service_version" })),
        (
            "funnel",
            json!({ "steps": steps, "why": 2, "within": "1m" }),
        ),
        (
            "promql",
            json!({ "expression": "count_over_time(View[1d])" }),
        ),
    ];
    let in_range = in_range.map(|(tool, mut arguments)| {
        (arguments["from"], arguments["to"]) = (json!("2025-03-01"), json!("2025-03-03"));
        (tool, arguments)
    });
    in_range.into_iter().chain([
        ("trace", json!({ "trace_id": trace_id(9) })),
        ("session", json!({ "session_id": "s7" })),
        ("wait_for", json!({ "query": WANTED })),
    ])
}

async fn call(world: &World, node: usize, tool: &str, arguments: &Value) -> Outcome {
    let url = format!("{}/mcp", world.nodes[node % world.nodes.len()].http);
    let request = world.http.post(url).bearer_auth(&world.key);
    // With one host for all nodes, the links are the same.
    let request = request
        .header("accept", mcp::ACCEPT)
        .header("host", "localhost");
    let response = request.json(&mcp::message(tool, arguments)).send().await;
    Outcome::of(&response.expect("a response").text().await.expect("a body"))
}

pub(crate) async fn position(world: &World) -> String {
    let mut position = None;
    until("a position", async || {
        let outcome = call(world, 0, "wait_for", &json!({ "query": WANTED })).await;
        position = outcome.next("position").map(str::to_owned);
        position.is_some()
    })
    .await;
    position.expect("was waited for")
}

pub(crate) async fn response(
    world: &World,
    node: usize,
    tool: &str,
    arguments: &Value,
) -> Result<String, String> {
    let (mut arguments, mut rows, last) = (arguments.clone(), Vec::new(), world.stage.last_id());
    if tool == "wait_for" {
        arguments["position"] = json!(world.position);
    }
    loop {
        let mut outcome = call(world, node, tool, &arguments).await;
        if outcome.is_error {
            return Err(format!("{:?} {}", outcome.rows, outcome.notes));
        }
        rows.append(&mut outcome.rows);
        if tool == "wait_for" && rows.last().is_none_or(|event| event["id"] != last) {
            arguments["position"] = json!(outcome.next("position"));
            continue;
        }
        assert!(tool == "sql" || !rows.is_empty(), "{tool}: {outcome:?}");
        let mut rows = Vec::from_iter(rows.iter().map(Value::to_string));
        if arguments["sql"]
            .as_str()
            .is_some_and(|sql| !sql.contains(" LIMIT "))
        {
            rows.sort_unstable();
        }
        let is_position = |line: &&str| line.contains(" position: ") || line.contains(" after: ");
        let notes = outcome.notes.lines().filter(|line| !is_position(line));
        rows.extend(notes.map(str::to_owned));
        return Ok(rows.join("\n"));
    }
}
