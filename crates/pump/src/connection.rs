//! A connection to PostgreSQL: start-up, simple queries, messages.

use std::time::Duration;

use bytes::{BufMut as _, BytesMut};
use fallible_iterator::FallibleIterator as _;
use postgres_protocol::authentication::{md5_hash, sasl};
use postgres_protocol::message::backend::{self, DataRowBody, ErrorFields, Message};
use postgres_protocol::message::frontend;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpStream, UnixStream};

use crate::address::{Address, Host};
use crate::channel_binding::Channel;
use crate::ssl::Transport;
use crate::{PumpError, ServerError};

/// `CopyBothResponse`, which the protocol crate does not know.
const COPY_BOTH_TAG: u8 = b'W';

/// Fixes the format of values, because rows without a key are identified by their text. A snapshot
/// takes long, and waits for the node.
const OPTIONS: &str = "-c datestyle=ISO -c intervalstyle=postgres -c extra_float_digits=3 -c timezone=UTC \
    -c bytea_output=hex -c standard_conforming_strings=on -c client_min_messages=warning \
    -c statement_timeout=0 -c idle_in_transaction_session_timeout=0";
/// The bytes that are read at once.
const INBOX_BYTES: usize = 256 << 10;
/// A command that may wait for other transactions or scan a table gets this many times as long.
const LONG_PATIENCE_FACTOR: u32 = 20;

/// The use of a connection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Its statements give up rather than make the application wait behind them.
    Sql,
    Replication,
}

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

pub(crate) struct Connection {
    stream: Box<dyn Stream>,
    inbox: BytesMut,
    /// The longest silence of the server.
    patience: Duration,
}

/// A message, or the beginning of a copy in both directions.
pub(crate) enum Incoming {
    CopyBoth,
    Message(Message),
}

/// A row of texts.
pub(crate) type TextRow = Vec<Option<String>>;

impl Connection {
    /// Connected, authenticated, ready for a query.
    pub(crate) async fn open(
        address: &Address,
        mode: Mode,
        patience: Duration,
    ) -> Result<Self, PumpError> {
        let open = |transport| {
            within(
                patience,
                Box::pin(Self::open_with(address, transport, mode, patience)),
            )
        };
        let first = match open(address.ssl.first).await {
            Ok(connection) => return Ok(connection),
            Err(error) => error,
        };
        let is_refusal = !first.is_retryable() && !matches!(first, PumpError::Setting { .. });
        let Some(fallback) = address.ssl.fallback.filter(|_| is_refusal) else {
            return Err(first);
        };
        // A wrong password, for example, is more useful than "this transport is not allowed".
        open(fallback).await.map_err(|second| {
            if second.is_retryable() || matches!(first, PumpError::Tls(_)) {
                second
            } else {
                first
            }
        })
    }

    async fn open_with(
        address: &Address,
        transport: Transport,
        mode: Mode,
        patience: Duration,
    ) -> Result<Self, PumpError> {
        let (stream, channel) = Box::pin(dial(address, transport)).await?;
        let mut connection = Self {
            stream,
            inbox: BytesMut::new(),
            patience,
        };
        let (replication, lock_timeout) = match mode {
            Mode::Sql => ("false", "500ms"),
            Mode::Replication => ("database", "0"),
        };
        let parameters = [
            ("user", address.user.as_str()),
            ("database", &address.database),
            ("replication", replication),
            ("lock_timeout", lock_timeout),
            ("application_name", "watershed"),
            ("client_encoding", "UTF8"),
            ("options", OPTIONS),
        ];
        connection
            .send(|out| frontend::startup_message(parameters, out))
            .await?;
        connection.authenticate(address, &channel).await?;
        connection.until_ready().await?;
        Ok(connection)
    }

    async fn authenticate(
        &mut self,
        address: &Address,
        channel: &Channel,
    ) -> Result<(), PumpError> {
        let password = || {
            address
                .password
                .as_deref()
                .ok_or(PumpError::Authentication("a password; the URL has none"))
        };
        let mut has_used_scram = false;
        loop {
            let message = self.message().await?;
            if !has_used_scram && !matches!(message, Message::AuthenticationSasl(_)) {
                let reason = "the server does not use SCRAM authentication for this role";
                address.channel_binding.allow_without(reason)?;
            }
            match message {
                Message::AuthenticationOk => return Ok(()),
                Message::AuthenticationCleartextPassword => {
                    let password = password()?.as_bytes();
                    self.send(|out| frontend::password_message(password, out))
                        .await?;
                }
                Message::AuthenticationMd5Password(body) => {
                    let hash =
                        md5_hash(address.user.as_bytes(), password()?.as_bytes(), body.salt());
                    self.send(|out| frontend::password_message(hash.as_bytes(), out))
                        .await?;
                }
                Message::AuthenticationSasl(body) => {
                    let is_offered = body
                        .mechanisms()
                        .any(|name| Ok(name == sasl::SCRAM_SHA_256_PLUS))?;
                    let (mechanism, binding) =
                        address.channel_binding.select(channel, is_offered)?;
                    self.scram(password()?, mechanism, binding).await?;
                    has_used_scram = true;
                }
                _ => {
                    return Err(PumpError::Authentication(
                        "an unsupported authentication method",
                    ));
                }
            }
        }
    }

