//! Every operation of a tenant, with its input and the stored data enlarged in length, in
//! count, and in both. The operations come from `docs/reference/endpoints.md`, and their inputs from the
//! OpenAPI document, the protos and MCP's list of tools, so new ones join by themselves.

use std::time::Duration;

use fastrand::Rng;
use futures::{StreamExt as _, stream};
use prost::Message as _;
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, FileDescriptorProto, FileDescriptorSet};
use reqwest::RequestBuilder;
use serde_json::{Value, json};
use tokio::time::timeout;
use watershed_test_support::node::Node;
use watershed_tests::protobuf::{double, message, uint};
use watershed_tests::{binary, curl};

use crate::limits::requests::histograms;
use crate::limits::{JSON, post};

/// The budget is the default of a container of 2 GiB. The deadline only shortens the test.
const FLAGS: [&str; 6] = [
    "--set",
    "auth=off",
    "--set",
    "memory_budget=1GiB",
    "--set",
    "query_deadline=4s",
];
const CONTAINER_MIB: u64 = 2048;
/// The number of values and the length of each.
const SIZES: [(usize, usize); 4] = [(1, 1), (1, 200_000), (60_000, 1), (150, 1_500)];
/// A URL has less space than a body.
const URL_BYTES_MAX: usize = 15_000;
const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";

/// A value that gets far into the operation, of about `count` parts of `length` bytes.
fn text(name: &str, (count, length): (usize, usize), random: &mut Rng) -> String {
    let word = "x".repeat(length);
    let parts = |most: usize, part: &dyn Fn(usize) -> String, between| {
        Vec::from_iter((0..count.min(most)).map(part)).join(between)
    };
    match (name, random.u8(..3)) {
        ("sql", 0) => "SELECT * FROM events".to_owned(),
        ("sql", 1) => format!(
            "SELECT repeat('x', {}) l, {}",
            40 * length,
            parts(1_500, &|at| format!("1 c{at}"), ",")
        ),
        ("sql", _) => format!(
            "SELECT array_repeat(named_struct('{word}', service_name), {count}) FROM events"
        ),
        ("expr" | "promql" | "expression" | "match[]" | "matchers", 0) => {
            "{__name__=~'.+'}".to_owned()
        }
        ("expr" | "promql" | "expression" | "match[]" | "matchers", _) => {
            format!(
                "{{__name__=~'.+',{}}}",
                parts(
                    500,
                    &|at| format!("a{at}!~'(.{{{}}}){{2}}'", length.min(900)),
                    ","
                )
            )
        }
        ("q" | "search" | "selection" | "query", 0) => String::new(),
        ("q" | "search" | "selection" | "query", _) => {
            parts(20_000, &|at| format!("-a{at}:*{word}*"), " ")
        }
        ("file", _) => {
            let annotation = format!(
                "{{{{ range $labels }}}}{{{{ reReplaceAll `` `{word:.300}` . }}}}{{{{ end }}}}"
            );
            let rule = |at| json!({ "alert": format!("A{at}"), "search": "", "by": ["service_name", "event_name"], "window": "1h", "annotations": { "a": annotation } });
            json!({ "groups": [{ "name": format!("g{}", random.u8(..)), "interval": "10s", "rules": Value::from_iter((0..count.min(20)).map(rule)) }] }).to_string()
        }
        ("id" | "trace_id", 0 | 1) => TRACE.to_owned(),
        ("by" | "field", 0 | 1) => "service_name".to_owned(),
        ("kind", _) => (*random
            .choice(&["dashboard", "search", "alert_rule", "silence"])
            .unwrap())
        .to_owned(),
        _ => parts(usize::MAX, &|_| word.clone(), ","),
    }
}

/// Enlarges one random part of an example.
fn enlarge(
    name: &str,
    value: &mut Value,
    size @ (count, length): (usize, usize),
    random: &mut Rng,
) {
    match value {
        Value::Object(members) if !members.is_empty() && random.u8(..8) > 0 => {
            let at = random.usize(..members.len());
            let (name, member) = members.iter_mut().nth(at).unwrap();
            enlarge(name, member, size, random);
        }
        Value::Object(members) => {
            members.extend((0..count).map(|at| (at.to_string(), "x".repeat(length).into())));
        }
        Value::Array(all) => {
            let (mut first, is_inner) = (all.first().cloned().unwrap_or("".into()), random.bool());
            enlarge(
                name,
                &mut first,
                if is_inner { size } else { (1, length) },
                random,
            );
            let fitting = (900_000 / first.to_string().len()).max(1);
            *all = vec![first; if is_inner { 1 } else { count.min(fitting) }];
        }
        Value::Number(_) => *value = (count * length).into(),
        _ => *value = text(name, size, random).into(),
    }
}

