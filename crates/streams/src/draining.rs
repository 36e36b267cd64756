//! Ends streams when the node shuts down.

use futures::stream::{self, Stream};
use tokio_util::sync::CancellationToken;

use crate::error::StreamError;

/// Produces messages until it fails.
pub(super) trait Source<T>: Send + 'static {
    fn next(&mut self) -> impl Future<Output = Result<T, StreamError>> + Send;
}

/// The messages of `source`. The last item is an error: its own, or [`StreamError::Draining`].
pub(super) fn until_drained<T: Send + 'static>(
    source: impl Source<T>,
    drain: CancellationToken,
) -> impl Stream<Item = Result<T, StreamError>> + Send + 'static {
    // Boxed, because a future stores a moved value twice, and there are many idle streams.
    stream::unfold(Some(Box::new((source, drain))), |open| async move {
        let mut open = open?;
        let (source, drain) = &mut *open;
        let next = tokio::select! {
            biased;
            () = drain.cancelled() => Err(StreamError::Draining),
            next = source.next() => next,
        };
        let rest = next.is_ok().then_some(open);
        Some((next, rest))
    })
}