    async fn scram(
        &mut self,
        password: &str,
        mechanism: &str,
        binding: sasl::ChannelBinding,
    ) -> Result<(), PumpError> {
        let mut scram = sasl::ScramSha256::new(password.as_bytes(), binding);
        self.send(|out| frontend::sasl_initial_response(mechanism, scram.message(), out))
            .await?;
        let Message::AuthenticationSaslContinue(body) = self.message().await? else {
            return Err(unexpected("SCRAM"));
        };
        scram.update(body.data())?;
        self.send(|out| frontend::sasl_response(scram.message(), out))
            .await?;
        let Message::AuthenticationSaslFinal(body) = self.message().await? else {
            return Err(unexpected("SCRAM"));
        };
        Ok(scram.finish(body.data())?)
    }

    async fn until_ready(&mut self) -> Result<(), PumpError> {
        loop {
            match self.message().await? {
                Message::ReadyForQuery(_) => return Ok(()),
                Message::ParameterStatus(body) if body.name()? == "server_encoding" => {
                    check_encoding(body.value()?)?;
                }
                _ => {}
            }
        }
    }

    /// Rows of simple queries, which are one transaction, or of a replication command.
    pub(crate) async fn query(&mut self, sql: &str) -> Result<Vec<TextRow>, PumpError> {
        self.send_query(sql).await?;
        self.rows(self.patience).await
    }

    /// The results of a query whose only column is JSON.
    pub(crate) async fn values<T: DeserializeOwned>(
        &mut self,
        sql: &str,
    ) -> Result<Vec<T>, PumpError> {
        let texts = self.query(sql).await?.into_iter().flatten().flatten();
        let values: Result<_, _> = texts.map(|json| serde_json::from_str(&json)).collect();
        values.map_err(|error| PumpError::Protocol(format!("an unexpected result: {error}")))
    }

    /// The same for one row.
    pub(crate) async fn value<T: DeserializeOwned>(&mut self, sql: &str) -> Result<T, PumpError> {
        let value = self.values(sql).await?.pop();
        value.ok_or_else(|| unexpected("a query"))
    }

    pub(crate) fn long_patience(&self) -> Duration {
        self.patience * LONG_PATIENCE_FACTOR
    }

    pub(crate) async fn send_query(&mut self, sql: &str) -> Result<(), PumpError> {
        self.send(|out| frontend::query(sql, out)).await
    }

    /// All rows of the query that was sent.
    pub(crate) async fn rows(&mut self, patience: Duration) -> Result<Vec<TextRow>, PumpError> {
        let mut rows = Vec::new();
        while let Some(row) = self.next_row(patience).await? {
            let texts =
                (row.ranges()).map(|range| Ok(range.map(|range| text(&row.buffer()[range]))));
            rows.push(texts.collect()?);
        }
        Ok(rows)
    }

    /// Its next row. After an error of the query, the connection takes the next one.
    pub(crate) async fn next_row(
        &mut self,
        patience: Duration,
    ) -> Result<Option<DataRowBody>, PumpError> {
        let mut failure = None;
        loop {
            match self.next_within(patience).await {
                Ok(Incoming::Message(Message::DataRow(row))) => return Ok(Some(row)),
                Ok(Incoming::Message(Message::ReadyForQuery(_))) => {
                    return failure.map_or(Ok(None), Err);
                }
                Ok(_) => {}
                Err(error @ (PumpError::Connection(_) | PumpError::Silent(_))) => {
                    // The server names its reason before it ends a connection.
                    failure.inspect(|reason| tracing::warn!(%reason, "the connection has ended"));
                    return Err(error);
                }
                Err(error) => failure = Some(error),
            }
        }
    }

    /// Sends a command that begins a copy in both directions.
    pub(crate) async fn copy_both(&mut self, command: &str) -> Result<(), PumpError> {
        self.send_query(command).await?;
        loop {
            match self.next().await? {
                Incoming::CopyBoth => return Ok(()),
                Incoming::Message(Message::NoticeResponse(_) | Message::ParameterStatus(_)) => {}
                Incoming::Message(_) => return Err(unexpected(command)),
            }
        }
    }

    async fn message(&mut self) -> Result<Message, PumpError> {
        match self.next().await? {
            Incoming::Message(message) => Ok(message),
            Incoming::CopyBoth => Err(unexpected("a query")),
        }
    }

    /// The next message; an error response is an error. Nothing is lost when it is dropped half-way. The largest message is
    /// PostgreSQL's own limit of a text, 1 GiB.
    pub(crate) async fn next(&mut self) -> Result<Incoming, PumpError> {
        self.next_within(self.patience).await
    }

