//! Restores a backup as the data folder of a new cluster's first node, and fills its lake.
//!
//! The cluster gets a new id: nodes of the old one cannot join it, and old resume tokens, whose
//! positions may be used again for other events, are refused.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use prost::Message as _;
use uuid::Uuid;
use watershed_actors::seed::{SeededLog, check_minimum, control_file, shard_file};
use watershed_lake::integrity::{Owner, archived_below};
use watershed_lake::{Lake, Watermark};
use watershed_schema::proto::{
    ControlNode, ControlState, DeadLetter, LogAppend, RecentIds, RestoredBackup,
};
use watershed_schema::{NodeId, Seq, ShardId, TenantId};

use crate::manifest::{Manifest, RECENT_IDS, Summary};
use crate::repository::Repository;
use watershed_access::{Marker, lost_keys};
use watershed_storage::Settings;
use watershed_storage::write_durably;
use watershed_storage::{DataFolder, RESTORING_FILE};

const NODE: NodeId = NodeId(1);
const NOT_EMPTY: &str = "the configured lake is not empty: restore into an empty one (lake.dir, lake.warehouse), \
     or use --keep-lake if it is the backup's own lake and the old cluster is gone";
/// A table is loaded again after this time, because vended credentials expire.
const PIN_LIFETIME: Duration = Duration::from_secs(60);
/// Earlier restores that a cluster remembers.
const ANCESTORS_MAX: usize = 64;

/// Options of [`restore`].
#[derive(Clone, Debug, Default)]
pub struct RestoreOptions {
    /// The id of the backup; none for the newest.
    pub backup: Option<String>,
    /// Whether the configured lake is the backup's own, which survived and is kept as it is.
    pub keep_lake: bool,
}

/// The result of [`restore`].
#[derive(Clone, Debug, serde::Serialize)]
pub struct Restored {
    /// The backup.
    #[serde(flatten)]
    pub backup: Summary,
    /// Messages for the operator.
    pub warnings: Vec<String>,
}

/// Restores a backup from a folder or an `s3://` address into the data folder and lake of `config`.
///
/// # Errors
/// When the backup is damaged, or the data folder or the lake is not empty. The data folder is then
/// left as it was.
pub async fn restore(
    mut config: Settings,
    source: &str,
    options: &RestoreOptions,
) -> anyhow::Result<Restored> {
    let repository = Repository::open(&config, source).await?;
    let (restored, manifest) = choose(&repository, source, options.backup.as_deref()).await?;
    anyhow::ensure!(
        entries(&config.data_dir).next().is_none(),
        "data_dir {} is not empty: restore into a new folder",
        config.data_dir.display()
    );
    config.shards = u16::try_from(manifest.shards.len())?;
    config.adopt_lake = options.keep_lake;
    let folder = DataFolder::open(&config)?;
    let job = Job {
        config: &config,
        repository: &repository,
        manifest: &manifest,
        backup_id: &restored.backup.id,
        cluster_id: Uuid::new_v4().to_string(),
    };
    if let Err(error) = Box::pin(job.run(&folder, options.keep_lake)).await {
        // The marker goes last.
        let marker = config.data_dir.join(RESTORING_FILE);
        for path in entries(&config.data_dir)
            .filter(|path| *path != marker)
            .chain([marker.clone()])
        {
            drop(fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)));
        }
        return Err(error);
    }
    Ok(restored)
}

/// Never falls back to an older backup by itself, which would lose events unnoticed.
async fn choose(
    repository: &Repository,
    source: &str,
    wanted: Option<&str>,
) -> anyhow::Result<(Restored, Manifest)> {
    let mut ids = repository.backups().await?;
    let id = match wanted {
        Some(id) => ids
            .into_iter()
            .find(|known| known == id)
            .with_context(|| format!("{source} has no backup {id}; --list shows the ids"))?,
        None => ids
            .pop()
            .with_context(|| format!("{source} has no backup"))?,
    };
    let manifest = repository.manifest(&id).await;
    let manifest =
        match manifest.and_then(|manifest| repository.check(&manifest).map(|()| manifest)) {
            Ok(manifest) => manifest,
            Err(error) => {
                let mut all = repository.summaries().await?.into_iter();
                let advice = match all.rfind(|other| other.files_missing == 0) {
                    Some(other) => {
                        format!("restore the newest complete one with --backup {}", other.id)
                    }
                    None => "there is no complete backup".to_owned(),
                };
                anyhow::bail!("backup {id} cannot be restored: {error:#}; {advice}");
            }
        };
    let mut restored = Restored {
        backup: repository.summary(&id, &manifest),
        warnings: Vec::new(),
    };
    if wanted.is_none() {
        let mut all = repository.summaries().await?.into_iter();
        let other =
            all.rfind(|other| other.damage.is_none() && other.cluster_id != manifest.cluster_id);
        restored.warnings.extend(other.map(|other| {
            format!(
                "this is the newest backup, but {source} also has backups of another cluster, such as {} with {} events; --list shows all",
                other.id, other.events
            )
        }));
    }
    Ok((restored, manifest))
}