/// The parameters of the protocols that are not in the OpenAPI document.
fn foreign_parameters(size: (usize, usize), random: &mut Rng) -> Value {
    let now_s = chrono::Utc::now().timestamp();
    json!({
        "query": text("expr", size, random), "match[]": text("match[]", size, random), "service": "s0",
        "start": (now_s - 3_000).to_string(), "end": now_s.to_string(), "step": "1", "limit": 1_000,
    })
}

fn http_request(
    client: &reqwest::Client,
    (node, openapi): (&Node, &Value),
    [method, pattern]: [&str; 2],
    size: (usize, usize),
    random: &mut Rng,
) -> RequestBuilder {
    let operation = &openapi["paths"][pattern][method.to_lowercase()];
    let (mut path, mut query) = (pattern.to_owned(), json!({}));
    for parameter in operation["parameters"].as_array().into_iter().flatten() {
        // The only reference is to the tenant's header.
        let name = parameter["name"].as_str().unwrap_or_default();
        match (parameter["in"].as_str(), parameter["example"].clone()) {
            (Some("path"), Value::String(value)) => {
                path = path.replace(&format!("{{{name}}}"), &value);
            }
            (Some("query"), value) if !value.is_null() => query[name] = value,
            _ => {}
        }
    }
    let mut body = operation["requestBody"]["content"]["application/json"]["example"].clone();
    match (operation.is_null(), body.is_null()) {
        (true, _) => query = foreign_parameters(size, random),
        _ if size == SIZES[0] => {}
        (_, true) => enlarge("", &mut query, size, random),
        (_, false) => enlarge("", &mut body, size, random),
    }
    let pairs = query
        .as_object()
        .unwrap()
        .iter()
        .take(1_000)
        .map(|(name, value)| {
            let value = value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_owned);
            (name, format!("{value:.URL_BYTES_MAX$}"))
        });
    let mut pairs = Vec::from_iter(pairs);
    while pairs
        .iter()
        .map(|(name, value)| 3 * (name.len() + value.len() + 1))
        .sum::<usize>()
        > 60_000
    {
        pairs.remove(0);
    }
    let url = format!(
        "{}{}",
        node.http,
        path.replace("{id}", TRACE)
            .replace("{name}", "le")
            .replace(['{', '}', '*'], "")
    );
    let request = client.request(method.parse().unwrap(), url).query(&pairs);
    if body.is_null() {
        request
    } else {
        request.json(&body)
    }
}

/// A message with a value in most fields. One of them is enlarged.
fn proto_message(
    files: &[FileDescriptorProto],
    name: &str,
    size: (usize, usize),
    depth: u8,
    random: &mut Rng,
) -> Vec<u8> {
    let is_named = |one: &&DescriptorProto| name.ends_with(&format!(".{}", one.name()));
    let found = files
        .iter()
        .flat_map(|file| &file.message_type)
        .find(is_named);
    let fields = found
        .filter(|_| depth < 3)
        .map_or(&[][..], |found| &found.field);
    let enlarged = random.usize(..fields.len().max(1));
    let mut bytes = Vec::new();
    for (at, field) in fields.iter().enumerate() {
        let (number, is_list) = (
            field.number().cast_unsigned(),
            field.label() == Label::Repeated,
        );
        let (count, length) = if at == enlarged { size } else { SIZES[0] };
        let own = if is_list {
            (1, length)
        } else {
            (count, length)
        };
        let is_needed = at == enlarged
            || ["sql", "file", "kind", "name", "trace_id", "steps"].contains(&field.name());
        let one = match field.r#type() {
            _ if !is_needed => continue,
            Type::String | Type::Bytes => {
                message(number, &[text(field.name(), own, random).into()])
            }
            Type::Message => message(
                number,
                &[proto_message(
                    files,
                    field.type_name(),
                    own,
                    depth + 1,
                    random,
                )],
            ),
            Type::Double => double(number, (count * length) as f64),
            _ => uint(number, (count * length) as u64),
        };
        bytes.extend(one.repeat(if is_list {
            count.min(900_000 / one.len()).max(1)
        } else {
            1
        }));
    }
    bytes
}

