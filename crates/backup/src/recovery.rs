//! `watershed cluster recover`: checks the surviving folders, reports the loss, and rewrites one.

use std::fs::File;
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context as _, ensure};
use tokio::net::TcpStream;
use watershed_actors::recovery::{Plan, ShardPlan, Survivor, Watermarks};
use watershed_lake::Lake;
use watershed_schema::NodeId;
use watershed_supervision::boxed;

use watershed_access::Marker;
use watershed_storage::DataFolder;
use watershed_storage::Settings;
use watershed_storage::identity::{FolderState, Identity};

const PROBE_DEADLINE: Duration = Duration::from_secs(2);

/// A recovery that is planned. It holds the locks of all folders.
pub struct Recovery {
    plan: Plan,
    /// The first one continues.
    folders: Vec<(PathBuf, Identity)>,
    lake: Option<Lake>,
    _target: DataFolder,
    _locks: Vec<File>,
}

impl Recovery {
    /// Plans to continue in `config.data_dir` with the newest replicas of it and of `others`.
    ///
    /// # Errors
    /// When a folder is in use or unfit, the lake cannot be read, or another member still runs.
    #[boxed]
    pub async fn plan(config: &Settings, others: &[PathBuf]) -> anyhow::Result<Self> {
        let folders = identify([&config.data_dir].into_iter().chain(others))?;
        ensure!(
            !config.lake.catalog.is_in_the_data_folder(&config.lake.dir),
            "recovery needs the cluster's lake: give the node's settings, such as lake.warehouse or lake.dir"
        );
        let target = DataFolder::open(config)?;
        let locks = others
            .iter()
            .map(|folder| watershed_storage::lock(folder))
            .collect::<Result<_, _>>()?;
        let lake = Box::pin(watershed_storage::connect_lake(config, &target));
        let lake = lake.await.context("lake")?;
        let watermarks = Box::pin(watermarks(lake.as_ref())).await.context("lake")?;
        let survivors: Vec<_> = folders
            .iter()
            .map(|(folder, identity)| Survivor {
                node: NodeId(identity.node),
                folder: folder.join("shards"),
            })
            .collect();
        let plan = Plan::new(&survivors, &watermarks)?;
        for node in plan.removed() {
            let view = &plan.control.view;
            let probe = tokio::time::timeout(
                PROBE_DEADLINE,
                TcpStream::connect(&view.nodes[&node].address),
            );
            ensure!(
                !matches!(probe.await, Ok(Ok(_))),
                "{} is still running; stop all nodes before a recovery",
                view.node_name(node)
            );
        }
        Ok(Self {
            plan,
            folders,
            lake,
            _target: target,
            _locks: locks,
        })
    }

    /// The result of the recovery: for each shard, the events kept and those that may be missing.
    #[must_use]
    pub fn report(&self) -> String {
        let (view, (folder, identity)) = (&self.plan.control.view, &self.folders[0]);
        // An interrupted recovery has overwritten the voters from which completeness follows.
        let is_first_attempt = identity.state == FolderState::Member;
        let mut lines = vec![
            format!(
                "continues: {} in {}",
                view.node_name(NodeId(identity.node)),
                folder.display()
            ),
            format!("removes: {}", view.node_names(self.plan.removed())),
        ];
        if !(self.plan.is_control_complete && is_first_attempt) {
            lines.push("control log: the last changes of API keys and of the routing may be missing; check them".to_owned());
        }
        lines.extend(
            self.plan
                .shards
                .iter()
                .map(|shard| describe(shard, shard.is_complete() && is_first_attempt)),
        );
        lines.join("\n") + "\n"
    }

    /// Rewrites the first folder and marks the others as removed.
    ///
    /// # Errors
    /// When a file cannot be written; the node does not start until a recovery has completed.
    #[boxed]
    pub async fn execute(mut self) -> anyhow::Result<()> {
        let (folder, mut identity) = self.folders.remove(0);
        // The surviving control logs may end before the first key.
        let (marker, mut others) = (Marker::of(&folder), self.folders.iter());
        if !self.plan.control.view.keys.is_empty()
            || others.any(|(other, _)| Marker::of(other).exists())
        {
            marker.write()?;
        } else if let Some(lake) = &self.lake {
            marker.recover_from(lake).await?;
        }
        identity.state = FolderState::Recovering;
        identity
            .fenced
            .extend(self.plan.removed().iter().map(|node| node.0));
        identity.write(&folder)?;
        self.plan.execute().await?;
        identity.state = FolderState::Member;
        identity.write(&folder)?;
        self.folders
            .iter()
            .try_for_each(|(other, _)| watershed_storage::identity::mark_removed(other).map(drop))
    }
}

fn identify<'a>(
    paths: impl Iterator<Item = &'a PathBuf>,
) -> anyhow::Result<Vec<(PathBuf, Identity)>> {
    let mut folders = Vec::<(PathBuf, Identity)>::new();
    for path in paths {
        let shown = path.display();
        let identity = Identity::read(path)?
            .filter(Identity::has_joined)
            .with_context(|| format!("{shown} is not the data folder of a node"))?;
        ensure!(
            identity.state != FolderState::Removed,
            identity.removal(path)
        );
        for (other, known) in &folders {
            ensure!(
                known.cluster_id == identity.cluster_id,
                "{shown} and {} belong to different clusters",
                other.display()
            );
            ensure!(
                known.node != identity.node,
                "{shown} and {} both belong to node {}",
                other.display(),
                known.node
            );
        }
        folders.push((path.clone(), identity));
    }
    Ok(folders)
}

async fn watermarks(lake: Option<&Lake>) -> anyhow::Result<Watermarks> {
    let Some(lake) = lake else {
        return Ok(Watermarks::default());
    };
    Ok(Watermarks {
        shared: lake.watermark().await?,
        highest: lake.highest_watermark().await?,
        written_us: lake.pin().await?.written_us(),
    })
}

fn describe(shard: &ShardPlan, is_complete: bool) -> String {
    let next = shard.next_seq();
    let source = shard
        .source()
        .map_or_else(|| "the lake".to_owned(), |node| format!("node {node}"));
    let mut parts = vec![format!(
        "shard {}: keeps {} events, from {source}",
        shard.shard,
        next.0 - 1
    )];
    if is_complete {
        parts.push("complete".to_owned());
    } else {
        parts.push(format!("events from _seq {next} on may be missing"));
        if let Some(us) = shard
            .last_arrival_us()
            .and_then(|us| u64::try_from(us).ok())
        {
            parts.push(format!(
                "they were acknowledged after {}",
                humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_micros(us))
            ));
        }
    }
    let partial = shard.partly_archived();
    if !partial.is_empty() {
        parts.push(format!(
            "_seq {} to {} are kept only in tenants' own tables",
            partial.start,
            partial.end.0 - 1
        ));
    }
    parts.join("; ")
}
