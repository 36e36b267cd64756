//! The node and the cluster that a data folder belongs to.

use std::path::Path;

use anyhow::Context as _;
use serde::{Deserialize, Serialize};

use crate::serve::write_durably;

const FILE: &str = "node.json";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Identity {
    /// The folder's random name.
    pub(crate) join_id: String,
    /// Its number in the cluster; 0 while it joins.
    pub(crate) node: u64,
    /// The cluster's random name; empty while it joins.
    pub(crate) cluster_id: String,
    /// Whether the folder may be started.
    #[serde(default)]
    pub(crate) state: FolderState,
    /// Nodes that `cluster recover` left out. They are refused before any log is open, because
    /// they still consider themselves voters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) fenced: Vec<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FolderState {
    #[default]
    Member,
    Removed,
    Recovering,
}

impl Identity {
    /// Of a folder that belongs to no cluster yet.
    pub(crate) fn draw() -> Self {
        Self {
            join_id: uuid::Uuid::new_v4().simple().to_string(),
            node: 0,
            cluster_id: String::new(),
            state: FolderState::Member,
            fenced: Vec::new(),
        }
    }

    /// The explanation for a removed node.
    pub(crate) fn removal(&self, folder: &Path) -> String {
        format!(
            "node {} was removed from the cluster, and its data folder {} cannot be used again; \
             to rejoin as a new node, start with an empty folder",
            self.node,
            folder.display()
        )
    }

    pub(crate) fn has_joined(&self) -> bool {
        self.node > 0
    }

    pub(crate) fn read(folder: &Path) -> anyhow::Result<Option<Self>> {
        let path = folder.join(FILE);
        match std::fs::read(&path) {
            Ok(text) => Ok(Some(
                serde_json::from_slice(&text).with_context(|| path.display().to_string())?,
            )),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error).with_context(|| path.display().to_string()),
        }
    }

    pub(crate) fn write(&self, folder: &Path) -> anyhow::Result<()> {
        write_durably(&folder.join(FILE), &serde_json::to_string(self)?)
    }
}