fn grpc_request(
    client: &reqwest::Client,
    node: &Node,
    path: &str,
    size: (usize, usize),
    random: &mut Rng,
) -> RequestBuilder {
    let files = FileDescriptorSet::decode(watershed_schema::FILE_DESCRIPTOR_SET)
        .unwrap()
        .file;
    let services = files.iter().flat_map(|file| &file.service);
    let mut methods =
        services.flat_map(|service| service.method.iter().map(move |method| (service, method)));
    let found = methods.find(|(service, method)| {
        path.ends_with(&format!(".{}/{}", service.name(), method.name()))
    });
    let payload = match found {
        Some((_, method)) => proto_message(&files, method.input_type(), size, 0, random),
        // Flight has no descriptors here. This is its descriptor of a statement.
        None => {
            let kind = b"type.googleapis.com/arrow.flight.protocol.sql.CommandStatementQuery";
            let statement = message(1, &[text("sql", size, random).into()]);
            [
                uint(1, 2),
                message(2, &[message(1, &[kind.into()]), message(2, &[statement])]),
            ]
            .concat()
        }
    };
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    let request = client
        .post(format!("{}{path}", node.grpc))
        .header("content-type", "application/grpc");
    request.body([&[0], &length[..], &payload].concat())
}

fn mcp_request(
    client: &reqwest::Client,
    node: &Node,
    method: &str,
    params: &Value,
) -> RequestBuilder {
    let request = client
        .post(format!("{}/mcp", node.http))
        .header("accept", "application/json, text/event-stream");
    request.json(&json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params }))
}

/// The requests for the endpoints with these scopes, in random order.
async fn requests(node: &Node, scopes: &[&str], random: &mut Rng) -> Vec<(String, RequestBuilder)> {
    let builder = || {
        reqwest::Client::builder()
            .no_proxy()
            .tls_built_in_root_certs(false)
    };
    let (http, grpc) = (
        builder().build().unwrap(),
        builder().http2_prior_knowledge().build().unwrap(),
    );
    let openapi =
        serde_json::from_str(&curl::get(&format!("{}/openapi.json", node.http)).body).unwrap();
    let (page, mut all) = (
        include_str!("../../../../docs/reference/endpoints.md").replace('`', ""),
        Vec::new(),
    );
    for row in page.lines() {
        let (method, path) = match Vec::from_iter(row.split('|').map(str::trim))[..] {
            ["", method, path, scope, "own", ..] if scopes.contains(&scope) => (method, path),
            _ => continue,
        };
        for size in SIZES {
            let request = match method {
                "gRPC" => grpc_request(&grpc, node, path, size, random),
                _ => http_request(&http, (node, &openapi), [method, path], size, random),
            };
            all.push((format!("{method} {path} {size:?}"), request));
        }
    }
    let listed = mcp_request(&http, node, "tools/list", &json!({}))
        .send()
        .await
        .unwrap();
    let listed: Value = listed.json().await.unwrap();
    for (tool, (count, length)) in (listed["result"]["tools"].as_array().unwrap().iter())
        .filter(|_| scopes.contains(&"query"))
        .flat_map(|tool| SIZES.map(|size| (tool, size)))
    {
        let (required, size) = (
            tool["inputSchema"]["required"]
                .as_array()
                .into_iter()
                .flatten(),
            (count.min(3_000), length.min(500)),
        );
        let arguments = Value::from_iter(required.map(|name| {
            (
                name.as_str().unwrap(),
                text(name.as_str().unwrap(), size, random),
            )
        }));
        let request = mcp_request(
            &http,
            node,
            "tools/call",
            &json!({ "name": tool["name"], "arguments": arguments }),
        );
        all.push((format!("MCP {} {size:?}", tool["name"]), request));
    }
    random.shuffle(&mut all);
    all
}

/// Spans of one trace, exceptions, persons and metrics of each size.
fn store(node: &Node) {
    for (count, length) in [(8, 100_000), (4_000, 1), (150, 5_000)] {
        let event = |number: usize, kind: &str| {
            let long = format!("s{number}{}", "x".repeat(length - 1));
            let mut event = json!({ "id": format!("{kind}{count}-{number}"), "event_type": kind, "event_name": long, "service_name": long, "actor_id": long, "session_id": "s-42", "trace_id": TRACE });
            let more = match kind {
                "trace" => {
                    json!({ "span_id": format!("{count:08x}{number:08x}"), "duration_ms": 1, "attributes": { &long: 1 } })
                }
                "log" => {
                    json!({ "log_level": "error", "log_message": long, "error_type": long, "error_message": long })
                }
                "track" => json!({ "anonymous_id": long, "properties": { &long: 1 } }),
                _ => json!({ "metric_name": "load", "metric_value": 1, "labels": { "a": long } }),
            };
            event
                .as_object_mut()
                .unwrap()
                .extend(more.as_object().unwrap().clone());
            event
        };
        for kind in ["trace", "log", "track", "metric"] {
            let body = Value::from_iter((0..count).map(|number| event(number, kind)));
            let stored = post(node, "/v1/native", &[JSON], body.to_string().as_bytes());
            assert_eq!(stored.status, 200, "{:.500}", stored.body);
        }
    }
    assert_eq!(
        post(
            node,
            "/v1/metrics",
            &[JSON],
            histograms().to_string().as_bytes()
        )
        .status,
        200
    );
}

