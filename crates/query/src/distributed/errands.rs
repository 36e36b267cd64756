//! Lets another node of the same build answer a request that the caller could also answer itself.

use std::io;

use futures::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use watershed_schema::NodeId;

use super::messages::{self, Opening, SILENCE_MAX, receive, send};
use super::shares::rank;
use crate::codec::{decode, encode};
use crate::nodes::Distribution;
use crate::{Connection, Engine, Errand};

/// The errands that wait on a node, and the size of a request or a response.
const WAITING_MAX: usize = 16;
const BYTES_MAX: usize = 1 << 20;

impl Engine {
    /// Asks the node that a key falls to. `None` if that is this one, or if it declines, fails or is slow.
    pub async fn send_errand<R: Serialize, T: DeserializeOwned>(
        &self,
        key: &str,
        request: impl FnOnce() -> Option<R>,
    ) -> Option<T> {
        let distribution = self.distribution.as_ref()?;
        let (nodes, me) = (
            &distribution.settings.nodes,
            distribution.settings.nodes.me(),
        );
        let all = nodes.others().into_iter().chain([me]);
        let node = all
            .min_by_key(|node| rank(key, 0, *node))
            .filter(|node| *node != me)?;
        let request = encode(&request()?)
            .ok()
            .filter(|bytes| bytes.len() <= BYTES_MAX)?;
        let answer = exchange(distribution, node, request).await;
        let answer = answer.and_then(|bytes| decode(&bytes));
        answer
            .inspect_err(|reason| tracing::debug!(%reason, "another node has not run an errand"))
            .ok()
    }

    /// The errands of other nodes, from now on. Without a cluster there are none.
    #[must_use]
    pub fn errands(&self) -> Option<mpsc::Receiver<Errand>> {
        let (sender, receiver) = mpsc::channel(WAITING_MAX);
        *self.distribution.as_ref()?.errands.lock() = Some(sender);
        Some(receiver)
    }
}

/// Not generic, so that it is compiled in this crate alone.
fn exchange(
    distribution: &Distribution,
    node: NodeId,
    request: Vec<u8>,
) -> BoxFuture<'_, io::Result<Vec<u8>>> {
    let exchange = async move {
        let mut connection = messages::open(distribution, node, &Opening::Errand(request)).await?;
        receive::<Vec<u8>>(&mut connection).await
    };
    Box::pin(async move { timeout(SILENCE_MAX, exchange).await? })
}

impl Errand {
    /// Sends the result of `answer`. The work ends when the other node no longer waits.
    pub async fn run<R, T, F>(mut self, answer: impl FnOnce(R) -> F)
    where
        R: DeserializeOwned,
        T: Serialize,
        F: Future<Output = Option<T>>,
    {
        let Ok(answering) = decode(&self.request).map(answer) else {
            return;
        };
        let response = tokio::select! {
            found = answering => found.and_then(|found| encode(&found).ok()),
            () = self.response.closed() => None,
        };
        if let Some(response) = response.filter(|bytes| bytes.len() <= BYTES_MAX) {
            drop(self.response.send(response));
        }
    }
}

pub(super) async fn serve(
    distribution: &Distribution,
    request: Vec<u8>,
    mut to: Connection,
) -> io::Result<()> {
    let (response, answered) = oneshot::channel();
    let receiver = distribution.errands.lock().clone();
    let taken = receiver.and_then(|receiver| receiver.try_send(Errand { request, response }).ok());
    taken.ok_or_else(|| io::Error::other("this node takes no errand now"))?;
    let response = timeout(SILENCE_MAX, answered)
        .await?
        .map_err(io::Error::other)?;
    send(&mut to, &response).await
}
