//! Trims this node's control log, and ends the node when it cannot apply that log.

use std::time::{Duration, Instant};

use ractor::ActorProcessingErr;
use watershed_schema::Lsn;

use crate::Storage;
use crate::common::tick::Tick;
use crate::control::ControlHandle;

/// The states of alerts quote events, so replaced objects must not outlast a deletion for long.
const OLD_VALUES_KEPT: Duration = Duration::from_secs(45);

pub(crate) struct ControlLog {
    control: ControlHandle,
    storage: Storage,
    /// The position to purge up to. It waits for one tick, so that followers that are only a little
    /// behind need no snapshot.
    checkpoint: Option<Lsn>,
    old_values_since: Option<Instant>,
}

impl ControlLog {
    pub(crate) fn new(control: ControlHandle, storage: Storage) -> Self {
        Self {
            control,
            storage,
            checkpoint: None,
            old_values_since: None,
        }
    }
}

impl Tick for ControlLog {
    const NAME: &str = "control-log";
    const EVERY: Duration = Duration::from_millis(250);

    async fn tick(&mut self) -> Result<(), ActorProcessingErr> {
        if let Some(reason) = self.control.machine().failure() {
            return Err(reason.into());
        }
        let machine = self.control.machine();
        let since = self.old_values_since.take().unwrap_or_else(Instant::now);
        self.old_values_since = machine.has_old_values().then_some(since);
        if since.elapsed() > OLD_VALUES_KEPT {
            machine.expire();
            self.old_values_since = None;
        }
        match self.checkpoint {
            None => self.checkpoint = self.control.machine().checkpoint(),
            // A snapshot that does not fit would hold up all later writes to the log.
            Some(_) if self.storage.space().is_low() => {}
            Some(lsn) => match self.control.group().purge_upto(lsn).await {
                Ok(()) => {
                    self.control.scrub(lsn);
                    self.checkpoint = None;
                }
                Err(error) => tracing::debug!(%error, %lsn, "the control log is not trimmed yet"),
            },
        }
        Ok(())
    }
}