/// Reads a response, or for a while a stream. Returns whether the operation has succeeded.
/// An internal error, or no response in time, is a defect.
async fn succeeds(request: RequestBuilder) -> Result<bool, String> {
    let sent = timeout(Duration::from_secs(60), request.send()).await;
    // A node may close the connection instead of reading a request that is too large.
    let Ok(mut response) = sent.map_err(|late| late.to_string())? else {
        return Ok(false);
    };
    let code = tonic::Status::from_header_map(response.headers()).map(|status| status.code());
    if response.status() == 500 || code == Some(tonic::Code::Internal) {
        let head = format!("{:?}", response.headers());
        return Err(format!(
            "{head:.500} {:.500}",
            response.text().await.unwrap()
        ));
    }
    let read = async { while let Ok(Some(_)) = response.chunk().await {} };
    timeout(Duration::from_secs(3), read).await.ok();
    Ok(response.status().is_success() && code.is_none())
}

fn assert_healthy(node: &Node, after: &str) {
    let peak_mib = node.peak_memory_mib().unwrap();
    assert!(peak_mib < CONTAINER_MIB, "{peak_mib} MiB after {after}");
    let event = br#"{"event": "Alive", "userId": "u"}"#;
    let stored = post(
        node,
        "/v1/track",
        &[JSON, "x-scope-orgid: neighbour"],
        event,
    );
    assert_eq!(stored.status, 200, "after {after}: {}", stored.body);
}

async fn run(node: &Node, all: Vec<(String, RequestBuilder)>) {
    let (count, mut successes, mut defects) = (all.len(), 0, Vec::new());
    let mut done = stream::iter(all)
        .map(async |(name, request)| (succeeds(request).await, name))
        .buffer_unordered(4);
    while let Some((outcome, name)) = done.next().await {
        assert_healthy(node, &name);
        match outcome {
            Ok(is_success) => successes += usize::from(is_success),
            Err(defect) => defects.push(format!("{name}: {defect}")),
        }
    }
    println!(
        "{successes} of {count} succeeded; at most {} MiB",
        node.peak_memory_mib().unwrap()
    );
    assert!(defects.is_empty(), "{}", defects.join("\n"));
    assert!(successes > count / 8 && !node.log().contains("panicked"));
}

#[tokio::test(flavor = "multi_thread")]
async fn node_survives_every_enlarged_operation_and_a_restart() {
    let (dir, mut random) = (
        tempfile::tempdir().unwrap(),
        Rng::with_seed(watershed_tests::seed(1)),
    );
    let start = || Node::start(std::process::Command::new(binary()), dir.path(), &FLAGS).unwrap();
    let mut node = start();
    store(&node);
    let all = requests(&node, &["ingest", "query", "edit"], &mut random).await;
    assert!(all.len() > 500, "{}", all.len());
    run(&node, all).await;
    let plain = br#"{"groups": [{"name": "plain", "interval": "1s", "rules": [{"alert": "On", "expr": "vector(1)"}]}]}"#;
    assert_eq!(post(&node, "/v1/rules", &[JSON], plain).status, 200);
    node.kill();
    let node = start();
    let started_ms = chrono::Utc::now().timestamp_millis() + 10_000;
    watershed_tests::until("stored rules have run again", async || {
        assert_healthy(&node, "the restart");
        let listed: Value =
            serde_json::from_str(&curl::get(&format!("{}/v1/rules", node.http)).body).unwrap();
        let mut groups = listed["groups"].as_array().into_iter().flatten();
        groups.any(|group| group["rules"][0]["evaluated_at_ms"].as_i64() > Some(started_ms))
    })
    .await;
    // These come last, because they delete the stored data.
    run(&node, requests(&node, &["admin"], &mut random).await).await;
}
