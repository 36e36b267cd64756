//! Creates the data folder of a restored cluster's first node.
//!
//! The cluster gets a new id: nodes of the old one cannot join it, and old resume tokens, whose
//! positions may be used again for other events, are refused.

use std::fs;
use std::path::{Path, PathBuf};

use uuid::Uuid;
use watershed_access::{Marker, lost_keys};
use watershed_actors::Routing;
use watershed_actors::seed::{SeededLog, check_minimum, control_file};
use watershed_lake::Lake;
use watershed_lake::integrity::Owner;
use watershed_schema::NodeId;
use watershed_schema::proto::{ControlNode, ControlState};
use watershed_storage::identity::Identity;
use watershed_storage::{DataFolder, RESTORING_FILE, Settings, recorded, write_durably};

pub(crate) const NODE: NodeId = NodeId(1);
/// Earlier restores that a cluster remembers.
const ANCESTORS_MAX: usize = 64;

/// A data folder that is being filled. It is emptied again unless it is finished.
pub(crate) struct Founder<'a> {
    config: &'a Settings,
    pub(crate) folder: DataFolder,
    identity: Identity,
    is_finished: bool,
}

impl<'a> Founder<'a> {
    pub(crate) fn begin(config: &'a Settings) -> anyhow::Result<Self> {
        anyhow::ensure!(
            entries(&config.data_dir).next().is_none(),
            "data_dir {} is not empty: restore into a new folder",
            config.data_dir.display()
        );
        let founder = Self {
            config,
            folder: DataFolder::open(config)?,
            identity: Identity {
                node: NODE.0,
                cluster_id: Uuid::new_v4().to_string(),
                ..Identity::draw()
            },
            is_finished: false,
        };
        write_durably(&config.data_dir.join(RESTORING_FILE), "")?;
        fs::create_dir_all(config.data_dir.join("shards"))?;
        Ok(founder)
    }

    pub(crate) fn owner(&self) -> Owner {
        Owner {
            cluster_id: self.identity.cluster_id.clone(),
            data_dir: watershed_storage::absolute(&self.config.data_dir)
                .display()
                .to_string(),
            ..Owner::default()
        }
    }

    /// Writes the control log, and takes over a lake that is kept.
    pub(crate) async fn finish(
        &mut self,
        mut state: ControlState,
        kept_lake: Option<&Lake>,
    ) -> anyhow::Result<()> {
        let data_dir = &self.config.data_dir;
        if let Some(lake) = kept_lake.filter(|_| state.keys.is_empty()) {
            // The first key may be newer than the state.
            let marker = Marker::of(data_dir);
            marker.recover_from(lake).await?;
            state
                .keys
                .extend(marker.exists().then(lost_keys::placeholder));
        }
        seed_control(self.config, &self.identity, state)?;
        self.identity.write(data_dir)?;
        if let Some(lake) = kept_lake {
            lake.take_over(&self.owner()).await?;
        }
        fs::remove_file(data_dir.join(RESTORING_FILE))?;
        fs::File::open(data_dir)?.sync_all()?;
        self.is_finished = true;
        Ok(())
    }
}

impl Drop for Founder<'_> {
    fn drop(&mut self) {
        if self.is_finished {
            return;
        }
        // The marker goes last.
        let marker = self.config.data_dir.join(RESTORING_FILE);
        let others = entries(&self.config.data_dir).filter(|path| *path != marker);
        for path in others.chain([marker.clone()]) {
            drop(fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)));
        }
    }
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = folder.read_dir().into_iter().flatten().flatten();
    let paths = entries.map(|entry| entry.path());
    paths.filter(|path| !path.ends_with("lost+found"))
}

/// Keeps the control state except for the members: this node holds every shard until others join.
pub(crate) fn seed_control(
    config: &Settings,
    identity: &Identity,
    mut state: ControlState,
) -> anyhow::Result<()> {
    state.minimum.iter().try_for_each(check_minimum)?;
    state.cluster_id.clone_from(&identity.cluster_id);
    // The catalog finds the tables in the warehouse, as they are now.
    state.tables.clear();
    state.restored_from.truncate(ANCESTORS_MAX);
    if !state.keys.is_empty() {
        Marker::of(&config.data_dir).write()?;
    }
    state.nodes = vec![ControlNode {
        node: NODE.0,
        join_id: identity.join_id.clone(),
        address: config.advertise_addr.clone(),
        zone: config.zone.clone(),
        ..ControlNode::default()
    }];
    for shard in &mut state.shards {
        shard.nodes = vec![NODE.0];
    }
    let routing = Routing::of(&state);
    recorded::shards(&config.data_dir, routing.shard_counts().next().unwrap_or(1))?;
    recorded::growth(&config.data_dir, &routing)?;
    let logs = config.data_dir.join("shards");
    fs::create_dir_all(&logs)?;
    SeededLog::control(&control_file(&logs), NODE, &state)?;
    Ok(())
}
