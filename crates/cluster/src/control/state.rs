//! The state of the control group, and the effect of each command on it.

use std::collections::BTreeMap;
use std::sync::Arc;

use watershed_schema::limits::SHARDS_MAX;
use watershed_schema::proto::control_command::Command;
use watershed_schema::proto::{
    AddShards, AssignShard, ControlNode, ControlState, FoundCluster, JoinNode, MinimumVersion,
    NodeState, RestoredBackup, RoutingChange, SwapTable,
};
use watershed_schema::{NodeId, ShardId, TenantId};

use super::keys::Keys;
use super::objects::Objects;
use super::outcome::{Accepted, Outcome, Refusal};
use super::revision::{OBJECTS_REVISION, ROUTING_REVISION, TABLES_REVISION, release_name};
use crate::{Member, Routing};

/// A node of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Its data folder's random name: the same folder is the same node.
    pub join_id: String,
    /// Where other nodes reach it, `host:port`.
    pub address: String,
    /// Its failure domain.
    pub zone: String,
    /// Whether it may hold replicas.
    pub state: NodeState,
    /// The [`crate::CONTROL_REVISION`] that it last announced.
    pub revision: u32,
    /// The release that it last announced; see [`release_name`].
    pub version: String,
}

/// The current state of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ControlView {
    /// Its random name; empty before it was founded.
    pub cluster_id: String,
    /// Replicas that a shard should have.
    pub replicas: usize,
    /// Every node that ever was, so that no number is given twice.
    pub nodes: BTreeMap<NodeId, Node>,
    /// By shard: the nodes that hold a replica, or are about to. The last shards may not be in use yet.
    pub shards: Vec<Vec<NodeId>>,
    /// Which shard gets which events.
    pub routing: Arc<Routing>,
    /// Whether tenants are spread by their rate without a setting.
    pub spreads_by_default: bool,
    /// API keys.
    pub keys: Keys,
    /// The backups that the cluster descends from, the latest restore first.
    pub restored_from: Vec<RestoredBackup>,
    /// The oldest release that may be a member.
    pub minimum: MinimumVersion,
    /// Stored objects.
    pub objects: Objects,
    /// The current metadata file of each table, by its folder.
    pub tables: Arc<BTreeMap<String, String>>,
}

impl ControlView {
    /// The highest [`crate::CONTROL_REVISION`] that all nodes apply.
    #[must_use]
    pub fn revision(&self) -> u32 {
        let revisions = self.current_nodes().map(|(_, node)| node.revision);
        revisions.min().unwrap_or(0)
    }

    /// The nodes that were not removed.
    pub fn current_nodes(&self) -> impl Iterator<Item = (NodeId, &Node)> {
        let nodes = self.nodes.iter().map(|(id, node)| (*id, node));
        nodes.filter(|(_, node)| node.state != NodeState::Removed)
    }

    /// Whether all nodes, now and later, know generations of the routing.
    #[must_use]
    pub fn has_generations(&self) -> bool {
        self.minimum.revision >= ROUTING_REVISION
    }

    /// The nodes of a shard; none when there is no such shard.
    #[must_use]
    pub fn replicas_of(&self, shard: ShardId) -> &[NodeId] {
        self.shards
            .get(usize::from(shard.0))
            .map_or(&[], Vec::as_slice)
    }

