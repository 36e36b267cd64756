//! The client for programs without an async runtime.
//!
//! ```no_run
//! # fn main() -> Result<(), watershed_client::Error> {
//! let client = watershed_client::Client::builder("http://127.0.0.1:4317").connect_blocking()?;
//! client.event("Signup").actor(17).send_blocking()?;
//! let counts: Vec<(String, u64)> =
//!     client.query_as("SELECT event_name, count(*) FROM events GROUP BY 1", ())?;
//! let funnel = client.wait(|client| client.funnel("1h").step("Signup").step("Order"))?;
//! for order in client.iter(|client| client.follow("track.Order").events()) {
//!     println!("{}", order?.event.actor_id());
//! }
//! # Ok(())
//! # }
//! ```

use futures::{Stream, StreamExt as _};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::runtime::Handle;

use crate::{ClientBuilder, Error, EventBuilder};

/// A client whose calls block the thread; cheap to clone. They panic inside an async runtime.
#[derive(Clone, Debug)]
pub struct Client {
    inner: crate::Client,
    runtime: Handle,
}

impl ClientBuilder {
    /// Returns a blocking client, which connects at its first call.
    ///
    /// # Errors
    /// As [`Self::connect_lazy`].
    pub fn connect_blocking(self) -> Result<Client, Error> {
        let (credentials, sender) = (self.credentials()?, self.sender()?);
        // The sender's thread drives this connection too.
        let runtime = sender.queue().runtime.clone();
        let channel = {
            let _runtime = runtime.enter();
            sender.endpoint.connect_lazy()
        };
        Ok(Client {
            inner: crate::Client {
                channel,
                credentials,
                sender,
            },
            runtime,
        })
    }
}

impl Client {
    /// Starts an event; finish it with `send_blocking`, `enqueue_blocking` or `try_enqueue`.
    pub fn event(&self, name: &str) -> EventBuilder<'_> {
        self.inner.event(name)
    }

    /// Waits until all queued events are durable.
    ///
    /// # Errors
    /// As [`crate::Client::flush`].
    pub fn flush(&self) -> Result<(), Error> {
        self.wait(crate::Client::flush)
    }

    /// Runs SQL and deserializes the rows.
    ///
    /// # Errors
    /// As [`crate::Client::query_as`].
    pub fn query_as<T: DeserializeOwned>(
        &self,
        sql: &str,
        params: impl Serialize,
    ) -> Result<Vec<T>, Error> {
        self.wait(|client| client.query_as(sql, params))
    }

    /// Runs any call of the async client to its end.
    pub fn wait<'a, F: IntoFuture>(
        &'a self,
        call: impl FnOnce(&'a crate::Client) -> F,
    ) -> F::Output {
        self.runtime.block_on(async { call(&self.inner).await })
    }

    /// Turns any stream of the async client into an iterator.
    pub fn iter<S: Stream + Unpin>(
        &self,
        open: impl FnOnce(&crate::Client) -> S,
    ) -> impl Iterator<Item = S::Item> {
        let mut stream = open(&self.inner);
        std::iter::from_fn(move || self.runtime.block_on(stream.next()))
    }

    /// Returns the async client, for example to install telemetry.
    #[must_use]
    pub fn as_async(&self) -> &crate::Client {
        &self.inner
    }
}
