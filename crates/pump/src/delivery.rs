//! Sends batches and gaps to the node, and keeps the checkpoint of what it has stored.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep};
use watershed_sources::cdc::checkpoint::{Checkpoint, Progress, Resumption, Source};

use crate::batch::{self, Batch};
use crate::node::{Answer, Node};
use crate::server::Server;
use crate::waits::Waits;
use crate::{Lsn, PumpError, Report, Settings};

/// The time for which a request is repeated. The node recognises it for ten minutes; after this, the
/// stream starts again from the stored events.
const RETRY_TIME: Duration = Duration::from_secs(60);

pub(crate) struct Delivery {
    node: Node,
    settings: Settings,
    pub(crate) source: Source,
    /// The changes that the node has acknowledged. It has no stream before the first connection.
    pub(crate) checkpoint: Checkpoint,
    /// Whether the node stores checkpoints and gaps, as from release 0.1.5 on.
    pub(crate) has_checkpoints: bool,
    pub(crate) report: Report,
}

impl Delivery {
    pub(crate) fn new(settings: &Settings) -> Result<Self, PumpError> {
        Ok(Self {
            node: Node::new(settings)?,
            settings: settings.clone(),
            source: Source {
                cluster: String::new(),
                database: String::new(),
                slot: settings.slot.clone(),
            },
            checkpoint: Checkpoint::default(),
            has_checkpoints: false,
            report: Report::default(),
        })
    }

    /// The node's knowledge of the slot, or else that of this process.
    pub(crate) async fn resumption(&mut self) -> Result<Resumption, PumpError> {
        let known = self.node.resumption(&self.source).await?;
        if known.is_none() && self.has_checkpoints {
            return Err(PumpError::node_away(
                "this node has no checkpoints, although another had",
            ));
        }
        self.has_checkpoints = known.is_some();
        let mut known = known.unwrap_or_default();
        if known.checkpoint.is_none() && !self.checkpoint.stream.is_empty() {
            known.checkpoint = Some(self.checkpoint.clone());
        }
        Ok(known)
    }

    /// Stores the checkpoint, after which the slot may be confirmed up to it.
    pub(crate) async fn save(&mut self, server: &Server) -> Result<(), PumpError> {
        let behind = |lsn: u64| server.end.0.saturating_sub(lsn);
        let restart = server.slot.as_ref().and_then(|slot| slot.restart_lsn);
        let progress = Progress {
            source: self.source.clone(),
            checkpoint: self.checkpoint.clone(),
            lag_bytes: behind(self.checkpoint.confirmed),
            retained_bytes: restart.map_or(0, |lsn| behind(lsn.0)),
        };
        if self.has_checkpoints {
            match self.node.put_checkpoint(&progress).await {
                // The server would keep its log indefinitely.
                Err(error @ PumpError::NodeRefuses { status: 400, .. }) => {
                    tracing::warn!(%error, "going on without checkpoints");
                    self.has_checkpoints = false;
                }
                other => other?,
            }
        }
        self.report.confirmed = Lsn(self.checkpoint.confirmed);
        Ok(())
    }

    /// Sends a batch until it is acknowledged.
    pub(crate) async fn deliver(&mut self, batch: Batch) -> Result<(), PumpError> {
        let (changes, to) = (
            batch.changes as u64,
            Lsn(batch.last.unwrap_or_default().0.lsn),
        );
        if changes > 0 {
            let answer = self.post(batch.body.into(), changes).await?;
            if answer.rejected > 0 {
                let (count, reasons) = (answer.rejected, answer.reasons());
                self.skip(PumpError::Rejected { count, to, reasons }, count)
                    .await?;
            }
            self.report.changes += changes.saturating_sub(answer.rejected);
            self.report.requests += 1;
        }
        self.checkpoint.confirmed = self.checkpoint.confirmed.max(batch.confirms.0);
        if let Some((position, time_us)) = batch.last {
            (self.checkpoint.stored, self.checkpoint.time_us) = (position, Some(time_us));
        }
        Ok(())
    }

    /// Changes that can never be delivered end the command, unless `skip_rejected` is set.
    pub(crate) async fn skip(&mut self, error: PumpError, count: u64) -> Result<(), PumpError> {
        if !self.settings.skip_rejected {
            return Err(error);
        }
        self.report.rejected += count;
        self.gap(&format!("skipped: {error}")).await
    }

    /// Records that changes of any table may be missing after the last stored one.
    pub(crate) async fn gap(&mut self, reason: &str) -> Result<(), PumpError> {
        tracing::error!(reason, "gap");
        if !self.has_checkpoints {
            return Ok(());
        }
        let start = batch::gap(Lsn(self.checkpoint.confirmed), "", reason);
        let line = format!("{start}{}}}\n", batch::origin(&self.source));
        match self.post(line.into(), 1).await? {
            answer if answer.rejected > 0 => Err(PumpError::node_away(answer.reasons())),
            _ => Ok(()),
        }
    }

    async fn post(&self, body: Bytes, changes: u64) -> Result<Answer, PumpError> {
        let mut waits = Waits::new(self.settings.wait_min, self.settings.wait_max);
        let since = Instant::now();
        loop {
            let error = match self.node.post(body.clone(), changes).await {
                Err(error) if error.is_retryable() => error,
                answered => return answered,
            };
            let retry_after = match &error {
                PumpError::NodeAway { retry_after, .. } => retry_after.unwrap_or_default(),
                _ => Duration::ZERO,
            };
            let wait = waits.next_wait().max(retry_after);
            tracing::warn!(%error, ?wait, "not taken, sent again later");
            sleep(wait).await;
            if self.has_checkpoints && since.elapsed() > RETRY_TIME {
                return Err(error);
            }
        }
    }
}