    async fn next_within(&mut self, patience: Duration) -> Result<Incoming, PumpError> {
        loop {
            if let Some(incoming) = self.buffered()? {
                return Ok(incoming);
            }
            within(patience, self.fill()).await?;
        }
    }

    /// Waits for more input, and returns its length. Cancel safe.
    pub(crate) async fn fill(&mut self) -> Result<usize, PumpError> {
        // The parser has reserved the space of a longer message. A new buffer frees that afterwards.
        if self.inbox.len() < INBOX_BYTES
            && self.inbox.capacity() - self.inbox.len() < INBOX_BYTES / 4
        {
            let mut inbox = BytesMut::with_capacity(self.inbox.len() + INBOX_BYTES);
            inbox.extend_from_slice(&self.inbox);
            self.inbox = inbox;
        }
        match self.stream.read_buf(&mut self.inbox).await? {
            0 => Err(PumpError::closed()),
            bytes => Ok(bytes),
        }
    }

    /// The next message that has arrived whole.
    pub(crate) fn buffered(&mut self) -> Result<Option<Incoming>, PumpError> {
        let Some(header) = backend::Header::parse(&self.inbox)? else {
            return Ok(None);
        };
        if header.tag() == COPY_BOTH_TAG {
            let length = usize::try_from(header.len()).map_or(usize::MAX, |length| length + 1);
            let is_whole = self.inbox.len() >= length;
            return Ok(is_whole
                .then(|| drop(self.inbox.split_to(length)))
                .map(|()| Incoming::CopyBoth));
        }
        match Message::parse(&mut self.inbox)? {
            Some(Message::ErrorResponse(body)) => Err(server_error(body.fields())?.named()),
            other => Ok(other.map(Incoming::Message)),
        }
    }

    /// Writes one message.
    pub(crate) async fn send(
        &mut self,
        write: impl FnOnce(&mut BytesMut) -> Result<(), std::io::Error>,
    ) -> Result<(), PumpError> {
        let mut out = BytesMut::new();
        write(&mut out)?;
        let written = async {
            self.stream.write_all(&out).await?;
            Ok(self.stream.flush().await?)
        };
        within(self.patience, written).await
    }

    /// Writes a message of the copy.
    pub(crate) async fn send_copy_data(&mut self, data: &[u8]) -> Result<(), PumpError> {
        let data = frontend::CopyData::new(data)?;
        self.send(|out| {
            out.reserve(5);
            data.write(out);
            Ok(())
        })
        .await
    }

    pub(crate) async fn send_copy_done(&mut self) -> Result<(), PumpError> {
        self.send(|out| {
            frontend::copy_done(out);
            Ok(())
        })
        .await
    }

    /// Sends `Terminate`.
    pub(crate) async fn terminate(mut self) -> Result<(), PumpError> {
        self.send(|out| {
            out.put_u8(b'X');
            out.put_i32(4);
            Ok(())
        })
        .await
    }
}

async fn within<T>(
    patience: Duration,
    work: impl Future<Output = Result<T, PumpError>>,
) -> Result<T, PumpError> {
    let done = tokio::time::timeout(patience, work).await;
    done.unwrap_or(Err(PumpError::Silent(patience)))
}

/// As in libpq, a Unix socket is never encrypted.
async fn dial(
    address: &Address,
    transport: Transport,
) -> Result<(Box<dyn Stream>, Channel), PumpError> {
    match &address.place {
        Host::Socket(path) => Ok((Box::new(UnixStream::connect(path).await?), Channel::Plain)),
        Host::Tcp(host, port) => {
            let stream = TcpStream::connect((host.as_str(), *port)).await?;
            stream.set_nodelay(true)?;
            Ok(match transport {
                Transport::Plain => (Box::new(stream), Channel::Plain),
                Transport::Tls => {
                    let stream = address.ssl.upgrade(stream, host).await?;
                    let channel = Channel::of(stream.get_ref().1);
                    (Box::new(stream), channel)
                }
            })
        }
    }
}

fn check_encoding(encoding: &str) -> Result<(), PumpError> {
    if encoding == "UTF8" {
        Ok(())
    } else {
        Err(PumpError::Encoding(encoding.to_owned()))
    }
}

fn unexpected(after: &str) -> PumpError {
    PumpError::Protocol(format!("unexpected response to {after}"))
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Message, detail and hint in one line.
pub(crate) fn server_error(mut fields: ErrorFields<'_>) -> Result<ServerError, PumpError> {
    let (mut code, mut parts) = (String::new(), Vec::new());
    while let Some(field) = fields.next()? {
        match field.type_() {
            b'C' => code = text(field.value_bytes()),
            b'M' | b'D' | b'H' => parts.push(text(field.value_bytes())),
            _ => {}
        }
    }
    Ok(ServerError {
        code,
        message: parts.join("; "),
    })
}
