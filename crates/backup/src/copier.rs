//! Keeps the lake's copy of the control state current, on the control group's leader.
//!
//! There is one file, so nothing that was deleted stays in an older one.
//!
//! **Invariant:** keys and objects in it are replaced only by their own cluster, or by one that was
//! restored from it.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::Context as _;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use watershed_actors::Node;
use watershed_lake::Lake;
use watershed_schema::proto::ControlState;
use watershed_supervision::boxed;

use crate::control_copy::{Version, copied_part, decode, encode};

/// The pause after each attempt. R2 allows one write per key and second.
const PAUSE: Duration = Duration::from_secs(1);
/// After a burst of writes, one is allowed in each interval.
const BURST: u32 = 10;
const INTERVAL: Duration = Duration::from_secs(60);
const URGENT_INTERVAL: Duration = Duration::from_secs(5);
/// The interval at which a lost or damaged file is noticed.
const CHECK_INTERVAL: Duration = Duration::from_secs(3_600);
const ATTEMPT_DEADLINE: Duration = Duration::from_secs(60);
const RETRY_MAX: Duration = Duration::from_secs(20);
const WARN_AFTER: Duration = Duration::from_secs(10);

/// Writes the lake's copy of the control state.
pub struct Copier<'a> {
    node: &'a Node,
    lake: Option<&'a Lake>,
    /// The version in the lake, once this leader has seen it.
    stored: Option<Version>,
    /// The end of the last attempt.
    attempted: Instant,
    /// The time at which a whole burst is allowed again.
    refilled: Instant,
    check_at: Instant,
    failing_since: Option<Instant>,
}

impl<'a> Copier<'a> {
    /// Without a lake it does nothing.
    #[must_use]
    pub fn new(node: &'a Node, lake: Option<&'a Lake>) -> Self {
        let now = Instant::now();
        Self {
            node,
            lake,
            stored: None,
            attempted: now,
            refilled: now,
            check_at: now,
            failing_since: None,
        }
    }

    /// Runs until the future is dropped.
    #[boxed]
    pub async fn run(&mut self) -> Infallible {
        loop {
            if !self.is_responsible() {
                (self.stored, self.failing_since) = (None, None);
                self.node.storage().warn_of_control_copy(None);
            } else if self.is_due() {
                self.attempt().await;
            }
            sleep(PAUSE).await;
        }
    }

    /// Writes a change that is still waiting, before the node stops.
    #[boxed]
    pub async fn finish(&mut self, deadline: Duration) {
        let is_outdated = |stored: &Version| *stored != Version::of(&self.state());
        if self.is_responsible() && self.stored.as_ref().is_some_and(is_outdated) {
            let last = async {
                sleep_until(self.attempted + PAUSE).await;
                self.attempt().await;
            };
            if timeout(deadline, last).await.is_err() || self.failing_since.is_some() {
                tracing::warn!(
                    "the last changes of keys and stored objects are not in the lake yet"
                );
            }
        }
    }

    fn is_responsible(&self) -> bool {
        let (me, leader) = self.node.me_and_committer();
        self.lake.is_some() && leader == Some(me)
    }

    fn state(&self) -> ControlState {
        copied_part(self.node.cluster().to_proto())
    }

    fn is_due(&self) -> bool {
        let (now, waited) = (Instant::now(), self.attempted.elapsed());
        if let Some(since) = self.failing_since {
            return waited >= (since.elapsed() / 4).min(RETRY_MAX);
        }
        let Some(stored) = self.stored.as_ref().filter(|_| now < self.check_at) else {
            return true;
        };
        let current = Version::of(&self.state());
        current != *stored && self.refilled <= now + INTERVAL * (BURST - 1)
            || current.is_urgent_after(stored) && waited >= URGENT_INTERVAL
    }

    async fn attempt(&mut self) {
        let began = Instant::now();
        let deposed = async {
            while self.is_responsible() {
                sleep(PAUSE).await;
            }
        };
        let result = tokio::select! {
            result = timeout(ATTEMPT_DEADLINE, Box::pin(self.update())) => result,
            () = deposed => Ok(Err(anyhow::anyhow!("another node leads the control group"))),
        };
        let now = Instant::now();
        self.attempted = now;
        // The first start with a catalog that limits its commits takes a while.
        let is_verified = self.node.storage().is_lake_verified();
        let patience = if is_verified { WARN_AFTER } else { INTERVAL };
        let warning = match result.context("the lake did not respond").flatten() {
            Ok(version) => {
                // A write of the previous leader, or one that timed out, may still be on its way.
                let is_settled = self.failing_since.take().is_none() && self.stored.is_some();
                if !is_settled {
                    self.check_at = now + INTERVAL;
                } else if self.check_at <= now {
                    self.check_at = now + CHECK_INTERVAL;
                }
                self.refilled = (self.refilled.max(now) + INTERVAL).min(now + INTERVAL * BURST);
                self.stored = Some(version);
                None
            }
            Err(error) => (now - *self.failing_since.get_or_insert(began) >= patience)
                .then(|| format!("keys and stored objects are not copied to the lake: {error:#}")),
        };
        self.node.storage().warn_of_control_copy(warning);
    }

    /// Writes the file unless it is current, and returns its version.
    async fn update(&self) -> anyhow::Result<Version> {
        let lake = self.lake.filter(|_| self.node.storage().is_lake_verified());
        let lake = lake.context("it is unavailable or does not match the shards")?;
        lake.check_folder()?;
        let shared = lake.pin().await?;
        let (owner, file) = tokio::try_join!(shared.lake_owner(), shared.read_control())?;
        // Fails on a leader that is cut off, whose state may be older than the file.
        self.node.refresh_control().await?;
        let state = self.state();
        let version = Version::of(&state);
        anyhow::ensure!(
            owner.is_none_or(|owner| owner.cluster_id == state.cluster_id),
            "another cluster has taken it over"
        );
        if let Some(found) = file.and_then(|(content, _)| decode(&content)) {
            let stored = Version::of(&found);
            if stored == version {
                return Ok(version);
            }
            let ancestors = state.restored_from.iter().map(|one| &one.cluster_id);
            let mut ours = ancestors.chain([&state.cluster_id]);
            anyhow::ensure!(
                stored.is_empty() || ours.any(|id| *id == found.cluster_id),
                "{} has those of cluster {}: bring them back with `watershed restore --from-lake`, or delete that file to give them up",
                shared.control_path(),
                found.cluster_id
            );
        }
        // The write would create a folder that has disappeared meanwhile.
        lake.check_folder()?;
        shared.write_control(encode(&state)).await?;
        metrics::counter!("watershed_control_copies_total").increment(1);
        Ok(version)
    }
}
