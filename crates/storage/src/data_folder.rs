//! Opens the data folder, and supervises it and the lake's folder while the node runs.

use std::convert::Infallible;
use std::fs::{File, OpenOptions, TryLockError};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use watershed_actors::salvage::DamagedControl;
use watershed_actors::seed::{control_file, unreadable};
use watershed_actors::{DiskSpace, Node, Repaired, Storage, StorageSettings, TableLog};
use watershed_hot::{HotError, available_bytes, inode};
use watershed_lake::Lake;
use watershed_supervision::boxed;

use crate::error::{StorageError, at};
use crate::identity::{self, Identity};
use crate::lake_folder::LakeFolder;
use crate::lake_survey::{Expected, Layout};
use crate::last_run;
use crate::permissions::{self, apply_umask};
use crate::recorded;
use crate::settings::Settings;
use crate::survey::{LOCK_FILE, START_BYTES_MIN, Survey};

const WATCH_INTERVAL: Duration = Duration::from_millis(500);
/// The longest waits of the start for a check of the lake.
const LOCAL_CHECK_TIMEOUT: Duration = Duration::from_secs(30);
pub(crate) const REMOTE_CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// A data folder that this process has locked.
pub struct DataFolder {
    path: PathBuf,
    _lock: File,
    survey: Survey,
    /// Disk space and ownership, as the actors see them.
    pub storage: Storage,
    /// The pointers of the cluster's catalog; the node opens them.
    pub tables: TableLog,
    /// The folder of the catalog file, if the lake has one.
    pub(crate) lake: Option<Arc<LakeFolder>>,
}

impl DataFolder {
    /// Creates, locks and checks the data folder.
    pub fn open(config: &Settings) -> anyhow::Result<Self> {
        Self::open_with(config, |_| Ok(None))
    }

    /// The same for a node that starts, which first replaces a damaged control log.
    pub fn open_to_serve(config: &Settings) -> anyhow::Result<Self> {
        Self::open_with(config, repair_control)
    }

    fn open_with(
        config: &Settings,
        repair: fn(&Settings) -> anyhow::Result<Option<Repaired>>,
    ) -> anyhow::Result<Self> {
        apply_umask(config.umask);
        let path = config.data_dir.clone();
        let (lock, logs) = (lock(&path)?, path.join("shards"));
        watershed_hot::finish_replacements(&logs).map_err(at(&logs))?;
        let repaired_control = repair(config)?;
        let layout = Layout::of(config)?;
        let survey = Survey::take(config, layout.as_ref())?;
        let space = DiskSpace::open(&path, config.disk_reserve_bytes);
        anyhow::ensure!(
            available_bytes(&path) >= START_BYTES_MIN,
            StorageError::DiskFull(path)
        );
        if survey.is_new_location {
            permissions::restrict(&path, config.umask);
        }
        survey.record.write(&path)?;
        if !path.join(identity::FILE).exists()
            && let Some(identity) = Identity::read(&path)?
        {
            tracing::warn!(
                "{} was lost, and is taken from the control log",
                identity::FILE
            );
            identity.write(&path)?;
        }
        let count = path.join(recorded::SHARDS_FILE);
        if count.exists() && !recorded::has_logs(&path) {
            std::fs::remove_file(&count).map_err(at(&count))?;
        }
        let is_local = layout.as_ref().is_some_and(Layout::is_local);
        let storage = Storage::new(StorageSettings {
            space,
            claimant: survey.claimant.clone(),
            has_run: survey.has_run,
            may_be_outdated: survey.record.may_be_outdated,
            adopt_lake: config.adopt_lake,
            is_member: !config.is_single,
            hot_limits: config.hot_limits,
            last_run: last_run::load(&path),
            repaired_control,
            check_timeout: if is_local {
                LOCAL_CHECK_TIMEOUT
            } else {
                REMOTE_CHECK_TIMEOUT
            },
        });
        let lake = layout.map(|layout| LakeFolder::new(layout, survey.expected.clone()));
        Ok(Self {
            path,
            _lock: lock,
            survey,
            storage,
            tables: TableLog::default(),
            lake,
        })
    }

