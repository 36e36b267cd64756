//! Reads one shard for all streams that sleep on it.

use std::time::Duration;

use ractor::ActorRef;
use tokio::time::timeout;
use watershed_hot::ScanRequest;
use watershed_schema::{Positions, Seq};

use super::{HubMessage, called};
use crate::shard::ShardHandle;
use crate::shard::replica::{Page, ReadError};

/// The time after which a shard is looked up again, because its replica may have moved.
const LOOK_AGAIN: Duration = Duration::from_secs(1);

pub(super) struct Watch {
    pub(super) shard: ShardHandle,
    pub(super) hub: ActorRef<HubMessage>,
}

impl Watch {
    /// Runs until the shard has no sleepers.
    pub(super) async fn run(self, from: Seq) {
        let (mut next, mut generation) = (Some(from), 0);
        while let Some(at) = next {
            let came = self.came(at, &mut generation).await;
            let id = self.shard.id();
            next = called(
                self.hub
                    .call(|reply| HubMessage::Came(id, came, reply), None)
                    .await,
            )
            .ok()
            .flatten();
        }
    }

    /// Waits for events at or after `at`. Returns `None` at a later fence, or after a while without any.
    async fn came(&self, at: Seq, generation: &mut u64) -> Option<Result<Page, ReadError>> {
        let mut positions = self.shard.watch();
        let is_news = |now: &Positions| now.tail() > at || now.generation() > *generation;
        let news = timeout(LOOK_AGAIN, positions.wait_for(is_news))
            .await
            .map(|news| news.map(|now| *now).ok());
        match news {
            Ok(Some(now)) if now.generation() > *generation => {
                *generation = now.generation();
                return None;
            }
            Ok(Some(_)) => {}
            // The replica went.
            Ok(None) => tokio::time::sleep(LOOK_AGAIN).await,
            Err(_nothing) => return None,
        }
        Some(self.shard.read(ScanRequest::from(at)).await)
    }
}
