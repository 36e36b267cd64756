//! Sends a request with the tenant's key, and returns all of the response that must not differ.

use arrow::array::RecordBatch;
use arrow::ipc::reader::StreamReader;
use arrow::util::pretty::pretty_format_batches;
use futures::{SinkExt as _, StreamExt as _};
use reqwest::RequestBuilder;
use serde_json::{Value, json};
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use watershed_chaos::misuse::postgres::{Connection, query};
use watershed_client::{Client, Error, Event, Filter, Start};
use watershed_tests::flight::{Flight, batches};

use crate::tenants::events::{HOURS, SECRET};
use crate::tenants::requests::Request;
use crate::tenants::world::World;

/// The start of the text for a failed request.
pub(crate) const ERROR: &str = "error";
/// An error without a reason; the bytes that came before it follow.
pub(crate) const BROKEN: &str = "broken body:";
const TIMINGS_AND_POSITIONS: &[&str] = &[
    "ingested_at",
    "batch_id",
    "complete_to",
    "_shard",
    "_seq",
    "_cursor",
    "shards",
    "token",
];

pub(crate) async fn of(world: &World, node: usize, request: &Request) -> String {
    let url = |path: &str| format!("{}{path}", world.nodes[node % world.nodes.len()].http);
    let get = |path: &str| world.http.get(url(path)).bearer_auth(&world.key);
    let post = |path: &str, body: &Value| {
        world
            .http
            .post(url(path))
            .bearer_auth(&world.key)
            .json(body)
    };
    let sql = |sql: &str, format: &str| post("/v1/sql", &json!({ "sql": sql, "format": format }));
    let (client, last) = (world.client(node, &world.key), world.stage.last_id());
    let until_last = |condition: &str| format!("id = '{last}' OR ({condition})");
    let stream = || get("/v1/stream?from=earliest");
    let response = match request {
        Request::Sql(text) => body(sql(text, "json")).await.map(|body| rows(text, &body)),
        Request::Arrow(text) => body(sql(text, "arrow"))
            .await
            .map(|body| arrow(text, &body)),
        Request::GrpcSql(text) => grpc(client.query(text).await).map(|rows| table(text, &rows)),
        Request::Flight(text) => (flight(world, node, text).await)
            .map_err(|error| format!("{:?} {}", error.code(), error.message())),
        Request::Mcp(tool, arguments) => {
            crate::tenants::mcp::response(world, node, tool, arguments).await
        }
        Request::Postgres(text) => postgres(world, node, text).await,
        Request::GrpcTrace(id) => grpc(client.get_trace(id).await).map(events),
        Request::GrpcSession(id) => grpc(client.get_session(id).await).map(events),
        Request::Get(path) => body(get(path)).await.map(|body| json(&body).to_string()),
        Request::Post(path, request) => body(post(path, request))
            .await
            .map(|body| json(&body).to_string()),
        Request::Stream(condition) => {
            let request = stream().query(&[("where", until_last(condition))]);
            let is_complete =
                |events: &[Value]| events.last().is_some_and(|event| event["id"] == *last);
            server_sent(request, "events", is_complete).await
        }
        Request::GrpcStream(condition) => {
            grpc(follow(&client, until_last(condition), &last).await).map(events)
        }
        Request::Live(sql) => {
            let request =
                stream().query(&[("sql", sql.as_str()), ("every", "1h"), ("lateness", "1s")]);
            server_sent(request, "rows", |rows| rows.len() == HOURS).await
        }
        Request::Socket(condition) => {
            socket(&url("/v1/stream"), &world.key, until_last(condition), &last).await
        }
        Request::ErrorGroup(message) => {
            let text = format!("SELECT exception_fingerprint('Failure', '{message}', '') AS f");
            let rows = json(&body(sql(&text, "json")).await.expect("runs"));
            let group = rows[0]["f"].as_str().expect("a fingerprint");
            let details = body(get(&format!(
                "/v1/errors/{group}?from=2025-03-01&to=2025-03-04"
            )))
            .await;
            assert_eq!(details.is_ok(), *message == "View", "{details:?}");
            Ok(details.map_or_else(|missing| missing, |body| json(&body).to_string()))
        }
        Request::ForeignTable(name) => {
            let table = get(&format!("/iceberg/v1/namespaces/watershed/tables/{name}"));
            Ok(body(table).await.expect_err("is not found"))
        }
        Request::GrpcObjects(name) => Ok(objects(&client, name).await),
    };
    response.unwrap_or_else(|error| format!("{ERROR} {error}"))
}

