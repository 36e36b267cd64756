//! Ends streams when the node shuts down or loses contact with its cluster.

use futures::stream::{self, Stream};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::error::StreamError;

/// Produces messages until it fails.
pub(super) trait Source<T>: Send + 'static {
    fn next(&mut self) -> impl Future<Output = Result<T, StreamError>> + Send;
}

/// The conditions under which clients should resume on another node.
#[derive(Clone)]
pub(super) struct Interruptions {
    pub(super) drain: CancellationToken,
    pub(super) is_cut_off: watch::Sender<bool>,
}

impl Interruptions {
    /// The messages of `source`. The last item is an error: its own, or the interruption.
    pub(super) fn apply<T: Send + 'static, S: Source<T>>(
        &self,
        source: S,
    ) -> impl Stream<Item = Result<T, StreamError>> + Send + use<T, S> {
        // Boxed, because a future stores a moved value twice, and there are many idle streams.
        let open = Box::new((source, self.drain.clone(), self.is_cut_off.subscribe()));
        stream::unfold(Some(open), |open| async move {
            let mut open = open?;
            let (source, drain, is_cut_off) = &mut *open;
            let next = tokio::select! {
                biased;
                () = drain.cancelled() => Err(StreamError::Draining),
                next = source.next() => next,
                Ok(_) = is_cut_off.wait_for(|is_cut_off| *is_cut_off) => Err(StreamError::Unavailable(
                    "the node has no contact with its cluster, resume elsewhere".to_owned(),
                )),
            };
            let rest = next.is_ok().then_some(open);
            Some((next, rest))
        })
    }
}