    /// The lake that this folder belongs to.
    pub(crate) fn expected(&self) -> &Expected {
        &self.survey.expected
    }

    /// Whether the folder had not used its lake before this start.
    #[must_use]
    pub fn is_lake_new(&self) -> bool {
        !self.survey.expected.exists
    }

    /// Supervises both folders; returns when the data folder is gone and the node must stop.
    #[boxed]
    pub async fn watch(&self, node: &Node, lake: Option<&Lake>) -> anyhow::Error {
        let lake_folder = async {
            let Some(lake) = lake else {
                return std::future::pending().await;
            };
            Box::pin(self.watch_lake(node, lake)).await
        };
        let cause = tokio::select! {
            cause = self.watch_files(node) => cause,
            never = lake_folder => match never {},
            never = last_run::keep(&self.path, node.clock()) => match never {},
        };
        let error = StorageError::Gone {
            folder: self.path.clone(),
            cause,
        };
        tracing::error!("{error}");
        error.into()
    }

    async fn watch_files(&self, node: &Node) -> HotError {
        let lock = self.path.join(LOCK_FILE);
        let locked = inode(&lock);
        let mut recorded_shards = 0;
        loop {
            let routing = node.routing();
            if routing.shards() != recorded_shards {
                let (path, shards) = (self.path.clone(), routing.shards());
                let written =
                    tokio::task::spawn_blocking(move || recorded::growth(&path, &routing));
                if let Ok(Ok(())) = written.await {
                    recorded_shards = shards;
                }
            }
            let (node, lock) = (node.clone(), lock.clone());
            let checked = tokio::task::spawn_blocking(move || {
                if locked.is_none() || inode(&lock) != locked {
                    return Err(HotError::Gone(lock));
                }
                node.storage().space().refresh();
                node.check_files()
            });
            if let Ok(Err(gone)) = checked.await {
                return gone;
            }
            tokio::time::sleep(WATCH_INTERVAL).await;
        }
    }

    async fn watch_lake(&self, node: &Node, lake: &Lake) -> Infallible {
        let (mut record, mut claimant) = (self.survey.record.clone(), self.survey.claimant.clone());
        claimant
            .owner
            .cluster_id
            .clone_from(&node.cluster().cluster_id);
        let mut expected = Expected {
            exists: true,
            adopt: false,
            table_uuid: record.table_uuid.clone(),
            claimant: Some(claimant),
        };
        loop {
            if (expected.table_uuid.is_none() || record.may_be_outdated)
                && self.storage.is_lake_verified()
                && let Ok(pinned) = lake.pin().await
            {
                expected.table_uuid = Some(pinned.table.metadata().uuid().to_string());
                record.may_be_outdated = false;
                record.table_uuid.clone_from(&expected.table_uuid);
                if let Err(error) = record.write(&self.path) {
                    tracing::warn!(%error, "cannot record the lake's identity in the data folder");
                }
            }
            if let Some(folder) = &self.lake {
                folder.supervise(&expected).await;
            }
            tokio::time::sleep(WATCH_INTERVAL).await;
        }
    }
}

fn repair_control(config: &Settings) -> anyhow::Result<Option<Repaired>> {
    let logs = config.data_dir.join("shards");
    let failed =
        |error| anyhow::anyhow!(unreadable(&control_file(&logs), &error, !config.is_single));
    let Some(damaged) = DamagedControl::find(&logs, config.circumstances()).map_err(failed)? else {
        return Ok(None);
    };
    anyhow::ensure!(!damaged.is_refused(), damaged.advice());
    damaged.repair().map_err(failed)
}

/// Creates a folder and locks it for this process.
pub fn lock(folder: &Path) -> Result<File, StorageError> {
    let unusable = |cause| StorageError::Unusable {
        folder: folder.to_owned(),
        cause,
    };
    std::fs::create_dir_all(folder).map_err(unusable)?;
    let path = folder.join(LOCK_FILE);
    let file = OpenOptions::new()
        .create(true)
        .truncate(false)
        .write(true)
        .open(&path)
        .map_err(unusable)?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(StorageError::Locked(folder.to_owned())),
        Err(TryLockError::Error(error)) => Err(at(&path)(error)),
    }
}