fn entries(folder: &Path) -> impl Iterator<Item = std::path::PathBuf> {
    let paths = folder
        .read_dir()
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path());
    paths.filter(|path| !path.ends_with("lost+found"))
}

struct Job<'a> {
    config: &'a Settings,
    repository: &'a Repository,
    manifest: &'a Manifest,
    backup_id: &'a str,
    cluster_id: String,
}

impl Job<'_> {
    async fn run(&self, folder: &DataFolder, keep_lake: bool) -> anyhow::Result<()> {
        let (data_dir, marker) = (
            &self.config.data_dir,
            self.config.data_dir.join(RESTORING_FILE),
        );
        write_durably(&marker, "")?;
        let lake = match watershed_storage::connect_lake(self.config, folder).await {
            Err(error)
                if matches!(
                    error.downcast_ref(),
                    Some(watershed_storage::StorageError::Owner(_))
                ) =>
            {
                anyhow::bail!(NOT_EMPTY)
            }
            lake => lake?,
        };
        let owner = Owner {
            cluster_id: self.cluster_id.clone(),
            folder_id: String::new(),
            data_dir: watershed_storage::absolute(data_dir).display().to_string(),
            ..Owner::default()
        };
        let (mut watermark, mut highest, mut dead_letters) =
            (Watermark::new(), Watermark::new(), Vec::new());
        if let Some(lake) = &lake {
            lake.prepare().await?;
            let shared = lake.pin().await?;
            if keep_lake {
                let uuid = shared.table.metadata().uuid().to_string();
                anyhow::ensure!(
                    self.manifest.table_uuid == Some(uuid),
                    "--keep-lake: the configured lake is not the one that was backed up"
                );
            } else {
                anyhow::ensure!(
                    shared.snapshot_id.is_none() && shared.lake_owner().await?.is_none(),
                    NOT_EMPTY
                );
                shared.claim(&owner).await?;
                self.tables(lake).await?;
            }
            (watermark, highest) = (lake.watermark().await?, lake.highest_watermark().await?);
            dead_letters = self.dead_letters(lake, keep_lake).await?;
        }
        fs::create_dir_all(data_dir.join("shards"))?;
        for shard in (0..self.config.shards).map(ShardId) {
            let own = dead_letters
                .iter()
                .filter(|one| one.shard == u32::from(shard.0))
                .cloned()
                .collect();
            self.shard(
                shard,
                archived_below(&watermark, shard),
                archived_below(&highest, shard),
                own,
            )
            .await
            .with_context(|| format!("shard {shard}"))?;
        }
        self.control(lake.as_ref().filter(|_| keep_lake)).await?;
        if let Some(lake) = lake.filter(|_| keep_lake) {
            lake.take_over(&owner).await?;
        }
        fs::remove_file(marker)?;
        Ok(fs::File::open(data_dir)?.sync_all()?)
    }

    async fn tables(&self, lake: &Lake) -> anyhow::Result<()> {
        let shards = (0..).map(ShardId).zip(&self.manifest.shards);
        let watermark = shards
            .map(|(id, shard)| (id, Seq(shard.from_seq)))
            .collect();
        for table in &self.manifest.tables {
            let mut import = lake
                .import(
                    table.tenant.as_deref().map(TenantId::new).transpose()?,
                    table.columns.as_ref(),
                    &watermark,
                )
                .await?;
            let (mut pinned, mut pinned_at) = (import.table().pin().await?, Instant::now());
            for manifest in &table.manifests {
                let paths = import
                    .add(&self.repository.read(&manifest.file).await?)
                    .await?;
                anyhow::ensure!(
                    paths.len() == manifest.data_files.len(),
                    "{} does not match the backup's manifest",
                    manifest.file
                );
                for (name, path) in manifest.data_files.iter().zip(paths) {
                    if pinned_at.elapsed() > PIN_LIFETIME {
                        (pinned, pinned_at) = (import.table().pin().await?, Instant::now());
                    }
                    self.repository.copy(name, &pinned, &path).await?;
                }
            }
            import.finish().await?;
        }
        Ok(())
    }

    async fn dead_letters(&self, lake: &Lake, keep_lake: bool) -> anyhow::Result<Vec<DeadLetter>> {
        let (shared, mut restored) = (lake.pin().await?, Vec::new());
        for stored in &self.manifest.dead_letters {
            let dead_letter = DeadLetter::decode(self.repository.read(&stored.record).await?)?;
            let path = shared.dead_letter_path(&dead_letter);
            if !keep_lake {
                self.repository.copy(&stored.rows, &shared, &path).await?;
            }
            // In a lake that is kept, it may have been replayed or purged since.
            if shared.table.file_io().exists(&path).await? {
                restored.push(dead_letter);
            }
        }
        if keep_lake {
            self.refuse_newer_dead_letters(&shared, &restored).await?;
        }
        Ok(restored)
    }

    /// Their events are below the lake's watermark, and no restored log would name them.
    async fn refuse_newer_dead_letters(
        &self,
        shared: &watershed_lake::Pinned,
        known: &[DeadLetter],
    ) -> anyhow::Result<()> {
        let path = shared.dead_letter_path(&DeadLetter::default());
        let folder = shared.place(path.rsplit_once('/').map_or(&*path, |(folder, _)| folder))?;
        let has_backed_up_events = |name: &str| {
            let mut parts = name.split('-');
            let shard = self
                .manifest
                .shards
                .get(parts.next()?.parse::<usize>().ok()?)?;
            Some(parts.next()?.parse::<u64>().ok()? < shard.to_seq_exclusive)
        };
        for object in folder
            .store
            .list_with_delimiter(Some(&folder.key))
            .await?
            .objects
        {
            let name = object.location.filename().unwrap_or_default();
            anyhow::ensure!(
                has_backed_up_events(name) != Some(true)
                    || known.iter().any(|one| name.starts_with(&one.file)),
                "--keep-lake: the dead letter {} is not in the backup but has events of it: restore into an empty lake, or delete that file to give them up",
                object.location
            );
        }
        Ok(())
    }

    /// Writes the log of a shard: the backup's events that the lake does not have.
    async fn shard(
        &self,
        id: ShardId,
        archived: Seq,
        start: Seq,
        dead_letters: Vec<DeadLetter>,
    ) -> anyhow::Result<()> {
        let shard = &self.manifest.shards[usize::from(id.0)];
        let expired = shard.expired_seq.map_or(Seq::FIRST, Seq);
        anyhow::ensure!(
            shard.from_seq <= archived.max(expired).0,
            "the backup has archived events that the configured lake lacks: restore into an empty lake"
        );
        anyhow::ensure!(
            archived == start || shard.to_seq_exclusive <= archived.0,
            "the lake has an unfinished commit of events in the backup: restore into an empty lake"
        );
        let start = start.max(expired);
        let ids = self.repository.read(&shard.ids).await?;
        let is_recent = shard.ids.ends_with(RECENT_IDS);
        let mut log = SeededLog::shard(
            &shard_file(&self.config.data_dir.join("shards"), id),
            NODE,
            archived,
            expired,
            start,
            dead_letters,
            is_recent.then(|| RecentIds::decode(&*ids)).transpose()?,
        )?;
        if !is_recent {
            log.remember_ids(ids)?;
        }
        let mut next = Seq(shard.from_seq);
        for segment in &shard.segments {
            let mut batches = Vec::new();
            for batch in LogAppend::decode(self.repository.read(segment).await?)?.batches {
                let first = next;
                next = first.advanced_by(watershed_schema::EventBatch::open(&batch)?.header().rows);
                anyhow::ensure!(
                    first >= start || next <= start,
                    "the lake ends inside a batch: restore into an empty lake"
                );
                batches.extend((first >= start).then_some(batch));
            }
            if !batches.is_empty() {
                log.append(batches)?;
            }
        }
        anyhow::ensure!(
            next.0 == shard.to_seq_exclusive,
            "the backup's events end at {next}, not at {}",
            shard.to_seq_exclusive
        );
        Ok(())
    }

    /// Keeps the control state except for the members: this node holds every shard until others join.
    async fn control(&self, kept_lake: Option<&Lake>) -> anyhow::Result<()> {
        let (config, join_id) = (self.config, Uuid::new_v4().simple().to_string());
        let mut state = ControlState::decode(self.repository.read(&self.manifest.control).await?)?;
        state.minimum.iter().try_for_each(check_minimum)?;
        let origin = RestoredBackup {
            cluster_id: std::mem::replace(&mut state.cluster_id, self.cluster_id.clone()),
            backup_id: self.backup_id.to_owned(),
        };
        // The catalog finds the tables in the warehouse, as they are now.
        state.tables.clear();
        state.restored_from.insert(0, origin);
        state.restored_from.truncate(ANCESTORS_MAX);
        let marker = Marker::of(&config.data_dir);
        if !state.keys.is_empty() {
            marker.write()?;
        } else if let Some(lake) = kept_lake {
            // The first key may be newer than the backup.
            marker.recover_from(lake).await?;
            state
                .keys
                .extend(marker.exists().then(lost_keys::placeholder));
        }
        state.nodes = vec![ControlNode {
            node: NODE.0,
            join_id: join_id.clone(),
            address: config.advertise_addr.clone(),
            zone: config.zone.clone(),
            ..ControlNode::default()
        }];
        for shard in &mut state.shards {
            shard.nodes = vec![NODE.0];
        }
        SeededLog::control(&control_file(&config.data_dir.join("shards")), NODE, &state)?;
        write_durably(
            &config.data_dir.join("shards.count"),
            &config.shards.to_string(),
        )?;
        let identity = serde_json::json!({ "join_id": join_id, "node": NODE.0, "cluster_id": self.cluster_id });
        write_durably(&config.data_dir.join("node.json"), &identity.to_string())
    }
}
