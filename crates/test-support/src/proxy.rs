//! An HTTP proxy that injects planned faults: one request a connection, what is forwarded always reaches the server.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;

/// The fault of one request.
#[derive(Clone, Debug)]
pub enum Fault {
    /// It never reaches the server; this is answered.
    Refused(u16),
    /// It never reaches the server; the response has this body, and a `Retry-After` in seconds.
    Answered {
        status: u16,
        retry_after: Option<u64>,
        body: String,
    },
    /// The server does it, and this is answered all the same.
    Applied(u16),
    /// The server does it, the answer comes late.
    Slow(Duration),
    /// It reaches the server after this time, whether the client still waits or not.
    Late(Duration),
    /// The connection ends before the request reaches the server.
    CutBefore,
    /// The server does it; the connection ends in the middle of the answer.
    CutAfter,
    /// It reaches the server when a permit is there, whether the client still waits or not.
    Held(Arc<Semaphore>),
    /// It never reaches the server; the response is 429 with a `Retry-After` of this many seconds.
    Throttled(u64),
    /// It reaches the server without its `Authorization` header.
    Anonymous,
    /// It goes to another path, and a JSON response is edited: the dialect of another catalog.
    Edited {
        path: String,
        edit: fn(&mut serde_json::Value),
    },
}

impl Fault {
    fn name(&self) -> String {
        match self {
            Self::Refused(status) | Self::Answered { status, .. } => {
                format!("refused with {status}")
            }
            Self::Applied(status) => format!("applied, answered {status}"),
            Self::Slow(_) => "slow".to_owned(),
            Self::Late(_) => "late".to_owned(),
            Self::CutBefore => "cut before".to_owned(),
            Self::CutAfter => "cut after".to_owned(),
            Self::Throttled(_) => "throttled".to_owned(),
            Self::Anonymous => "anonymous".to_owned(),
            Self::Edited { .. } => "edited".to_owned(),
            Self::Held(_) => "held".to_owned(),
        }
    }
}

/// A request, for choosing its fault.
#[derive(Clone, Debug)]
pub struct ProxiedRequest {
    pub method: String,
    pub path: String,
    pub authorization: Option<String>,
    /// By their names in lower case.
    pub headers: BTreeMap<String, String>,
    pub body: Vec<u8>,
}

type Plan = Box<dyn FnMut(&ProxiedRequest) -> Option<Fault> + Send>;

struct State {
    upstream: SocketAddr,
    plan: Mutex<Plan>,
    injected: Mutex<BTreeMap<String, usize>>,
}

