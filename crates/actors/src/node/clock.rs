//! The start of a node's watch over its clock.

use ractor::{ActorCell, ActorRef};
use watershed_lake::Lake;

use super::Node;
use crate::common::tick::{Now, Tick as _};
use crate::control::ControlHandle;
use crate::control::clocks::Clocks;
use crate::{Clock, Settings, StartError};

/// Starts the comparison of clocks, and lets its result date the lake's commits.
pub(super) async fn start(
    control: &ControlHandle,
    settings: &Settings,
    lake: Option<&Lake>,
    supervisor: &ActorCell,
) -> Result<ActorRef<Now>, StartError> {
    let (clock, me) = (control.clock().clone(), control.route().me);
    let last_run = settings.storage.settings().last_run;
    clock.resume(control.view().node_name(me), last_run);
    if let Some(lake) = lake {
        lake.set_clock(move || clock.cautious_us() / 1_000);
    }
    let clocks = Clocks::new(control.clone());
    let clocks = clocks.start(supervisor.clone()).await?;
    // Retention waits for the first comparison.
    clocks.cast(Now).ok();
    Ok(clocks)
}

impl Node {
    /// The clock for all that destroys data by its age.
    #[must_use]
    pub fn clock(&self) -> &Clock {
        self.inner.control.clock()
    }
}