    /// Shards with a replica on a node.
    pub fn shards_of(&self, node: NodeId) -> impl Iterator<Item = ShardId> + '_ {
        let holds =
            move |(number, nodes): (usize, &Vec<NodeId>)| nodes.contains(&node).then_some(number);
        self.shards
            .iter()
            .enumerate()
            .filter_map(holds)
            .filter_map(|number| u16::try_from(number).ok())
            .map(ShardId)
    }

    /// The nodes that may be given replicas.
    #[must_use]
    pub fn members(&self) -> Vec<Member> {
        let active = self
            .nodes
            .iter()
            .filter(|(_, node)| node.state == NodeState::Active);
        active
            .map(|(id, node)| Member {
                node: *id,
                zone: node.zone.clone(),
            })
            .collect()
    }

    /// The active nodes that joined after `node` and have its address.
    pub fn successors(&self, node: NodeId) -> impl Iterator<Item = NodeId> + '_ {
        let address = self.nodes.get(&node).map_or("", |known| &known.address);
        let later = self.nodes.range(node..).skip(1);
        later
            .filter(move |(_, other)| {
                other.state == NodeState::Active && !address.is_empty() && other.address == address
            })
            .map(|(id, _)| *id)
    }

    /// The node whose folder has this name.
    #[must_use]
    pub fn by_join_id(&self, join_id: &str) -> Option<NodeId> {
        self.nodes
            .iter()
            .find(|(_, node)| node.join_id == join_id)
            .map(|(id, _)| *id)
    }

    fn found(&mut self, request: FoundCluster) -> Option<NodeId> {
        let founder = request.founder?;
        if !self.cluster_id.is_empty()
            || request.cluster_id.is_empty()
            || founder.join_id.is_empty()
        {
            return None;
        }
        self.cluster_id = request.cluster_id;
        self.replicas = request.replicas as usize;
        self.spreads_by_default = founder.revision >= ROUTING_REVISION;
        self.routing = Arc::new(Routing::new(u16::try_from(request.shards).ok()?));
        let first = self.join(founder)?;
        self.shards = vec![vec![first]; request.shards as usize];
        Some(first)
    }

    fn join(&mut self, request: JoinNode) -> Option<NodeId> {
        if self.cluster_id.is_empty() || request.join_id.is_empty() {
            return None;
        }
        let known = self.by_join_id(&request.join_id);
        let id =
            known.unwrap_or_else(|| NodeId(self.nodes.keys().last().map_or(1, |last| last.0 + 1)));
        let state = self
            .nodes
            .get(&id)
            .map_or(NodeState::Active, |node| node.state);
        if state == NodeState::Removed {
            return None;
        }
        let node = Node {
            join_id: request.join_id,
            address: request.address,
            zone: request.zone,
            revision: request.revision,
            version: request.version,
            state,
        };
        self.nodes.insert(id, node);
        Some(id)
    }

    fn assign(&mut self, request: &AssignShard) -> Option<NodeId> {
        let nodes: Vec<NodeId> = request.nodes.iter().copied().map(NodeId).collect();
        let known = nodes
            .first()
            .copied()
            .filter(|_| nodes.iter().all(|node| self.nodes.contains_key(node)))?;
        *self.shards.get_mut(request.shard as usize)? = nodes;
        Some(known)
    }

    fn add_shards(&mut self, request: AddShards) -> Outcome {
        let fits = |(shard, number): (&AssignShard, usize)| {
            let is_known = |node: &u64| self.nodes.contains_key(&NodeId(*node));
            shard.shard as usize == number
                && number < SHARDS_MAX.into()
                && !shard.nodes.is_empty()
                && shard.nodes.iter().all(is_known)
        };
        if !self.has_generations() || !request.shards.iter().zip(self.shards.len()..).all(fits) {
            return Err(Refusal::Invalid);
        }
        let nodes = |shard: AssignShard| shard.nodes.into_iter().map(NodeId).collect();
        self.shards.extend(request.shards.into_iter().map(nodes));
        Ok(Accepted::Done)
    }

    fn reroute(&mut self, change: &RoutingChange) -> Outcome {
        if !self.has_generations() {
            return Err(Refusal::Invalid);
        }
        let changed = Arc::make_mut(&mut self.routing).change(change, self.shards.len());
        changed.map(|()| Accepted::Done).ok_or(Refusal::Invalid)
    }

    /// Nodes repeat this at each start, which must not undo a later change.
    fn spread_over_all(&mut self, name: String) -> Outcome {
        let tenant = TenantId::new(&name).map_err(|_invalid| Refusal::Invalid)?;
        if self.has_generations() && !self.routing.was_spread_over_all(&tenant) {
            return self.reroute(&RoutingChange {
                tenant: name,
                ..RoutingChange::default()
            });
        }
        Arc::make_mut(&mut self.routing).spread_from_start(tenant);
        Ok(Accepted::Done)
    }

    fn set_state(&mut self, node: NodeId, state: NodeState) -> Option<NodeId> {
        let found = self
            .nodes
            .get_mut(&node)
            .filter(|found| found.state != NodeState::Removed)?;
        found.state = state;
        Some(node)
    }

    /// A node may have joined since the leader proposed this, so the members are checked again.
    fn raise_minimum(&mut self, minimum: MinimumVersion) -> Outcome {
        if minimum.revision <= self.minimum.revision || minimum.revision > self.revision() {
            return Err(Refusal::Invalid);
        }
        self.minimum = minimum;
        Ok(Accepted::Done)
    }

    /// A swap that is already in effect is accepted: a node that looked for a table in the
    /// warehouse may have found the file before its writer proposed it.
    fn swap_table(&mut self, swap: SwapTable) -> Outcome {
        if self.minimum.revision < TABLES_REVISION {
            return Err(Refusal::Invalid);
        }
        let current = self.tables.get(&swap.folder).map_or("", String::as_str);
        if current != swap.expected && current != swap.location {
            return Err(Refusal::TableMoved);
        }
        let tables = Arc::make_mut(&mut self.tables);
        if swap.location.is_empty() {
            tables.remove(&swap.folder);
        } else {
            tables.insert(swap.folder, swap.location);
        }
        Ok(Accepted::Done)
    }

    pub(super) fn apply(&mut self, command: Command) -> Outcome {
        let node = |node: Option<NodeId>| node.map(Accepted::Node).ok_or(Refusal::Invalid);
        match command {
            Command::Found(request) => node(self.found(request)),
            Command::Join(request) if request.revision < self.minimum.revision => {
                Err(Refusal::TooOld {
                    version: release_name(&request.version).to_owned(),
                    minimum: self.minimum.version.clone(),
                })
            }
            Command::Join(request) => node(self.join(request)),
            Command::Assign(request) => node(self.assign(&request)),
            Command::SetNodeState(request) => {
                node(self.set_state(NodeId(request.node), request.state()))
            }
            Command::KeyChange(change) => {
                let mut keys = self.keys.clone();
                keys.apply(change).ok_or(Refusal::Invalid)?;
                self.keys = keys;
                Ok(Accepted::Done)
            }
            Command::Spread(request) => self.spread_over_all(request.tenant),
            Command::AddShards(request) => self.add_shards(request),
            Command::Reroute(change) => self.reroute(&change),
            Command::RaiseMinimum(minimum) => self.raise_minimum(minimum),
            Command::ObjectChange(_) if self.minimum.revision < OBJECTS_REVISION => {
                Err(Refusal::Invalid)
            }
            Command::ObjectChange(change) => self.objects.apply(change),
            Command::SwapTable(swap) => self.swap_table(swap),
        }
    }

    /// The form that snapshots and backups store.
    #[must_use]
    pub fn to_proto(&self) -> ControlState {
        let node = |(id, node): (&NodeId, &Node)| ControlNode {
            node: id.0,
            join_id: node.join_id.clone(),
            address: node.address.clone(),
            zone: node.zone.clone(),
            state: node.state.into(),
            revision: node.revision,
            version: node.version.clone(),
        };
        let shard = |(shard, nodes): (u32, &Vec<NodeId>)| AssignShard {
            shard,
            nodes: nodes.iter().map(|node| node.0).collect(),
        };
        let table = |(folder, location): (&String, &String)| SwapTable {
            folder: folder.clone(),
            expected: String::new(),
            location: location.clone(),
        };
        let mut state = ControlState {
            tables: self.tables.iter().map(table).collect(),
            cluster_id: self.cluster_id.clone(),
            replicas: u32::try_from(self.replicas).unwrap_or(u32::MAX),
            nodes: self.nodes.iter().map(node).collect(),
            shards: (0..).zip(&self.shards).map(shard).collect(),
            keys: self.keys.to_proto(),
            restored_from: self.restored_from.clone(),
            minimum: Some(self.minimum.clone()),
            objects: Some(self.objects.to_proto()),
            spreads_by_default: self.spreads_by_default,
            ..ControlState::default()
        };
        self.routing.write_to(&mut state);
        state
    }

    pub(super) fn from_proto(kept: ControlState) -> Self {
        let node = |kept: ControlNode| {
            let state = kept.state();
            (
                NodeId(kept.node),
                Node {
                    join_id: kept.join_id,
                    address: kept.address,
                    zone: kept.zone,
                    revision: kept.revision,
                    version: kept.version,
                    state,
                },
            )
        };
        let routing = Arc::new(Routing::of(&kept));
        let tables = kept.tables.into_iter();
        Self {
            tables: Arc::new(tables.map(|table| (table.folder, table.location)).collect()),
            cluster_id: kept.cluster_id,
            replicas: kept.replicas as usize,
            nodes: kept.nodes.into_iter().map(node).collect(),
            shards: kept
                .shards
                .into_iter()
                .map(|shard| shard.nodes.into_iter().map(NodeId).collect())
                .collect(),
            keys: Keys::from_proto(kept.keys),
            restored_from: kept.restored_from,
            minimum: kept.minimum.unwrap_or_default(),
            objects: Objects::from_proto(kept.objects.unwrap_or_default()),
            routing,
            spreads_by_default: kept.spreads_by_default,
        }
    }
}
