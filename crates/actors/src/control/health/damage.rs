//! The damaged replicas of this node, as its health reports them.

use std::collections::BTreeSet;

use watershed_cluster::group_name;
use watershed_schema::GroupId;
use watershed_schema::proto::PeerDamage;

use super::GRACE;
use crate::shard::damage::{Report, Stage};
use crate::shard::local::Local;

/// One report for each replica that is damaged, or whose damaged files are kept since this start.
pub(crate) fn reports(local: &Local) -> Vec<PeerDamage> {
    let describe = |(id, report): (GroupId, Report)| {
        let (group, name) = (local.group(id), group_name(id));
        let mut text = format!("{name} on node {}: {}", local.me(), report.text());
        let is_outage = match report.stage {
            Stage::Found { obstacle: Some(_) } => group.is_none_or(|one| one.failure().is_some()),
            Stage::Copying if group.is_some_and(|group| group.silence() >= GRACE) => {
                text += "; there is no leader to copy from: start or reconnect the other nodes, \
                         or see `watershed cluster recover --help` if most replicas are damaged or lost";
                true
            }
            _ => false,
        };
        PeerDamage {
            text,
            group: id.0,
            is_outage,
            is_over: matches!(report.stage, Stage::Over { .. }),
        }
    };
    local.damages().all().into_iter().map(describe).collect()
}

/// The texts of those that are an outage, or of the others.
pub(crate) fn texts(reports: &[PeerDamage], is_outage: bool) -> impl Iterator<Item = String> {
    let chosen = reports.iter().filter(move |one| one.is_outage == is_outage);
    chosen.map(|one| one.text.clone())
}

/// The repairs that the cluster waits for, if there are any.
pub(crate) fn next_step(reports: &[PeerDamage]) -> Option<String> {
    let open = reports.iter().filter(|one| !one.is_over);
    let ids = BTreeSet::from_iter(open.map(|one| GroupId(one.group)));
    let names = Vec::from_iter(ids.into_iter().map(group_name));
    (!names.is_empty()).then(|| format!("replace the damaged replicas of {}", names.join(", ")))
}
