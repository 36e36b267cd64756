//! The checks of the hot tier's files. Only those of a stopped node are read whole.

use std::path::Path;

use watershed_actors::recovery::inspect_shard;
use watershed_actors::salvage::{DamagedControl, Remains, verify_log};
use watershed_actors::seed::{control_file, shard_file, unreadable};
use watershed_hot::HotError;
use watershed_schema::{Seq, ShardId};

use super::{Doctor, Severity};

impl Doctor<'_> {
    pub(super) fn control_log(&mut self) {
        let logs = self.config.data_dir.join("shards");
        let file = control_file(&logs);
        self.kept(&file);
        if self.is_running {
            return;
        }
        let problem = match DamagedControl::find(&logs, self.config.circumstances()) {
            Ok(None) => return,
            Ok(Some(damaged)) => damaged.advice(),
            Err(error) => unreadable(&file, &error, !self.config.is_single),
        };
        self.report(Severity::Fail, "shards", problem);
    }

    pub(super) fn shard_logs(&mut self) {
        let logs = self.config.data_dir.join("shards");
        for shard in (0..self.config.shards).map(ShardId) {
            let file = shard_file(&logs, shard);
            self.kept(&file);
            let verified = if self.is_running {
                Ok(())
            } else {
                verify_log(&file)
            };
            let problem = match verified.and_then(|()| inspect_shard(&file)) {
                Ok(Some(summary)) => {
                    self.shards.insert(shard, summary);
                    continue;
                }
                // A member of a cluster need not hold every shard.
                Ok(None) if !self.config.is_single => continue,
                Ok(None) => format!(
                    "{} is missing: put it back, or `watershed serve` gives up its unarchived events",
                    file.display()
                ),
                Err(HotError::Damaged(damage)) => format!("{damage}; {}", self.remedy(&file)),
                Err(error) => unreadable(&file, &error, !self.config.is_single),
            };
            self.report(Severity::Fail, "shards", problem);
        }
        if self.findings.iter().all(|one| one.subject != "shards") {
            let (found, all) = (self.shards.len(), self.config.shards);
            let text = format!("{found} of {all} shards are in {}", logs.display());
            self.report(Severity::Ok, "shards", text);
        }
    }

    fn remedy(&self, file: &Path) -> String {
        if self.is_running {
            return "the node replaces it when it reads that part".to_owned();
        }
        if !self.config.is_single {
            return "`watershed serve` copies the shard from the other replicas".to_owned();
        }
        let loss = Remains::read(file).map_or_else(
            |error| format!("what cannot be read ({error})"),
            |remains| {
                let events = remains.unreadable_events(Seq::FIRST);
                format!("{events} unreadable events unless they are archived")
            },
        );
        format!("`watershed serve` rebuilds the shard, and gives up {loss}")
    }

    fn kept(&mut self, file: &Path) {
        if let Some(kept) = watershed_hot::kept(file) {
            let text = format!(
                "{} was damaged and has been replaced; delete its folder when you no longer need it",
                kept.display()
            );
            self.report(Severity::Warn, "shards", text);
        }
    }
}
