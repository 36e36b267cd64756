//! The node and the cluster that a data folder belongs to.

use std::path::Path;

use anyhow::Context as _;
use serde::{Deserialize, Serialize};
use watershed_actors::recovery::StoredControl;
use watershed_lake::integrity::sealed_json;

use crate::durable::write_durably;
use crate::error::read_json;

pub(crate) const FILE: &str = "node.json";

/// The content of `node.json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Identity {
    /// The folder's random name.
    pub join_id: String,
    /// Its number in the cluster; 0 while it joins.
    pub node: u64,
    /// The cluster's random name; empty while it joins.
    pub cluster_id: String,
    /// Whether the folder may be started.
    #[serde(default)]
    pub state: FolderState,
    /// Nodes that `cluster recover` left out. They are refused before any log is open, because
    /// they still consider themselves voters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fenced: Vec<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FolderState {
    #[default]
    Member,
    Removed,
    Recovering,
}

impl Identity {
    /// Of a folder that belongs to no cluster yet.
    pub fn draw() -> Self {
        Self {
            join_id: uuid::Uuid::new_v4().simple().to_string(),
            node: 0,
            cluster_id: String::new(),
            state: FolderState::Member,
            fenced: Vec::new(),
        }
    }

    /// The explanation for a removed node.
    pub fn removal(&self, folder: &Path) -> String {
        format!(
            "node {} was removed from the cluster, and its data folder {} cannot be used again; \
             to rejoin as a new node, start with an empty folder (on Kubernetes, delete the volume claim and the pod)",
            self.node,
            folder.display()
        )
    }

    /// Whether a cluster has given it a number.
    pub fn has_joined(&self) -> bool {
        self.node > 0
    }

    pub fn read(folder: &Path) -> anyhow::Result<Option<Self>> {
        match read_json(&folder.join(FILE))? {
            None => Self::of_control_log(folder),
            identity => Ok(identity),
        }
    }

    /// After the loss of the file, a new identity would not be that of the folder's logs.
    fn of_control_log(folder: &Path) -> anyhow::Result<Option<Self>> {
        let stored = StoredControl::read(&folder.join("shards")).unwrap_or_default();
        match Vec::from_iter(&stored.view.nodes)[..] {
            [] => Ok(None),
            [(id, node)] => Ok(Some(Self {
                join_id: node.join_id.clone(),
                node: id.0,
                cluster_id: stored.view.cluster_id.clone(),
                ..Self::draw()
            })),
            _ => anyhow::bail!(
                "{} is missing: put it back, or start this member of a cluster with an empty data folder",
                folder.join(FILE).display()
            ),
        }
    }

    pub fn write(&self, folder: &Path) -> anyhow::Result<()> {
        write_durably(&folder.join(FILE), &sealed_json(self)?)
    }
}

/// Refuses the folder of a removed node, and one whose recovery was interrupted.
pub fn check_folder(folder: &Path) -> anyhow::Result<()> {
    let Some(identity) = Identity::read(folder)? else {
        return Ok(());
    };
    match identity.state {
        FolderState::Member => Ok(()),
        FolderState::Removed => anyhow::bail!(identity.removal(folder)),
        FolderState::Recovering => anyhow::bail!(
            "data_dir {}: `watershed cluster recover` was interrupted; run it again",
            folder.display()
        ),
    }
}

/// Records in the folder that its node was removed; returns the explanation.
pub fn mark_removed(folder: &Path) -> anyhow::Result<String> {
    let mut identity = Identity::read(folder)?.context("node.json is missing")?;
    identity.state = FolderState::Removed;
    identity.write(folder)?;
    Ok(identity.removal(folder))
}

/// A new cluster id, or the one in `cluster.id` of data format 1.
pub fn new_cluster_id(folder: &Path) -> String {
    let before = std::fs::read_to_string(folder.join("cluster.id"));
    before.map_or_else(
        |_none| uuid::Uuid::new_v4().to_string(),
        |text| text.trim().to_owned(),
    )
}
