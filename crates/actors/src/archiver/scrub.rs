//! A background task of every node that reports the damaged files of the lake, and searches a folder for more.

use std::time::Duration;

use tokio::time::sleep;
use watershed_lake::integrity::describe_damaged;

use super::check::LakeCheck;
use crate::common::storage::Topic;

const TICK: Duration = Duration::from_secs(1);
/// The pause between two looks at the files that are known to be damaged.
const RECHECK_PAUSE: Duration = Duration::from_secs(10);
/// The pauses before the first round of the scrub, after one that has failed, and after one that has finished.
const FIRST_PAUSE: Duration = Duration::from_secs(15);
const RETRY: Duration = Duration::from_secs(600);
const ROUND_PAUSE: Duration = Duration::from_secs(6 * 3_600);

impl LakeCheck {
    /// Runs until the task is cancelled.
    pub(super) async fn scrub(self) {
        tokio::join!(self.report_damage(), self.recheck_damage(), self.search());
    }

    async fn report_damage(&self) {
        loop {
            let damaged = self.lake.damaged_files();
            metrics::gauge!("watershed_lake_damaged_files").set(damaged.len() as f64);
            (self.storage).warn(Topic::DamagedFiles, describe_damaged(&damaged));
            sleep(TICK).await;
        }
    }

    async fn recheck_damage(&self) {
        loop {
            sleep(RECHECK_PAUSE).await;
            if self.lake.check_folder().is_ok()
                && let Err(error) = self.lake.recheck_damaged().await
            {
                tracing::debug!(%error, "cannot check the damaged files of the lake again");
            }
        }
    }

    async fn search(&self) {
        sleep(FIRST_PAUSE).await;
        loop {
            while !self.storage.is_lake_verified() {
                sleep(TICK).await;
            }
            match self.lake.scrub().await {
                Ok(None) => return,
                Ok(Some(files)) => {
                    metrics::counter!("watershed_lake_scrubbed_files_total").increment(files);
                    sleep(ROUND_PAUSE).await;
                }
                // The check for missing files reports a lake that cannot be read.
                Err(error) => {
                    tracing::debug!(%error, "cannot scrub the lake");
                    sleep(RETRY).await;
                }
            }
        }
    }
}
