//! Two background tasks of every node that read the lake back: one trims the hot tier, the other
//! reports lost files.
//!
//! A replica trims events only shortly after its own node has found their files in the lake.

use std::time::{Duration, Instant};

use futures::future::join_all;
use tokio::time::sleep;
use watershed_lake::Watermark;
use watershed_lake::integrity::{Extent, ReadBack, archived_below, describe_missing};
use watershed_schema::Seq;

use super::check::LakeCheck;
use crate::common::storage::Topic;
use crate::shard::ShardHandle;
use crate::shard::replica::Replica;

const TICK: Duration = Duration::from_secs(1);
/// The time for which a successful read-back allows trimming. In a bucket, where it costs requests,
/// that is `hot_retention` up to the second limit.
const VALID_FOR: Duration = Duration::from_secs(15);
const BUCKET_VALID_MAX: Duration = Duration::from_secs(300);
const RETRY: Duration = Duration::from_secs(5);
/// The shortest pause between audits.
const AUDIT_PAUSE: Duration = Duration::from_secs(10);
/// A bucket charges for requests.
const BUCKET_AUDIT_PAUSE: Duration = Duration::from_secs(6 * 3_600);
/// The pause as a multiple of the time that the audit took: of a healthy lake, and of any other.
const HEALTHY_PAUSE_FACTOR: u32 = 200;
const UNHEALTHY_PAUSE_FACTOR: u32 = 10;

impl LakeCheck {
    /// Trims this node's replicas until the task is cancelled.
    pub(super) async fn trim(self, hot_retention: Duration) {
        let (mut readable, mut read_at) = (Watermark::new(), Instant::now());
        let mut valid_for = VALID_FOR;
        loop {
            sleep(TICK).await;
            let is_usable = self.storage.is_lake_verified() && self.lake.check_folder().is_ok();
            if !is_usable || read_at.elapsed() > valid_for {
                readable.clear();
            }
            let due = |replica: Replica| {
                Some((
                    replica.id(),
                    replica.trimmable(hot_retention, Seq(u64::MAX))?.tail,
                ))
            };
            let due: Watermark = self.replicas().filter_map(due).collect();
            if is_usable
                && due
                    .iter()
                    .any(|(shard, end)| *end > archived_below(&readable, *shard))
            {
                let Some(found) = self.readable(&due, valid_for).await else {
                    readable.clear();
                    sleep(RETRY).await;
                    continue;
                };
                if !found.is_local {
                    valid_for = hot_retention.clamp(VALID_FOR, BUCKET_VALID_MAX);
                }
                (readable, read_at) = (found.watermark, Instant::now());
            }
            let trim = |replica: Replica| {
                let limit = archived_below(&readable, replica.id());
                async move {
                    if let Some(last) = replica.trimmable(hot_retention, limit) {
                        replica.trim(last).await;
                    }
                }
            };
            let trims: Vec<_> = self.replicas().map(trim).collect();
            if self.storage.space().is_low() {
                // Each snapshot may need a large part of the free space.
                for trim in trims {
                    trim.await;
                }
            } else {
                join_all(trims).await;
            }
        }
    }

    fn replicas(&self) -> impl Iterator<Item = Replica> {
        self.shards.all().iter().filter_map(ShardHandle::replica)
    }

    /// Checks the files of the events that are due to be trimmed now or within `ahead`.
    async fn readable(&self, to: &Watermark, ahead: Duration) -> Option<ReadBack> {
        let hot: Watermark = self
            .replicas()
            .map(|replica| (replica.id(), replica.positions().trimmed()))
            .collect();
        let result = self
            .lake
            .read_back(Extent::Rows {
                from: &hot,
                to,
                ahead,
            })
            .await;
        let problem = result.as_ref().map_or_else(
            |error| Some(error.to_string()),
            |found| describe_missing(&found.missing),
        );
        let found = result.ok().filter(|_| problem.is_none());
        let warning = problem.map(|problem| {
            format!("events stay in the hot tier until the lake can be read back: {problem}")
        });
        self.storage.warn(Topic::Trimming, warning);
        found
    }

    /// Looks for lost files until the task is cancelled: at the start among the newest, then in the whole lake.
    pub(super) async fn audit(self) {
        let mut extent = Extent::Newest;
        loop {
            while !self.storage.is_lake_verified() {
                sleep(TICK).await;
            }
            let started = Instant::now();
            let result = self.lake.read_back(extent).await;
            let mut pause = started.elapsed() * UNHEALTHY_PAUSE_FACTOR;
            let warning = match result {
                Ok(found) => {
                    extent = Extent::All;
                    metrics::gauge!("watershed_lake_missing_files").set(found.missing.len() as f64);
                    if found.missing.is_empty() {
                        let shortest = if found.is_local {
                            AUDIT_PAUSE
                        } else {
                            BUCKET_AUDIT_PAUSE
                        };
                        pause = shortest.max(started.elapsed() * HEALTHY_PAUSE_FACTOR);
                    }
                    describe_missing(&found.missing)
                }
                // The archiver reports a missing folder.
                Err(_) if self.lake.check_folder().is_err() => None,
                Err(error) => {
                    if error.bad_file().is_some() && self.lake.damaged_files().is_empty() {
                        metrics::gauge!("watershed_lake_missing_files").set(1.0);
                    }
                    Some(format!("the lake cannot be read back: {error}"))
                }
            };
            self.storage.warn(Topic::MissingFiles, warning);
            sleep(pause.max(AUDIT_PAUSE)).await;
        }
    }
}
