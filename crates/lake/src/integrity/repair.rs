//! Repairs tables whose files are lost or damaged.
//!
//! A repair first makes a plan without changing the table, which `doctor` prints too. It keeps what
//! can be read, finds the data files that lost metadata has listed, and writes the rows of lost data
//! files again if the hot tier has them. One commit applies the plan. The snapshots that name a lost
//! metadata file are then removed, because expiry and orphan removal must read all snapshots.

mod history;
mod lost_commit;
mod plan;
mod refill;
mod rivals;
mod row_set;
mod table_file;
mod unlisted;

use std::collections::BTreeSet;
use std::time::Duration;

use iceberg::spec::Operation;
use watershed_schema::Epoch;
use watershed_supervision::boxed;

pub use plan::Plan;
pub use refill::HotRows;

use crate::catalog::refs::unchanged;
use crate::maintenance::compact::files::Written;
use crate::maintenance::compact::live::lists_any;
use crate::maintenance::compact::replace::{Rebuilt, Replacement};
use crate::maintenance::expire::{self, gone};
use crate::{CompactionLimits, EventTable, Lake, LakeError, Round, Workers};

/// The time for which a repair looks for damage that no read has found yet. It exceeds that of `doctor`.
const SEARCH_TIME: Duration = Duration::from_secs(60);

impl Lake {
    /// Repairs all tables, and logs first what that gives up. The tables must load: see [`Lake::repair_table_files`].
    ///
    /// # Errors
    /// When the catalog or the storage fails. It can be repeated.
    #[boxed]
    pub async fn repair<'a>(&'a self, hot: &'a dyn HotRows, epoch: Epoch) -> Result<(), LakeError> {
        let (tables, mut plans) = (self.tables().await?, Vec::new());
        for table in &tables {
            Box::pin(table.redo_deletion()).await?;
            plans.push(table.pin().await?.plan_repair(SEARCH_TIME).await?);
        }
        // The shared table is last, so that it gets no rows that were in a tenant's own.
        for (at, table) in tables.iter().enumerate().rev() {
            Box::pin(refill::refill(table, &mut plans, at, hot, epoch)).await?;
        }
        for line in plans.iter().flat_map(Plan::describe) {
            tracing::error!("{line}");
        }
        for (table, plan) in tables.iter().zip(plans) {
            Box::pin(table.apply(plan, epoch)).await?;
        }
        Ok(())
    }
}

impl EventTable {
    async fn apply(&self, plan: Plan, epoch: Epoch) -> Result<(), LakeError> {
        if plan.changes_snapshot() {
            Box::pin(self.commit_repair(&plan, epoch)).await?;
        }
        if !plan.history.broken.is_empty() {
            let table = self.load().await?;
            let changes = expire::changes(&table, &plan.history.broken);
            let updates = self.updates()?;
            (updates.update(&table, unchanged(&table), changes)).await?;
            gone::delete(table.file_io(), plan.history.bad.keys().cloned()).await;
        }
        for (lost, _) in &plan.lost {
            self.files.damaged().forget(&lost.file.path);
        }
        Ok(())
    }

    async fn commit_repair(&self, plan: &Plan, epoch: Epoch) -> Result<(), LakeError> {
        let table = &plan.pinned.table;
        let holding = (plan.base.iter()).filter(|(_, of)| lists_any(&of.live, &plan.removed));
        let replacement = Replacement {
            table,
            written: &Written::new(table, "compacted", &self.files),
            operation: match plan.added.is_empty() {
                true => Operation::Delete,
                false => Operation::Overwrite,
            },
            manifests: holding.map(|(manifest, _)| manifest.clone()).collect(),
            replaced: plan.removed.clone(),
            added: plan.added.clone(),
            erased: None,
            mark: None,
        };
        let files = || plan.kept.iter().map(|entry| &entry.file);
        let rebuilt = Rebuilt {
            list: (plan.is_list_lost).then(|| plan.base.iter().map(|it| it.0.clone()).collect()),
            unreadable: BTreeSet::from_iter(plan.history.bad.keys().cloned()),
            totals: [
                files().count() as u64,
                files().map(|file| file.rows).sum(),
                files().map(|file| file.size).sum(),
            ],
        };
        let (workers, limits) = (Workers::default(), CompactionLimits::default());
        let round = Round::exclusive(&workers, &limits, epoch);
        replacement.commit_over(self, &round, Some(&rebuilt)).await
    }
}
