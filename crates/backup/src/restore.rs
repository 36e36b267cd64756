//! Restores a backup as the data folder of a new cluster's first node, and fills its lake.

mod files;
mod from_lake;
mod policies;

use std::time::{Duration, Instant};

use anyhow::Context as _;
use prost::Message as _;
use watershed_actors::seed::{SeededLog, ShardStart, shard_file};
use watershed_hot::{is_lost, lost_batch};
use watershed_lake::integrity::archived_below;
use watershed_lake::{Lake, Watermark};
use watershed_schema::proto::{ControlState, DeadLetter, LogAppend, RecentIds, RestoredBackup};
use watershed_schema::{Seq, ShardId, TenantId};
use watershed_storage::Settings;
use watershed_supervision::boxed;

use crate::control_copy::{ControlCopy, Version, copied_part};
use crate::founder::{Founder, NODE};
use crate::manifest::{Manifest, RECENT_IDS, Summary, time_of};
use crate::repository::Repository;

pub use files::{RestoredFiles, restore_files};
pub use from_lake::{RestoredFromLake, restore_from_lake};

const NOT_EMPTY: &str = "the configured lake is not empty: restore into an empty one (lake.dir, lake.warehouse), \
     or use --keep-lake if it is the backup's own lake and the old cluster is gone";
/// A table is loaded again after this time, because vended credentials expire.
const PIN_LIFETIME: Duration = Duration::from_secs(60);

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
#[boxed(?Send)]
pub async fn restore(
    mut config: Settings,
    source: &str,
    options: &RestoreOptions,
) -> anyhow::Result<Restored> {
    let repository = Repository::open(&config, source).await?;
    let (mut restored, manifest) = choose(&repository, source, options.backup.as_deref()).await?;
    config.shards = u16::try_from(manifest.shards.len())?;
    config.adopt_lake = options.keep_lake;
    let job = Job {
        config: &config,
        repository: &repository,
        manifest: &manifest,
        backup_id: &restored.backup.id,
    };
    let warnings = Box::pin(job.run(options.keep_lake)).await?;
    restored.warnings.extend(warnings);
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

struct Job<'a> {
    config: &'a Settings,
    repository: &'a Repository,
    manifest: &'a Manifest,
    backup_id: &'a str,
}

impl Job<'_> {
    /// Returns warnings.
    async fn run(&self, keep_lake: bool) -> anyhow::Result<Vec<String>> {
        let mut founder = Founder::begin(self.config)?;
        let lake = match watershed_storage::connect_lake(self.config, &founder.folder).await {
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
        let (mut watermark, mut highest, mut dead_letters) =
            (Watermark::new(), Watermark::new(), Vec::new());
        let mut arrived_us = time_of(self.backup_id).map_or(0, policies::millis) * 1_000;
        if let Some(lake) = &lake {
            lake.prepare().await?;
            let shared = lake.pin().await?;
            if keep_lake {
                arrived_us = arrived_us.max(shared.written_us());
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
                shared.claim(&founder.owner()).await?;
                self.tables(lake).await?;
            }
            // A lake that is kept may have lost them since.
            for (path, name) in &self.manifest.side_files {
                let content = self.repository.read(name).await?;
                lake.pin().await?.write_side_file(path, content).await?;
            }
            (watermark, highest) = (lake.watermark().await?, lake.highest_watermark().await?);
            dead_letters = self.dead_letters(lake, keep_lake).await?;
        }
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
                arrived_us,
                own,
            )
            .await
            .with_context(|| format!("shard {shard}"))?;
        }
        let kept_lake = lake.as_ref().filter(|_| keep_lake);
        let (state, warnings) = self.control(kept_lake).await?;
        founder.finish(state, kept_lake).await?;
        Ok(warnings)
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
        let has_backed_up_events = |name: &str| {
            let mut parts = name.split('-');
            let shard = self
                .manifest
                .shards
                .get(parts.next()?.parse::<usize>().ok()?)?;
            Some(parts.next()?.parse::<u64>().ok()? < shard.to_seq_exclusive)
        };
        for name in shared.dead_letter_files().await? {
            anyhow::ensure!(
                has_backed_up_events(&name) != Some(true)
                    || known.iter().any(|one| one.file == name),
                "--keep-lake: the dead letter {} is not in the backup but has events of it: restore into an empty lake, or delete that file to give them up",
                shared.dead_letter_path(&DeadLetter {
                    file: name,
                    ..DeadLetter::default()
                })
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
        arrived_us: i64,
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
            ShardStart {
                archived,
                expired,
                next_seq: start,
                arrived_us,
            },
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
                if let Some(header) = batch.header.as_ref().filter(|header| is_lost(header)) {
                    next = first.advanced_by(header.rows);
                    let rows = u32::try_from(next.0.saturating_sub(first.max(start).0))?;
                    batches.extend((rows > 0).then(|| lost_batch(rows)));
                    continue;
                }
                next = first.advanced_by(watershed_schema::EventBatch::open(&batch)?.header().rows);
                anyhow::ensure!(
                    first >= start || next <= start,
                    "the lake ends inside a batch: restore into an empty lake"
                );
                batches.extend((first >= start).then_some(batch));
            }
            log.append(&batches)?;
        }
        anyhow::ensure!(
            next.0 == shard.to_seq_exclusive,
            "the backup's events end at {next}, not at {}",
            shard.to_seq_exclusive
        );
        Ok(())
    }

    /// The backup's control state with the routing of a lake that is kept, and warnings.
    async fn control(
        &self,
        kept_lake: Option<&Lake>,
    ) -> anyhow::Result<(ControlState, Vec<String>)> {
        let mut state = ControlState::decode(self.repository.read(&self.manifest.control).await?)?;
        let mut warnings = Vec::new();
        // Without a copy, nothing shows that the lake's events were subject to any policy.
        let mut lost = kept_lake.map(|_| ControlState::default());
        if let Some(lake) = kept_lake
            && let Some(copy) = ControlCopy::read(&lake.pin().await?).await?
        {
            let (ours, theirs) = (state.shards.len(), copy.state.shards.len());
            anyhow::ensure!(
                ours == theirs,
                "--keep-lake: the backup has {ours} shards, but the lake was since written with {theirs}: use --from-lake, or restore into an empty lake"
            );
            if !Version::of(&copied_part(state.clone())).has_contents_of(&Version::of(&copy.state))
            {
                warnings.push(format!(
                    "the lake has other keys or stored objects, from {}, which the first start replaces by the backup's; \
                     to keep them, empty the data folder and run `watershed restore --from-lake`",
                    humantime::format_rfc3339_seconds(copy.written)
                ));
            }
            lost = Some(copy.state.clone());
            state.restored_from.insert(0, copy.origin());
            state.spread_tenants.extend(copy.state.spread_tenants);
            if copy.state.routing.len() > state.routing.len() {
                (state.routing, state.minimum) = (copy.state.routing, copy.state.minimum);
            }
        }
        let origin = RestoredBackup {
            cluster_id: state.cluster_id.clone(),
            backup_id: self.backup_id.to_owned(),
        };
        state.restored_from.insert(0, origin);
        warnings.extend(policies::hold(&mut state, lost.as_ref(), self.backup_id)?);
        Ok((state, warnings))
    }
}
