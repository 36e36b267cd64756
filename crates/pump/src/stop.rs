//! The request to stop, which every part of a session can wait for.

use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};

pub(crate) struct Stop(Shared<BoxFuture<'static, ()>>);

impl Stop {
    pub(crate) fn new(signal: impl Future<Output = ()> + Send + 'static) -> Self {
        Self(signal.boxed().shared())
    }

    pub(crate) fn requested(&self) -> impl Future<Output = ()> + Unpin + use<> {
        self.0.clone()
    }

    pub(crate) fn is_requested(&self) -> bool {
        self.0.peek().is_some()
    }

    /// The result of work that a stop may end at any point.
    pub(crate) async fn unless_requested<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            done = work => Some(done),
            () = self.requested() => None,
        }
    }
}
