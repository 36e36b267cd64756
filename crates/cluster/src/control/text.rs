//! Nodes, groups and steps as they appear in logs and in `cluster status`.

use watershed_schema::proto::NodeState;
use watershed_schema::{GroupId, NodeId};

use super::{ControlView, Step};

/// `shard 3` or `the control group`.
#[must_use]
pub fn group_name(group: GroupId) -> String {
    group.shard().map_or_else(
        || "the control group".to_owned(),
        |shard| format!("shard {shard}"),
    )
}

impl ControlView {
    /// `node 3 (host:port)`.
    #[must_use]
    pub fn node_name(&self, node: NodeId) -> String {
        match self
            .nodes
            .get(&node)
            .filter(|known| !known.address.is_empty())
        {
            Some(known) => format!("node {node} ({})", known.address),
            None => format!("node {node}"),
        }
    }

    /// The names of several nodes, separated by commas.
    pub fn node_names(&self, nodes: impl IntoIterator<Item = NodeId>) -> String {
        let names: Vec<_> = nodes.into_iter().map(|node| self.node_name(node)).collect();
        names.join(", ")
    }

    /// A step in words.
    #[must_use]
    pub fn explain(&self, step: &Step) -> String {
        match step {
            Step::Assign { shard, nodes } => {
                let before = self.replicas_of(*shard);
                if let Some(new) = nodes.iter().find(|node| !before.contains(node)) {
                    return format!(
                        "create a replica of shard {shard} on {}",
                        self.node_name(*new)
                    );
                }
                let surplus = before.iter().copied().filter(|node| !nodes.contains(node));
                format!(
                    "delete the replica of shard {shard} on {}",
                    self.node_names(surplus)
                )
            }
            Step::Voters { group, voters } => {
                let voters: Vec<_> = voters.iter().map(NodeId::to_string).collect();
                format!(
                    "change the voters of {} to nodes {}",
                    group_name(*group),
                    voters.join(", ")
                )
            }
            Step::Transfer { group, to } => format!(
                "make {} the leader of {}",
                self.node_name(*to),
                group_name(*group)
            ),
            Step::Use { shards } => format!("start to use {shards} shards"),
            Step::Spread { tenant, places } => {
                let places: Vec<_> = places.iter().map(ToString::to_string).collect();
                format!("spread tenant {tenant} over shards {}", places.join(", "))
            }
            Step::Retire { node, state } => {
                let verb = if *state == NodeState::Removed {
                    "remove"
                } else {
                    "drain"
                };
                format!(
                    "{verb} {}, which a new node replaces",
                    self.node_name(*node)
                )
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use watershed_schema::ShardId;

    use super::*;

    #[test]
    fn steps_name_shards_not_groups() {
        let view = ControlView {
            shards: vec![vec![NodeId(1), NodeId(2)]],
            ..ControlView::default()
        };
        let assign = |nodes: &[u64]| Step::Assign {
            shard: ShardId(0),
            nodes: nodes.iter().copied().map(NodeId).collect(),
        };
        let voters = Step::Voters {
            group: GroupId(1),
            voters: [NodeId(1), NodeId(3)].into(),
        };
        let transfer = Step::Transfer {
            group: GroupId::CONTROL,
            to: NodeId(2),
        };
        assert_eq!(
            [assign(&[1, 2, 3]), assign(&[2]), voters, transfer].map(|step| view.explain(&step)),
            [
                "create a replica of shard 0 on node 3",
                "delete the replica of shard 0 on node 1",
                "change the voters of shard 0 to nodes 1, 3",
                "make node 2 the leader of the control group",
            ]
        );
    }
}
