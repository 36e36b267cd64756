//! The ways in which clients misbehave.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use fastrand::Rng;
use futures::future::join_all;
use futures::{StreamExt as _, stream};
use http_body_util::StreamBody;
use hyper::body::Frame;
use parking_lot::Mutex;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;
use tower::ServiceExt as _;
use watershed_client::services::subscribe_service_client::SubscribeServiceClient;
use watershed_client::{Client, Start};
use watershed_schema::proto;

use super::{grammar, postgres, readers};
use crate::workload::Times;
use crate::workload::otlp::{Exporter, TRACES, spans};

const LARGE_TRACE: [u8; 16] = [0x11; 16];
static ZEROS: [u8; 1 << 16] = [0; 1 << 16];

/// The URLs of the node.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub(super) grpc: String,
    pub(super) http: String,
    pub(super) postgres: String,
}

#[derive(Default)]
pub(super) struct Tally {
    pub(super) actions: Mutex<BTreeMap<String, u64>>,
    pub(super) is_over: AtomicBool,
}

#[derive(Clone, Copy, Debug)]
enum Action {
    Sql,
    UnreadSql,
    LargeTrace,
    IdleConnections,
    SlowUploads,
    UnfinishedGrpc,
    Garbage,
    UnreadEventStreams,
    UnreadWebSockets,
    UnreadSubscriptions,
    Postgres,
    Mcp,
    Jaeger,
    UnreadFlight,
    PanelsAndRules,
}

const ACTIONS: &[Action] = &[
    Action::Sql,
    Action::Sql,
    Action::Sql,
    Action::UnreadSql,
    Action::LargeTrace,
    Action::IdleConnections,
    Action::SlowUploads,
    Action::UnfinishedGrpc,
    Action::Garbage,
    Action::UnreadEventStreams,
    Action::UnreadWebSockets,
    Action::UnreadSubscriptions,
    Action::Mcp,
    Action::Jaeger,
    Action::UnreadFlight,
    Action::Postgres,
    Action::Postgres,
    Action::PanelsAndRules,
    Action::PanelsAndRules,
];

fn large_trace() -> String {
    format!("{:032x}", u128::from_be_bytes(LARGE_TRACE))
}

pub(super) async fn store_large_trace(target: &Target, count: u64) -> anyhow::Result<()> {
    let exporter = Exporter::new(&target.grpc, "default");
    for first in (0..count).step_by(10_000) {
        let mut request = spans(first..count.min(first + 10_000), Times::OneHour);
        for span in &mut request.resource_spans[0].scope_spans[0].spans {
            span.trace_id = LARGE_TRACE.to_vec();
        }
        exporter.send(request, Duration::from_secs(60)).await?;
    }
    Ok(())
}

/// One client. It keeps up each action for some seconds and then drops its connections.
pub(super) async fn misbehave(target: Target, mut random: Rng, tally: Arc<Tally>) {
    loop {
        let action = {
            let mut done = tally.actions.lock();
            // Each comes once before chance decides, so that a short run has them all.
            let unused = ACTIONS
                .iter()
                .copied()
                .find(|action| !done.contains_key(&format!("{action:?}")));
            let action = unused.unwrap_or_else(|| ACTIONS[random.usize(..ACTIONS.len())]);
            *done.entry(format!("{action:?}")).or_default() += 1;
            action
        };
        let time = Duration::from_millis(random.u64(500..8_000));
        let mut acting = Box::pin(act(action, &target, random.fork()));
        // Refusals and closed connections are expected.
        drop(tokio::join!(timeout(time, &mut acting), sleep(time / 4)));
        if tally.is_over.load(Ordering::Relaxed) {
            std::future::pending::<()>().await;
        }
    }
}

async fn act(action: Action, target: &Target, mut random: Rng) -> anyhow::Result<()> {
    let count = random.usize(1..=20);
    let many = async |count: usize, bytes: &[u8]| {
        join_all((0..count).map(|_| send(&target.http, bytes))).await
    };
    let mut sockets = match action {
        Action::IdleConnections => {
            many(
                count * 10,
                &b"POST /v1/traces HTTP/1.1\r\nHo"[..random.usize(..28)],
            )
            .await
        }
        Action::SlowUploads => many(count, post_head("/v1/traces", 15 << 20).as_bytes()).await,
        Action::Garbage => {
            many(
                count,
                &(0..2_000).map(|_| random.u8(..)).collect::<Vec<_>>(),
            )
            .await
        }
        Action::UnreadEventStreams => many(count * 3, REPLAY.as_bytes()).await,
        Action::UnreadWebSockets => {
            join_all((0..count * 3).map(|_| unread_websocket(&target.http))).await
        }
        Action::UnreadSql => {
            let body = serde_json::json!({ "sql": grammar::statement(&mut random) }).to_string();
            many(count, (post_head("/v1/sql", body.len()) + &body).as_bytes()).await
        }
        Action::PanelsAndRules => {
            let (path, body) = readers::panel_or_rule(&mut random);
            many(count, (post_head(path, body.len()) + &body).as_bytes()).await
        }
        Action::Postgres => {
            let clients = (0..count).map(|_| postgres::misbehave(&target.postgres, random.fork()));
            let _unread = join_all(clients).await;
            return std::future::pending().await;
        }
        Action::Mcp | Action::Jaeger => {
            let request = match action {
                Action::Mcp => readers::mcp,
                _ => readers::jaeger,
            };
            let requests = Vec::from_iter((0..count).map(|_| request(&mut random, &large_trace())));
            join_all(
                requests
                    .iter()
                    .map(|request| send(&target.http, request.as_bytes())),
            )
            .await
        }
        _ => return act_over_grpc(action, &target.grpc, count, random).await,
    };
    loop {
        sleep(Duration::from_secs(1)).await;
        if matches!(action, Action::SlowUploads) {
            for socket in sockets.iter_mut().flatten() {
                socket.write_all(b" ").await?;
            }
        }
    }
}

