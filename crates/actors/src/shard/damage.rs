//! The damage that this node has found in its replicas' files since its start, and what became of it.

use std::collections::BTreeMap;
use std::path::PathBuf;

use parking_lot::Mutex;
use watershed_cluster::group_name;
use watershed_schema::GroupId;

/// The progress of a repair.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The file is still in its place. `obstacle` is the reason why the last attempt to replace it failed.
    Found { obstacle: Option<String> },
    /// An empty replica catches up.
    Copying,
    /// The replica works again.
    Over {
        outcome: String,
        kept: Option<PathBuf>,
    },
}

/// The last damage of one replica.
#[derive(Clone, Debug)]
pub(crate) struct Report {
    /// The file, and what is wrong with it.
    pub(crate) finding: String,
    pub(crate) stage: Stage,
}

impl Report {
    pub(crate) fn text(&self) -> String {
        let state = match &self.stage {
            Stage::Found { obstacle: None } => "the file is being replaced".to_owned(),
            Stage::Found {
                obstacle: Some(obstacle),
            } => format!("its repair waits: {obstacle}"),
            Stage::Copying => {
                "the replica is being copied from the others, and does not vote meanwhile"
                    .to_owned()
            }
            Stage::Over {
                outcome,
                kept: None,
            } => outcome.clone(),
            Stage::Over {
                outcome,
                kept: Some(kept),
            } => format!(
                "{outcome}; the old file is kept as {}: check the disk, run `watershed doctor`, and then delete that folder",
                kept.display()
            ),
        };
        format!("{}; {state}", self.finding)
    }
}

/// The reports of a node. Each change is logged.
#[derive(Default)]
pub(crate) struct Damages(Mutex<BTreeMap<GroupId, Report>>);

impl Damages {
    /// Counts new damage, unless that replica's last damage still waits for its repair.
    pub(crate) fn found(&self, group: GroupId, finding: &impl ToString) {
        if self.unrepaired(group).is_none() {
            let (finding, stage) = (finding.to_string(), Stage::Found { obstacle: None });
            tracing::error!("{}: {finding}", group_name(group));
            metrics::counter!("watershed_hot_damage_total").increment(1);
            self.0.lock().insert(group, Report { finding, stage });
        }
    }

    /// The finding, while the damaged file is in its place.
    pub(crate) fn unrepaired(&self, group: GroupId) -> Option<String> {
        let reports = self.0.lock();
        let report = reports.get(&group)?;
        matches!(report.stage, Stage::Found { .. }).then(|| report.finding.clone())
    }

    pub(crate) fn advance(&self, group: GroupId, stage: Stage) {
        let mut reports = self.0.lock();
        if let Some(report) = reports.get_mut(&group).filter(|one| one.stage != stage) {
            report.stage = stage;
            tracing::warn!("{}: {}", group_name(group), report.text());
        }
    }

    pub(crate) fn forget(&self, group: GroupId) {
        self.0.lock().remove(&group);
    }

    pub(crate) fn all(&self) -> BTreeMap<GroupId, Report> {
        self.0.lock().clone()
    }
}