fn grpc<T>(result: Result<T, Error>) -> Result<T, String> {
    result.map_err(|error| error.to_string())
}

/// On a busy machine, an error can come after the status has been sent. It then only breaks the body.
async fn body(request: RequestBuilder) -> Result<Vec<u8>, String> {
    let mut response = request.send().await.expect("a response");
    let (status, mut body) = (response.status(), Vec::new());
    loop {
        match response.chunk().await {
            Ok(Some(chunk)) => body.extend(chunk),
            Ok(None) if status.is_success() => return Ok(body),
            Ok(None) => return Err(format!("{status} {}", String::from_utf8_lossy(&body))),
            Err(_) => return Err(format!("{BROKEN} {}", String::from_utf8_lossy(&body))),
        }
    }
}

fn json(body: &[u8]) -> Value {
    fn clean(value: &mut Value) {
        if let Some(members) = value.as_object_mut() {
            members.retain(|name, _| !TIMINGS_AND_POSITIONS.contains(&name.as_str()));
            members.values_mut().for_each(clean);
        } else if let Some(elements) = value.as_array_mut() {
            elements.retain(|row| row["plan_type"] != "Duration");
            elements.iter_mut().for_each(clean);
        }
    }
    let mut value = serde_json::from_slice(body).expect("JSON");
    clean(&mut value);
    value
}

fn in_order(sql: &str, mut rows: Vec<String>) -> String {
    if !sql.contains(" LIMIT ") {
        rows.sort_unstable();
    }
    rows.join("\n")
}

fn rows(sql: &str, body: &[u8]) -> String {
    let rows = json(body);
    in_order(
        sql,
        rows.as_array()
            .expect("rows")
            .iter()
            .map(Value::to_string)
            .collect(),
    )
}

fn table(sql: &str, batches: &[RecordBatch]) -> String {
    let table = pretty_format_batches(batches).expect("formats").to_string();
    in_order(sql, table.lines().map(str::to_owned).collect())
}

/// Buffers and dictionaries can hold values that no row has.
fn arrow(sql: &str, body: &[u8]) -> String {
    if String::from_utf8_lossy(body).contains(SECRET) {
        return format!("{SECRET} is in the bytes");
    }
    let reader = StreamReader::try_new(body, None).expect("Arrow");
    table(sql, &reader.collect::<Result<Vec<_>, _>>().expect("Arrow"))
}

async fn flight(world: &World, node: usize, sql: &str) -> Result<String, tonic::Status> {
    let [first, next] = [node, node + 1]
        .map(|node| Flight::new(&world.nodes[node % world.nodes.len()].grpc, &world.key));
    let messages = next.get(first.ticket(sql).await?).await?;
    let has_secret = |bytes| String::from_utf8_lossy(bytes).contains(SECRET);
    if messages
        .iter()
        .any(|message| has_secret(&message.data_body))
    {
        return Ok(format!("{SECRET} is in the bytes"));
    }
    Ok(table(sql, &batches(messages).await))
}

