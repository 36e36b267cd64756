//! Appends to one follower, several on the way at once, answered in their order.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::{Stream, StreamExt as _};
use openraft::OptionalSend;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use tokio::sync::Semaphore;

use super::{Peer, Streamed, encode};
use crate::group::types::Types;

/// Appends on their way to one follower. More only adds latency.
const CALLS_MAX: usize = 16;
/// Bytes on their way to one follower; one body that is larger goes alone.
pub(crate) const WINDOW_BYTES: u32 = 1024 * 1024;

/// The bytes of a window that a body takes.
pub(crate) fn window_share(body: &[u8]) -> u32 {
    u32::try_from(body.len()).map_or(WINDOW_BYTES, |len| len.min(WINDOW_BYTES))
}

/// Sends `input` until it ends or fails; openraft then starts a new stream at the follower's position.
pub(super) fn run<'s, S>(peer: Peer, input: S) -> Streamed<'s>
where
    S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
{
    let window = Arc::new(Semaphore::new(WINDOW_BYTES as usize));
    let mut place = peer.first_place();
    let (is_unread, mut is_first) = (Arc::clone(&peer.is_unread), true);
    // After the first, an append without entries only reports a commit, and needs no answer.
    let needed = input.filter(move |rpc| {
        let is_probe = std::mem::take(&mut is_first);
        std::future::ready(
            is_probe || !rpc.entries.is_empty() || !is_unread.load(Ordering::Relaxed),
        )
    });
    let permitted = needed.then(move |rpc| {
        let (encoded, window) = (encode(rpc, place), Arc::clone(&window));
        if let Some(place) = &mut place {
            place.number += 1;
        }
        let weight = window_share(&encoded.body);
        async move { (window.acquire_many_owned(weight).await, encoded) }
    });
    let sent = permitted.map(move |(permit, encoded)| {
        let peer = peer.clone();
        async move {
            let answer = peer.append(encoded).await;
            drop(permit);
            answer
        }
    });
    Box::pin(until_failure(sent.buffered(CALLS_MAX)))
}

/// Ends the stream at the first failure: later appends have failed too.
fn until_failure<E>(
    answers: impl Stream<Item = Result<AppendResult<Types>, E>>,
) -> impl Stream<Item = Result<AppendResult<Types>, E>> {
    answers.scan(false, |failed, answer| {
        let go_on = !std::mem::replace(failed, !matches!(answer, Ok(Ok(_))));
        std::future::ready(go_on.then_some(answer))
    })
}
