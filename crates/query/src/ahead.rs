//! Computes the states of new files for the aggregates that are in use, within a share of one core.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::TryStreamExt as _;
use tokio::time::sleep;
use watershed_memory::Purpose;
use watershed_supervision::boxed;

use crate::scan::events::Events;
use crate::states::Use;
use crate::{Engine, QueryError, session};

/// The pause between two rounds. An aggregate that was used within three of them is left to its user.
const INTERVAL: Duration = Duration::from_secs(60);
/// The work for one aggregate in a round. What is finished by then stays.
const DEADLINE: Duration = Duration::from_secs(10);
/// Each piece of work is followed by a pause of this many times its duration.
const PAUSE_FACTOR: u32 = 9;

impl Engine {
    /// Keeps the states of the aggregates that are in use ready for their next request.
    #[boxed]
    pub async fn keep_states_ready(&self) -> Infallible {
        loop {
            sleep(INTERVAL).await;
            self.compute_states_ahead(3 * INTERVAL).await;
        }
    }

    /// One round of that, for the aggregates that were not used within `idle`.
    #[boxed]
    pub async fn compute_states_ahead(&self, idle: Duration) {
        for one in self.in_use.waiting(idle) {
            let (start, engine) = (Instant::now(), self.clone());
            let work = async move { engine.compute_ahead(&one).await };
            if let Err(error) = self.spawn(Purpose::Query, DEADLINE, work).result().await {
                tracing::debug!(%error, "states were not computed ahead");
            }
            sleep(start.elapsed() * PAUSE_FACTOR).await;
        }
    }

    async fn compute_ahead(&self, one: &Use) -> Result<(), QueryError> {
        let failed = |error| QueryError::of(error, self.limits.memory_bytes);
        let events = Events::pin(one.tenant(), None, &self.hot, self.lake.as_deref()).await?;
        let events = events.with_lake().await?;
        let mut state = session::limited(self.limits.memory_bytes, 1)
            .map_err(failed)?
            .build();
        (state.config_mut().options_mut().execution.time_zone).clone_from(&one.time_zone);
        for table in events.tables() {
            let mut states = Arc::new(one.again(table).await?).start(state.task_ctx());
            while states.try_next().await.map_err(failed)?.is_some() {}
        }
        Ok(())
    }
}