async fn act_over_grpc(
    action: Action,
    url: &str,
    count: usize,
    mut random: Rng,
) -> anyhow::Result<()> {
    let client = Client::connect(url).await?;
    let channel = Channel::from_shared(url.to_owned())?.connect().await?;
    match action {
        Action::UnfinishedGrpc => {
            drop(join_all((0..count).map(|_| unfinished_export(channel.clone(), 15 << 20))).await);
        }
        Action::LargeTrace => {
            // Left unread: decoding it here would measure this process rather than the node.
            let id = large_trace();
            let message = [b"\0\0\0\0\x22\x0a\x20", id.as_bytes()].concat();
            let get = |_| {
                call(
                    channel.clone(),
                    "/watershed.v1.QueryService/GetTrace",
                    stream::iter([message.clone().into()]),
                )
            };
            let _unread = join_all((0..count.div_ceil(2)).map(get)).await;
            std::future::pending::<()>().await;
        }
        Action::UnreadFlight => {
            let read = |_| readers::flight(channel.clone(), grammar::statement(&mut random));
            let _unread = join_all((0..count).map(read)).await;
            std::future::pending::<()>().await;
        }
        Action::UnreadSubscriptions => {
            let where_sql = if random.bool() {
                grammar::condition(&mut random)
            } else {
                String::new()
            };
            let request = proto::SubscribeRequest {
                filter: Some(proto::Filter {
                    where_sql,
                    ..proto::Filter::default()
                }),
                start: Some(Start::Earliest.into()),
                ..proto::SubscribeRequest::default()
            };
            let (mut service, mut unread) = (SubscribeServiceClient::new(channel), Vec::new());
            for _ in 0..count * 3 {
                unread.push(service.subscribe(request.clone()).await?);
            }
            std::future::pending::<()>().await;
        }
        _ => {
            let mut rows = client
                .query_stream(&grammar::statement(&mut random))
                .await?;
            while rows.next().await.transpose()?.is_some() {}
        }
    }
    Ok(())
}

/// A request for all events as server-sent events.
pub const REPLAY: &str = "GET /v1/stream?from=earliest HTTP/1.1\r\nHost: localhost\r\n\r\n";

/// The headers of a POST with a JSON body of `bytes` bytes.
#[must_use]
pub fn post_head(path: &str, bytes: usize) -> String {
    format!(
        "POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: {bytes}\r\n\r\n"
    )
}

/// Connects to the port of `url` and writes `bytes`.
///
/// # Errors
/// When the connection fails.
pub async fn send(url: &str, bytes: &[u8]) -> anyhow::Result<TcpStream> {
    let mut socket = TcpStream::connect(url.trim_start_matches("http://")).await?;
    socket.write_all(bytes).await?;
    Ok(socket)
}

/// Subscribes to all events over a WebSocket and returns its connection.
///
/// # Errors
/// When the connection fails.
pub async fn unread_websocket(url: &str) -> anyhow::Result<TcpStream> {
    let (mut socket, _) =
        tokio_tungstenite::client_async("ws://localhost/v1/stream", send(url, &[]).await?).await?;
    futures::SinkExt::send(
        &mut socket,
        r#"{"type":"subscribe","from":"earliest"}"#.into(),
    )
    .await?;
    Ok(socket.into_inner())
}

/// Sends `bytes` of an OTLP export and withholds the last byte. Returns the node's response.
///
/// # Errors
/// When the connection fails.
pub async fn unfinished_export(
    channel: Channel,
    bytes: u32,
) -> anyhow::Result<Option<tonic::Status>> {
    let prefix = Bytes::from([&[0], &(bytes + 1).to_be_bytes()[..]].concat());
    let zeros = stream::repeat(Bytes::from_static(&ZEROS)).take(bytes as usize / ZEROS.len());
    let response = call(
        channel,
        TRACES,
        stream::iter([prefix]).chain(zeros).chain(stream::pending()),
    )
    .await?;
    Ok(tonic::Status::from_header_map(response.headers()))
}

async fn call(
    channel: Channel,
    path: &str,
    chunks: impl futures::Stream<Item = Bytes> + Send + 'static,
) -> anyhow::Result<http::Response<tonic::body::Body>> {
    let body = StreamBody::new(chunks.map(|chunk| Ok::<_, tonic::Status>(Frame::data(chunk))));
    let request = http::Request::post(path)
        .header("content-type", "application/grpc")
        .header("te", "trailers");
    Ok(channel
        .oneshot(request.body(tonic::body::Body::new(body))?)
        .await?)
}