/// The proxy; ends with the value.
pub struct Proxy {
    pub address: SocketAddr,
    state: Arc<State>,
    task: JoinHandle<()>,
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Proxy {
    pub async fn start(
        upstream: SocketAddr,
        plan: impl FnMut(&ProxiedRequest) -> Option<Fault> + Send + 'static,
    ) -> Self {
        Self::start_at(Ipv4Addr::LOCALHOST, upstream, plan).await
    }

    /// Listens on an address of a test's own network.
    pub async fn start_at(
        host: Ipv4Addr,
        upstream: SocketAddr,
        plan: impl FnMut(&ProxiedRequest) -> Option<Fault> + Send + 'static,
    ) -> Self {
        let listener = TcpListener::bind((host, 0)).await.expect("a free port");
        let address = listener.local_addr().expect("an address");
        let state = Arc::new(State {
            upstream,
            plan: Mutex::new(Box::new(plan)),
            injected: Mutex::default(),
        });
        let task = tokio::spawn(accept(listener, Arc::clone(&state)));
        Self {
            address,
            state,
            task,
        }
    }

    /// From now on connections are refused.
    pub async fn close(&mut self) {
        self.task.abort();
        (&mut self.task).await.ok();
    }

    /// Takes connections again, at the same address.
    pub async fn open(&mut self) {
        let listener = TcpListener::bind(self.address)
            .await
            .expect("the port is free again");
        self.task = tokio::spawn(accept(listener, Arc::clone(&self.state)));
    }

    /// From now on this goes wrong.
    pub fn plan(&self, plan: impl FnMut(&ProxiedRequest) -> Option<Fault> + Send + 'static) {
        *self.state.plan.lock() = Box::new(plan);
    }

    /// The number of injections of each fault.
    pub fn injected(&self) -> BTreeMap<String, usize> {
        self.state.injected.lock().clone()
    }
}

async fn accept(listener: TcpListener, state: Arc<State>) {
    while let Ok((client, _)) = listener.accept().await {
        let state = Arc::clone(&state);
        // A request goes on when its client has left: that is what makes a zombie.
        tokio::spawn(async move { serve(client, &state).await.ok() });
    }
}

async fn serve(mut client: TcpStream, state: &State) -> io::Result<()> {
    let Some((mut request, requested)) = read_request(&mut client).await? else {
        return Ok(());
    };
    let fault = (state.plan.lock())(&requested);
    if let Some(fault) = &fault {
        *state.injected.lock().entry(fault.name()).or_default() += 1;
    }
    match fault {
        Some(Fault::Refused(status)) => return answer(&mut client, status).await,
        Some(Fault::Answered {
            status,
            retry_after,
            body,
        }) => {
            let pause = retry_after.map_or_else(String::new, |s| format!("Retry-After: {s}\r\n"));
            let text =
                format!("HTTP/1.1 {status} Planned\r\n{pause}Connection: close\r\n\r\n{body}");
            return client.write_all(text.as_bytes()).await;
        }
        Some(Fault::Throttled(seconds)) => {
            let head = format!(
                "HTTP/1.1 429 Planned\r\nRetry-After: {seconds}\r\nConnection: close\r\n\r\n"
            );
            return client.write_all(head.as_bytes()).await;
        }
        Some(Fault::Edited { path, edit }) => {
            // A compressed response could not be edited.
            let request = without_header(&request, &requested.body, "accept-encoding:");
            let request = String::from_utf8_lossy(&request).replacen(&requested.path, &path, 1);
            let response = forward(state.upstream, request.as_bytes()).await?;
            return client
                .write_all(&edited(&response, edit).unwrap_or(response))
                .await;
        }
        Some(Fault::Anonymous) => {
            for header in ["authorization:", "x-amz-security-token:"] {
                request = without_header(&request, &requested.body, header);
            }
        }
        Some(Fault::Late(time)) => tokio::time::sleep(time).await,
        Some(Fault::CutBefore) => return Ok(()),
        Some(Fault::Held(ref gate)) => gate.acquire().await.expect("stays open").forget(),
        _ => {}
    }
    let answered = forward(state.upstream, &request).await?;
    match fault {
        Some(Fault::Applied(status)) => answer(&mut client, status).await,
        Some(Fault::CutAfter) => client.write_all(&answered[..answered.len() / 2]).await,
        Some(Fault::Slow(time)) => {
            tokio::time::sleep(time).await;
            client.write_all(&answered).await
        }
        _ => client.write_all(&answered).await,
    }
}

pub(crate) fn without_header(request: &[u8], body: &[u8], start: &str) -> Vec<u8> {
    let head = String::from_utf8_lossy(&request[..request.len() - body.len()]);
    let lines = head.split_inclusive('\n');
    let kept = lines.filter(|line| !line.to_ascii_lowercase().starts_with(start));
    [String::from_iter(kept).as_bytes(), body].concat()
}

async fn answer(client: &mut TcpStream, status: u16) -> io::Result<()> {
    let text =
        format!("HTTP/1.1 {status} Planned\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
    client.write_all(text.as_bytes()).await
}

/// The whole request, made one that closes its connection.
pub(crate) async fn read_request(
    client: &mut TcpStream,
) -> io::Result<Option<(Vec<u8>, ProxiedRequest)>> {
    let mut bytes = Vec::new();
    let end = loop {
        if let Some(at) = bytes.windows(4).position(|four| four == b"\r\n\r\n") {
            break at;
        }
        if client.read_buf(&mut bytes).await? == 0 {
            return Ok(None);
        }
    };
    let head = String::from_utf8_lossy(&bytes[..end]).into_owned();
    let fields = head.lines().skip(1).filter_map(|line| line.split_once(':'));
    let headers = BTreeMap::from_iter(
        fields.map(|(name, value)| (name.to_ascii_lowercase(), value.trim().to_owned())),
    );
    let length = headers.get("content-length");
    let length: usize = length.and_then(|value| value.parse().ok()).unwrap_or(0);
    while bytes.len() < end + 4 + length {
        if client.read_buf(&mut bytes).await? == 0 {
            return Ok(None);
        }
    }
    let mut parts = head.split(' ').map(str::to_owned);
    let (method, path) = (
        parts.next().unwrap_or_default(),
        parts.next().unwrap_or_default(),
    );
    let authorization = headers.get("authorization").cloned();
    let kept = head.lines().filter(|line| {
        !["connection:", "expect:"]
            .iter()
            .any(|name| line.to_ascii_lowercase().starts_with(name))
    });
    let head = kept.collect::<Vec<_>>().join("\r\n") + "\r\nConnection: close\r\n\r\n";
    let request = [head.as_bytes(), &bytes[end + 4..]].concat();
    Ok(Some((
        request,
        ProxiedRequest {
            method,
            path,
            authorization,
            headers,
            body: bytes.split_off(end + 4),
        },
    )))
}

/// The whole response, without chunks. SeaweedFS does not always close the connection after it.
pub(crate) async fn forward(upstream: SocketAddr, request: &[u8]) -> io::Result<Vec<u8>> {
    let mut server = BufReader::new(TcpStream::connect(upstream).await?);
    server.write_all(request).await?;
    let (mut head, mut body) = (String::new(), Vec::new());
    let (mut length, mut is_chunked) = (None, false);
    while let Some(line) = read_line(&mut server).await? {
        let lower = line.to_ascii_lowercase();
        if lower == "transfer-encoding: chunked" {
            is_chunked = true;
            continue;
        }
        let value = lower.strip_prefix("content-length: ");
        length = length.or_else(|| value?.parse().ok());
        head += &line;
        head += "\r\n";
    }
    let status = head.split(' ').nth(1);
    if request.starts_with(b"HEAD ") || matches!(status, Some("204" | "304")) {
        length = Some(0);
    } else if is_chunked {
        read_chunks(&mut server, &mut body).await?;
        head = format!("{head}Content-Length: {}\r\n", body.len());
        length = Some(0);
    }
    let rest = length.unwrap_or(u64::MAX);
    server.take(rest).read_to_end(&mut body).await?;
    Ok([head.as_bytes(), b"\r\n", &body].concat())
}

async fn read_chunks(server: &mut BufReader<TcpStream>, body: &mut Vec<u8>) -> io::Result<()> {
    loop {
        let size = read_line(server).await?.unwrap_or_default();
        let size = u64::from_str_radix(&size, 16).map_err(io::Error::other)?;
        if size == 0 {
            return Ok(());
        }
        server.take(size).read_to_end(body).await?;
        read_line(server).await?;
    }
}

/// `None` for an empty line.
async fn read_line(server: &mut BufReader<TcpStream>) -> io::Result<Option<String>> {
    let mut line = String::new();
    if server.read_line(&mut line).await? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(Some(line.trim_end().to_owned()).filter(|line| !line.is_empty()))
}

fn edited(response: &[u8], edit: fn(&mut serde_json::Value)) -> Option<Vec<u8>> {
    let (head, body) = str::from_utf8(response).ok()?.split_once("\r\n\r\n")?;
    let (status, mut body) = (head.lines().next()?, serde_json::from_str(body).ok()?);
    edit(&mut body);
    Some(format!("{status}\r\nConnection: close\r\n\r\n{body}").into())
}
