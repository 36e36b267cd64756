//! The buffers of a connection. A message's length is checked before its body is read.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use pgwire::messages::Message;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use watershed_memory::{MemoryBudget, Purpose, Reservation};
use watershed_service::Refusal;

use super::failure::{self, Failure};
use super::frontend::{self, Startup};
use crate::sql::REQUEST_BYTES_MAX;

/// The size of each buffer that a connection has anyway, and the limit of messages before the login.
const BUFFER_BYTES: usize = 8 << 10;
/// The time that a client gets to read the last message.
const LINGER: Duration = Duration::from_secs(1);

pub(super) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

/// A message that is not decoded yet.
pub(super) struct Frame {
    pub(super) kind: u8,
    pub(super) body: Bytes,
    _memory: Option<Reservation>,
}

/// All futures may be dropped: the next one continues at the same byte.
pub(super) struct Wire {
    stream: Box<dyn Stream>,
    input: BytesMut,
    /// Messages that are being written, and those that follow them.
    sending: VecDeque<Bytes>,
    output: BytesMut,
}

impl Wire {
    pub(super) fn new(stream: Box<dyn Stream>, first: &[u8]) -> Self {
        Self {
            stream,
            input: first.into(),
            sending: VecDeque::new(),
            output: BytesMut::new(),
        }
    }

    pub(super) async fn startup(&mut self) -> Result<Startup, Failure> {
        let bytes = self.length(0, BUFFER_BYTES).await?;
        frontend::startup(&self.take(bytes).await?[4..])
    }

    /// The next message. Only a client that has logged in has a `budget` for large ones.
    pub(super) async fn frame(&mut self, budget: Option<&MemoryBudget>) -> Result<Frame, Failure> {
        let limit = budget.map_or(BUFFER_BYTES, |_| REQUEST_BYTES_MAX);
        let bytes = 1 + self.length(1, limit).await?;
        let large = budget.filter(|_| bytes > BUFFER_BYTES);
        let memory = large.map(|budget| budget.try_reserve(Purpose::Connection, bytes));
        let memory = memory.transpose().map_err(Refusal::from)?;
        let whole = self.take(bytes).await?;
        Ok(Frame {
            kind: whole[0],
            body: whole.slice(5..),
            _memory: memory,
        })
    }

    /// Whether the next message has arrived completely.
    pub(super) fn has_frame(&self) -> bool {
        (self.input.get(1..5))
            .is_some_and(|mut length| (length.get_u32() as usize) < self.input.len())
    }

    async fn length(&mut self, at: usize, limit: usize) -> Result<usize, Failure> {
        self.fill(at + 4).await?;
        let bytes = (&self.input[at..]).get_u32() as usize;
        if (4..=limit).contains(&bytes) {
            return Ok(bytes);
        }
        let message =
            format!("a message of PostgreSQL's protocol has {bytes} bytes, limit 4 to {limit}");
        Err(Failure::new(failure::LIMIT, message))
    }

    async fn take(&mut self, bytes: usize) -> io::Result<Bytes> {
        self.fill(bytes).await?;
        let taken = self.input.split_to(bytes).freeze();
        if bytes > BUFFER_BYTES {
            // Otherwise the rest would keep the large buffer.
            self.input = self.input[..].into();
        }
        Ok(taken)
    }

    async fn fill(&mut self, bytes: usize) -> io::Result<()> {
        while self.input.len() < bytes {
            self.input.reserve(bytes.max(1 << 10) - self.input.len());
            if self.stream.read_buf(&mut self.input).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(())
    }

    /// Completes when the client has gone, unless it has sent many further messages.
    pub(super) async fn gone(&mut self) -> io::Error {
        while self.input.len() < BUFFER_BYTES {
            if let Err(error) = self.fill(self.input.len() + 1).await {
                return error;
            }
        }
        std::future::pending().await
    }

    pub(super) fn send(&mut self, message: impl Message) -> Result<(), Failure> {
        let before = self.output.len();
        message.encode(&mut self.output).map_err(|error| {
            self.output.truncate(before);
            Failure::new(failure::LIMIT, error.to_string())
        })
    }

    /// Sends whole messages, and waits for the client if much is unsent.
    pub(super) async fn send_encoded(&mut self, messages: Bytes) -> io::Result<()> {
        if self.output.len() + messages.len() < BUFFER_BYTES {
            self.output.extend_from_slice(&messages);
            return Ok(());
        }
        let earlier = std::mem::take(&mut self.output).freeze();
        self.sending.extend([earlier, messages]);
        self.flush().await
    }

    pub(super) async fn flush_if_full(&mut self) -> io::Result<()> {
        self.send_encoded(Bytes::new()).await
    }

    pub(super) async fn flush(&mut self) -> io::Result<()> {
        (self.sending).push_back(std::mem::take(&mut self.output).freeze());
        while let Some(bytes) = self.sending.front_mut() {
            self.stream.write_all_buf(bytes).await?;
            self.sending.pop_front();
        }
        self.stream.flush().await
    }

    pub(super) async fn close(mut self, failure: Option<Failure>) {
        let Some(failure) = failure.filter(|failure| failure.code != failure::CONNECTION_FAILURE)
        else {
            return;
        };
        let closing = async {
            self.send(failure.fatal().response())?;
            self.flush().await?;
            Ok::<_, Failure>(self.stream.shutdown().await?)
        };
        drop(tokio::time::timeout(LINGER, closing).await);
    }
}
