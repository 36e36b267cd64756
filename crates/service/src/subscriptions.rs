//! Subscriptions and live queries of one connection.

use std::time::Duration;

use arrow::datatypes::SchemaRef;
use futures::stream::{BoxStream, Stream};
use tokio_util::sync::CancellationToken;
use watershed_access::{Caller, Refusal};
use watershed_memory::MemoryBudget;
use watershed_schema::{TenantId, proto};
use watershed_streams::{Events, LiveRequest, LiveUpdate, Message, Session, StreamError, Streams};
use watershed_supervision::boxed;

use crate::Service;
use crate::failure::Failures;

/// Opens streams of one tenant. The protocol ends them at [`Caller::ended`].
#[derive(Clone)]
pub struct Subscriptions {
    service: Service,
    tenant: TenantId,
    failures: Failures,
}

/// A live query that has started.
pub struct LiveQuery {
    pub schema: SchemaRef,
    /// Resumes before the first update.
    pub token: Vec<u8>,
    /// The totals of late and lost events in that token.
    pub late: u64,
    pub lost: u64,
    pub updates: BoxStream<'static, Result<LiveUpdate, StreamError>>,
}

impl Service {
    /// The streams that a caller may open.
    #[boxed]
    pub async fn subscriptions(&self, caller: &Caller) -> Result<Subscriptions, Refusal> {
        Ok(Subscriptions {
            tenant: self.reader(caller).await?,
            service: self.clone(),
            failures: Failures::of(caller),
        })
    }
}

impl Subscriptions {
    fn streams(&self) -> &Streams {
        &self.service.parts.streams
    }

    /// Opens a subscription. Its last item is an error.
    pub async fn subscribe<E: Events>(
        &self,
        request: proto::SubscribeRequest,
    ) -> Result<impl Stream<Item = Result<Message<E>, StreamError>> + Send + use<E>, Refusal> {
        let opened = Box::pin(self.streams().open(self.tenant.clone(), request)).await;
        let stream = opened.map_err(|error| self.refusal(error))?;
        Ok(stream.messages(self.streams()))
    }

    /// Starts a live query.
    #[boxed]
    pub async fn live(&self, request: LiveRequest) -> Result<LiveQuery, Refusal> {
        let opened = Box::pin(self.streams().live(self.tenant.clone(), request)).await;
        let live = opened.map_err(|error| self.refusal(error))?;
        let (late, lost) = live.counts();
        Ok(LiveQuery {
            late,
            lost,
            schema: live.schema(),
            token: live.token(),
            updates: live.updates(self.streams()),
        })
    }

    /// An empty set of streams that share a connection.
    #[must_use]
    pub fn session<T>(&self) -> Session<T> {
        Session::new(self.streams())
    }

    /// The error of a stream or a session, as the caller may see it.
    #[must_use]
    pub fn refusal(&self, error: StreamError) -> Refusal {
        self.failures.stream(error)
    }

    /// Cancelled when the node shuts down.
    #[must_use]
    pub fn drain(&self) -> &CancellationToken {
        self.streams().drain()
    }

    /// The time after which a silent connection shows that it is alive.
    #[must_use]
    pub fn ping_interval(&self) -> Duration {
        self.streams().limits().ping_interval
    }

    /// The budget that unread messages must be charged to.
    #[must_use]
    pub fn memory(&self) -> &MemoryBudget {
        self.service.memory()
    }
}
