//! The copy of the control state in the lake: a checksum, then the `ControlState` of a backup.
//!
//! Readers of the table can read it, so it has no secret: keys are hashes of 256 random bits, and
//! members and the key of digests are left out. So are checkpoints and the states of alert rules, which
//! change constantly. The states also have values of events that a deletion would not reach.

use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use prost::Message as _;
use watershed_actors::ObjectLog;
use watershed_lake::Pinned;
use watershed_schema::proto::{ControlState, Object, RestoredBackup, RoutingChange};
use xxhash_rust::xxh3::xxh3_64;

use crate::manifest::SHARDS_MAX;

const LEFT_OUT: [&str; 3] = [
    ObjectLog::RULE_STATE,
    ObjectLog::CHECKPOINT,
    ObjectLog::DIGEST_KEY,
];

pub(crate) struct ControlCopy {
    pub(crate) state: ControlState,
    pub(crate) written: SystemTime,
}

impl ControlCopy {
    /// Fails if the file is damaged.
    pub(crate) async fn read(shared: &Pinned) -> anyhow::Result<Option<Self>> {
        let Some((content, written)) = shared.read_control().await? else {
            return Ok(None);
        };
        let Some(state) = decode(&content) else {
            anyhow::bail!(
                "{} is damaged: put a good version back, or delete it and then restore a backup with --keep-lake \
                 or start once with the setting adopt_lake=true",
                shared.control_path()
            );
        };
        Ok(Some(Self { state, written }))
    }

    /// Describes what comes back with this copy, and what does not.
    pub(crate) fn describe(&self) -> String {
        format!(
            "{} API keys and {} stored objects are as they were at {}; later changes and the states of alert rules are lost, \
             so check `watershed keys list` for keys that were revoked since",
            self.state.keys.len(),
            objects(&self.state).count(),
            humantime::format_rfc3339_seconds(self.written)
        )
    }

    /// The ancestor that entitles a cluster to replace this copy. It names no backup, because
    /// any of them may have events that the lake lacks.
    pub(crate) fn origin(&self) -> RestoredBackup {
        RestoredBackup {
            cluster_id: self.state.cluster_id.clone(),
            backup_id: String::new(),
        }
    }

    /// The state for a cluster that succeeds this copy's.
    pub(crate) fn into_successor(self) -> ControlState {
        let (origin, mut state) = (self.origin(), self.state);
        state.restored_from.insert(0, origin);
        // A rule without a state is evaluated from its last change on, and would repeat old alerts.
        let now_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis();
        let tenants = state.objects.iter_mut().flat_map(|all| &mut all.tenants);
        for object in tenants.flat_map(|tenant| &mut tenant.objects) {
            if object.kind == ObjectLog::RULES {
                object.updated_at_ms = now_ms.try_into().unwrap_or(i64::MAX);
            }
        }
        state
    }
}

/// The part of a cluster's state that is copied.
pub(crate) fn copied_part(mut state: ControlState) -> ControlState {
    drop_unused_shards(&mut state);
    state.nodes.clear();
    state.tables.clear();
    if let Some(all) = &mut state.objects {
        all.recent.clear();
        all.tenants.retain_mut(|tenant| {
            (tenant.objects).retain(|object| !LEFT_OUT.contains(&&*object.kind));
            !tenant.objects.is_empty()
        });
    }
    state
}

/// Shards that were being added have no events, and no log in a copy.
pub(crate) fn drop_unused_shards(state: &mut ControlState) {
    let last = state.routing.iter().map(|change| change.shards);
    let used = last.fold(state.first_shards, u32::max);
    if used > 0 {
        state.shards.truncate(used as usize);
    }
}

pub(crate) fn encode(state: &ControlState) -> Bytes {
    let message = state.encode_to_vec();
    [&xxh3_64(&message).to_le_bytes()[..], &message]
        .concat()
        .into()
}

pub(crate) fn decode(content: &[u8]) -> Option<ControlState> {
    let is_intact = |(sum, message): &(&[u8; 8], &[u8])| xxh3_64(message).to_le_bytes() == **sum;
    let (_, message) = content.split_first_chunk().filter(is_intact)?;
    let state = ControlState::decode(message).ok()?;
    (1..=SHARDS_MAX)
        .contains(&state.shards.len())
        .then_some(state)
}

fn objects(state: &ControlState) -> impl Iterator<Item = &Object> {
    let tenants = state.objects.iter().flat_map(|all| &all.tenants);
    tenants.flat_map(|tenant| &tenant.objects)
}

/// The facts of a copy whose change is worth a write. The last use of a key is not.
#[derive(PartialEq, Eq)]
pub(crate) struct Version {
    cluster_id: String,
    routing: (Vec<String>, Vec<RoutingChange>),
    /// Revoked and rotated keys, with the times of their revocation and expiry.
    withdrawn: Vec<(String, i64, i64)>,
    keys: Vec<String>,
    /// No version is used twice in a cluster.
    objects: Vec<u64>,
}

impl Version {
    pub(crate) fn of(state: &ControlState) -> Self {
        let keys = state.keys.iter().filter_map(|key| key.record.as_ref());
        let withdrawn = (keys.clone())
            .filter(|key| key.revoked_at_ms != 0 || !key.replaced_by.is_empty())
            .map(|key| (key.id.clone(), key.revoked_at_ms, key.expires_at_ms));
        Self {
            cluster_id: state.cluster_id.clone(),
            routing: (state.spread_tenants.clone(), state.routing.clone()),
            withdrawn: withdrawn.collect(),
            keys: keys.map(|key| key.id.clone()).collect(),
            objects: objects(state).map(|object| object.version).collect(),
        }
    }

    /// Whether restoring `older` would hide events or admit a client that this version refuses.
    pub(crate) fn is_urgent_after(&self, older: &Self) -> bool {
        self.routing != older.routing
            || self.withdrawn != older.withdrawn
            || self.keys.is_empty() != older.keys.is_empty()
    }

    pub(crate) fn has_contents_of(&self, other: &Self) -> bool {
        self.keys == other.keys
            && self.withdrawn == other.withdrawn
            && self.objects == other.objects
    }

    /// Whether it has only the routing.
    pub(crate) fn is_empty(&self) -> bool {
        self.keys.is_empty() && self.objects.is_empty()
    }
}
