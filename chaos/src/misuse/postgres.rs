//! A client of PostgreSQL's protocol that sends any bytes, and reads only when it is asked to.

use fastrand::Rng;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use super::grammar;

/// A message of a client.
#[must_use]
pub fn message(kind: u8, body: &[u8]) -> Vec<u8> {
    let length = u32::try_from(4 + body.len()).unwrap_or(u32::MAX);
    [&[kind], &length.to_be_bytes()[..], body].concat()
}

/// A simple query.
#[must_use]
pub fn query(sql: &str) -> Vec<u8> {
    message(b'Q', format!("{sql}\0").as_bytes())
}

/// Prepares a statement without parameters, and makes a portal of the same name.
#[must_use]
pub fn bind(name: &str, sql: &str) -> Vec<u8> {
    let parse = message(b'P', format!("{name}\0{sql}\0\0\0").as_bytes());
    [
        parse,
        message(b'B', format!("{name}\0{name}\0\0\0\0\0\0\0").as_bytes()),
    ]
    .concat()
}

/// Asks for rows of a portal; 0 means all.
#[must_use]
pub fn execute(name: &str, rows_max: u32) -> Vec<u8> {
    message(
        b'E',
        &[name.as_bytes(), &[0], &rows_max.to_be_bytes()].concat(),
    )
}

/// A connection without TLS.
#[derive(Debug)]
pub struct Connection(BufReader<TcpStream>);

#[expect(
    clippy::missing_errors_doc,
    reason = "all fail when the connection does"
)]
impl Connection {
    /// Connects, and sends nothing.
    pub async fn open(address: &str) -> std::io::Result<Self> {
        Ok(Self(BufReader::new(TcpStream::connect(address).await?)))
    }

    /// Logs in to the tenant of the key, or without a key to `default`.
    pub async fn log_in(address: &str, key: Option<&str>) -> anyhow::Result<Self> {
        let mut connection = Self::open(address).await?;
        let mut bytes = message(0, b"\0\x03\0\0user\0any\0\0").split_off(1);
        bytes.extend(
            key.iter()
                .flat_map(|key| message(b'p', format!("{key}\0").as_bytes())),
        );
        let response = connection.exchange(&bytes).await?;
        anyhow::ensure!(
            response.last().is_some_and(|last| last.0 == 'Z'),
            "{response:?}"
        );
        Ok(connection)
    }

    /// Sends bytes.
    pub async fn send(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        self.0.write_all(bytes).await
    }

    /// Sends bytes, and returns the types and bodies of messages until the server is ready or closes.
    pub async fn exchange(&mut self, bytes: &[u8]) -> std::io::Result<Vec<(char, String)>> {
        self.send(bytes).await?;
        let mut messages = Vec::new();
        while let Ok(kind) = self.0.read_u8().await {
            let mut body = vec![0; self.0.read_u32().await? as usize - 4];
            self.0.read_exact(&mut body).await?;
            messages.push((kind.into(), String::from_utf8_lossy(&body).into_owned()));
            if kind == b'Z' {
                break;
            }
        }
        Ok(messages)
    }
}

/// Logs in, and sends messages whose responses it never reads.
pub(super) async fn misbehave(address: &str, mut random: Rng) -> anyhow::Result<Connection> {
    let (mut connection, sql) = (
        Connection::log_in(address, None).await?,
        grammar::statement(&mut random),
    );
    let names = (0..40).map(|number| format!("p{number}"));
    let bytes = match random.u8(..5) {
        0 => query(&sql),
        1 => names
            .flat_map(|name| [bind(&name, "SELECT * FROM events"), execute(&name, 1)].concat())
            .collect(),
        2 => names
            .flat_map(|name| bind(&name, &" ".repeat(300_000)))
            .collect(),
        3 => query(&" ".repeat(1_000_000))[..999_000].to_vec(),
        _ => {
            let mut bytes = [bind("", &sql), execute("", 0), message(b'S', b"")].concat();
            let at = random.usize(..bytes.len());
            bytes[at] = random.u8(..);
            bytes
        }
    };
    connection.send(&bytes).await?;
    Ok(connection)
}