async fn postgres(world: &World, node: usize, sql: &str) -> Result<String, String> {
    let address = world.nodes[node % world.nodes.len()].postgres();
    let connection = Connection::log_in(&address, Some(&world.key)).await;
    let response = connection.expect("logs in").exchange(&query(sql)).await;
    let messages = response.expect("a response");
    match messages.iter().find(|(kind, _)| *kind == 'E') {
        Some((_, error)) => Err(error.clone()),
        None => Ok(in_order(
            sql,
            messages.into_iter().map(|(_, body)| body).collect(),
        )),
    }
}

fn events(events: Vec<Event>) -> String {
    let fields = |mut event: Event| {
        (event.ingested_at, event.batch_id, event.shard, event.seq) = (None, None, None, None);
        format!("{event:?}")
    };
    events.into_iter().map(fields).collect()
}

async fn objects(client: &Client, name: &str) -> String {
    let objects = client.objects();
    let mut all = objects.list("search").await.expect("lists");
    assert!(!all.is_empty());
    let missing = grpc(objects.get("search", name).await).map(|one| all.push(one));
    for object in &mut all {
        (object.updated_at_ms, object.version) = (0, 0);
    }
    format!("{missing:?} {all:?}")
}

async fn socket(url: &str, key: &str, condition: String, last: &str) -> Result<String, String> {
    let mut request = (url.replacen("http", "ws", 1).into_client_request()).expect("a URL");
    let bearer = format!("Bearer {key}").parse().expect("a header");
    request.headers_mut().insert("authorization", bearer);
    let connected = tokio_tungstenite::connect_async(request).await;
    let (mut socket, _) = connected.expect("connects");
    let command =
        json!({ "type": "subscribe", "from": "earliest", "filter": { "where": condition } });
    socket
        .send(command.to_string().into())
        .await
        .expect("sends");
    let (mut events, mut others) = (Vec::<Value>::new(), Vec::new());
    while events.last().is_none_or(|event| event["id"] != last) {
        let Message::Text(text) = socket.next().await.expect("continues").expect("reads") else {
            continue;
        };
        let mut message = json(text.as_bytes());
        match message["events"].take() {
            _ if message["type"] == "error" => return Err(message.to_string()),
            Value::Array(more) => events.extend(more),
            _ => others.push(message),
        }
    }
    Ok(json!([others, events]).to_string())
}

async fn follow(client: &Client, where_sql: String, last: &str) -> Result<Vec<Event>, Error> {
    let filter = Filter {
        where_sql,
        ..Filter::default()
    };
    let mut following = client.follow_filter(filter).start(Start::Earliest).events();
    let mut events: Vec<Event> = Vec::new();
    while events.last().is_none_or(|event| event.id() != last) {
        events.push(*following.next().await.expect("continues")?.event);
    }
    Ok(events)
}

/// The elements of `member` in the messages of a stream, and all its other messages.
async fn server_sent(
    request: RequestBuilder,
    member: &str,
    is_complete: impl Fn(&[Value]) -> bool,
) -> Result<String, String> {
    let mut response = request.send().await.expect("a response");
    if !response.status().is_success() {
        return Err(response.text().await.expect("a body"));
    }
    let (mut text, mut elements, mut others) = (String::new(), Vec::new(), Vec::new());
    while !is_complete(&elements) {
        let Some((line, rest)) = text.split_once('\n') else {
            let chunk = response.chunk().await.expect("reads").expect("continues");
            text += str::from_utf8(&chunk).expect("ASCII");
            continue;
        };
        if let Some(data) = line.strip_prefix("data: ") {
            let mut message = json(data.as_bytes());
            match message[member].take() {
                _ if message["type"] == "error" => return Err(data.to_owned()),
                Value::Array(more) => {
                    assert!(
                        ["late", "lost"]
                            .iter()
                            .all(|name| message[name].as_u64().unwrap_or(0) == 0),
                        "{message}"
                    );
                    elements.extend(more);
                }
                _ => others.push(message),
            }
        }
        text = rest.to_owned();
    }
    Ok(json!([others, elements]).to_string())
}
