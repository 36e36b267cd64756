//! The storage checks of `watershed doctor`. They share their rules with `serve` and change nothing.

mod logs;

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::os::unix::fs::PermissionsExt as _;
use std::sync::Arc;
use std::time::Duration;

use bytesize::ByteSize;
use tokio::time::timeout;
use watershed_actors::{ArchiveError, DiskSpace, TableLog};
use watershed_hot::Summary;
use watershed_lake::integrity::{
    Plan, REPAIR, S3_TABLES_WARNING, archived_below, is_in_s3_tables, peek, peek_file, probe_commit,
};
use watershed_lake::{Pinned, rest};
use watershed_schema::{Seq, ShardId};
use watershed_supervision::boxed;

use crate::cluster_catalog::ClusterPointers;
use crate::error::StorageError;
use crate::lake_survey::{Found, Layout, SHARED_TABLE, resolved};
use crate::settings::Catalog;
use crate::settings::Settings;
use crate::survey::{LOCK_FILE, START_BYTES_MIN, Survey, without_login};

const CATALOG_TIMEOUT: Duration = Duration::from_secs(10);
const FILES_TIMEOUT: Duration = Duration::from_secs(60);
/// The part of that time in which the contents of data files are read.
const SEARCH_TIME: Duration = Duration::from_secs(20);

/// The outcome of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// Nothing needs to be done.
    Ok,
    /// A node works, but something deserves attention.
    Warn,
    /// A node would not start, could not archive, or has lost data.
    Fail,
}

/// The result of one check.
#[derive(Clone, Debug)]
pub struct Finding {
    /// The outcome.
    pub severity: Severity,
    /// The checked part: `data_dir`, `lock`, `space`, `permissions`, `shards`, `catalog` or `lake`.
    pub subject: &'static str,
    /// The observation and, for a problem, its remedy.
    pub message: String,
}

/// Checks the configured data folder and lake, also while a node uses them.
#[boxed]
pub async fn check_storage(config: &Settings) -> Vec<Finding> {
    let mut doctor = Doctor {
        config,
        findings: Vec::new(),
        is_running: false,
        shards: BTreeMap::new(),
    };
    if let Err(error) = Box::pin(doctor.run()).await {
        doctor.report(Severity::Fail, "data_dir", format!("{error:#}"));
    }
    doctor.findings
}

struct Doctor<'a> {
    config: &'a Settings,
    findings: Vec<Finding>,
    is_running: bool,
    shards: BTreeMap<ShardId, Summary>,
}

impl Doctor<'_> {
    fn report(&mut self, severity: Severity, subject: &'static str, message: impl ToString) {
        self.findings.push(Finding {
            severity,
            subject,
            message: message.to_string(),
        });
    }

    async fn run(&mut self) -> anyhow::Result<()> {
        self.folder()?;
        crate::identity::check_folder(&self.config.data_dir)?;
        self.control_log();
        let layout = Layout::of(self.config)?;
        let survey = Survey::take(self.config, layout.as_ref())?;
        if survey.has_run {
            self.shard_logs();
        } else {
            self.report(
                Severity::Ok,
                "data_dir",
                format!(
                    "{} will be set up at the first start",
                    self.config.data_dir.display()
                ),
            );
        }
        match timeout(CATALOG_TIMEOUT, self.catalog(layout.as_ref(), &survey)).await {
            Ok(Ok(tables)) => self.files(&tables).await,
            Ok(Err(error)) => self.report(Severity::Fail, "catalog", error),
            Err(_) => self.report(
                Severity::Fail,
                "catalog",
                format!("no response from the catalog or its storage within {CATALOG_TIMEOUT:?}"),
            ),
        }
        Ok(())
    }

    fn folder(&mut self) -> anyhow::Result<()> {
        let folder = resolved(&self.config.data_dir);
        let existing = folder
            .ancestors()
            .find(|path| path.exists())
            .unwrap_or(&folder);
        anyhow::ensure!(existing.is_dir(), "{} is not a folder", existing.display());
        rustix::fs::access(existing, rustix::fs::Access::WRITE_OK)
            .map_err(crate::error::at(existing))?;
        self.is_running = File::open(folder.join(LOCK_FILE))
            .is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)));
        if self.is_running {
            self.report(
                Severity::Warn,
                "lock",
                format!(
                    "{}; fine if that is the node itself",
                    StorageError::Locked(folder.clone())
                ),
            );
        }
        let free = watershed_hot::available_bytes(existing);
        let reserve = folder
            .join(DiskSpace::RESERVE_FILE)
            .metadata()
            .map_or(0, |file| file.len());
        if free.saturating_add(reserve) < START_BYTES_MIN {
            self.report(
                Severity::Fail,
                "space",
                StorageError::DiskFull(folder.clone()),
            );
        } else if free / 2 < self.config.disk_reserve_bytes {
            self.report(
                Severity::Warn,
                "space",
                format!(
                    "only {} free; writes are refused before the disk is full",
                    ByteSize(free)
                ),
            );
        } else {
            self.report(Severity::Ok, "space", format!("{} free", ByteSize(free)));
        }
        let (logs, umask) = (folder.join("shards"), self.config.umask);
        if logs
            .metadata()
            .is_ok_and(|logs| logs.permissions().mode() & umask & 0o007 != 0)
        {
            self.report(
                Severity::Warn,
                "permissions",
                format!(
                    "all users can read {}; run chmod -R o-rwx on it",
                    logs.display()
                ),
            );
        }
        Ok(())
    }

    /// Returns the tables whose files can be checked.
    async fn catalog(
        &mut self,
        layout: Option<&Layout>,
        survey: &Survey,
    ) -> anyhow::Result<Vec<Pinned>> {
        let files = crate::peek::files(self.config);
        let (mut tables, mut is_moved) = (Vec::new(), false);
        let name = if let Some(layout) = layout {
            let found = layout.survey(&survey.expected)?;
            if let Some(warning) = layout.unused_warehouse(&found) {
                self.report(Severity::Warn, "lake", warning);
            }
            for (name, found) in found {
                let location = match found {
                    Found::Bucket(location) => location,
                    Found::Folder(table) => {
                        is_moved |= table.is_moved;
                        table.metadata.display().to_string()
                    }
                };
                let position = if name == SHARED_TABLE {
                    0
                } else {
                    tables.len()
                };
                tables.insert(position, peek_file(&location, &files).await?);
            }
            layout.catalog_file().display().to_string()
        } else if let Catalog::Rest(settings) = self.config.lake.catalog.clone() {
            let uri = without_login(&settings.uri);
            let shared = peek(rest::catalog(&settings, &files).await?, &files).await;
            tables.extend(shared.map_err(|error| anyhow::anyhow!("{uri}: {error}"))?);
            self.rest_rules(*settings, tables.first()).await?;
            uri
        } else if let Catalog::Cluster(warehouse) = &self.config.lake.catalog {
            let pointers = ClusterPointers::new(warehouse, &files, TableLog::default(), false);
            tables.extend(peek(Arc::new(pointers.catalog()?), &files).await?);
            format!("the cluster's catalog of {warehouse}")
        } else {
            self.report(
                Severity::Warn,
                "catalog",
                "lake.catalog is none: events stay in the hot tier until the disk is full",
            );
            return Ok(tables);
        };
        let Some(shared) = tables.first() else {
            anyhow::ensure!(
                !survey.expected.exists,
                "{name} has no table watershed.events, but this node has archived events"
            );
            self.report(
                Severity::Ok,
                "catalog",
                format!("{name}: the table will be created at the first start"),
            );
            return Ok(tables);
        };
        // First, because positions in another owner's lake say nothing about this folder.
        if !is_moved {
            let owner = shared.lake_owner().await?;
            survey.expected.check_owner(owner.as_ref())?;
        }
        self.positions(shared, survey)?;
        if is_moved {
            self.report(
                Severity::Warn,
                "catalog",
                format!("{name}: the lake was moved or copied; the next start rewrites its paths"),
            );
            return Ok(Vec::new());
        }
        self.report(Severity::Ok, "catalog", name);
        Ok(tables)
    }

    /// Reports the rules of a REST catalog that a node would meet.
    async fn rest_rules(
        &mut self,
        mut settings: rest::Settings,
        shared: Option<&Pinned>,
    ) -> anyhow::Result<()> {
        let table = shared.map(|shared| shared.table.metadata());
        if table.is_some_and(|table| is_in_s3_tables(table.location()))
            || matches!(&settings.login, rest::Login::Signature { service, .. } if service == "s3tables")
        {
            self.report(Severity::Warn, "lake", S3_TABLES_WARNING);
        }
        // A single write needs no spacing.
        settings.limits = rest::Limits::default();
        let catalog = rest::updates(&settings)?;
        let Err(error) = probe_commit(&*catalog, table, self.config.lake.encodings).await else {
            return Ok(());
        };
        let (severity, message) = match rest::Failure::of(&error) {
            Some(failure) if failure.is_forbidden() => (
                Severity::Fail,
                format!("nothing can be archived without the permission to commit: {failure}"),
            ),
            Some(failure) if failure.is_refusal() => (
                Severity::Warn,
                format!(
                    "a hint for other engines is refused, archiving works without it: {failure}"
                ),
            ),
            _ => (Severity::Warn, format!("cannot try a commit: {error}")),
        };
        self.report(severity, "catalog", message);
        Ok(())
    }

    fn positions(&self, shared: &Pinned, survey: &Survey) -> anyhow::Result<()> {
        // The file of a running node or of a follower may be behind the lake.
        let is_complete = !self.is_running && self.config.is_single;
        for shard in (0..self.config.shards)
            .map(ShardId)
            .filter(|_| !self.config.adopt_lake)
        {
            let (watermark, summary) = (
                archived_below(&shared.watermark, shard),
                self.shards.get(&shard),
            );
            let end = summary
                .map(|summary| summary.next_seq)
                .or((!survey.has_run).then_some(Seq::FIRST));
            if let Some(staged) = end.filter(|end| is_complete && *end < watermark) {
                anyhow::bail!(ArchiveError::LakeAhead {
                    shard,
                    watermark,
                    staged
                });
            }
            if let Some(summary) = summary.filter(|summary| watermark < summary.archived) {
                anyhow::bail!(ArchiveError::LakeBehind {
                    shard,
                    watermark,
                    archived: summary.archived
                });
            }
        }
        Ok(())
    }

    fn repair(&mut self, location: &str, plan: &Plan) {
        let mut lines = plan.describe();
        let Some(last) = lines.last_mut() else {
            let unread = match plan.unchecked_files {
                0 => "and intact".to_owned(),
                files => format!("but the contents of the {files} oldest were not read"),
            };
            let message = format!("{location}: all files are in place, {unread}");
            return self.report(Severity::Ok, "lake", message);
        };
        *last = format!("{last}; {REPAIR}");
        // A running node may just have expired earlier snapshots.
        let severity = match self.is_running && !plan.changes_snapshot() {
            true => Severity::Warn,
            false => Severity::Fail,
        };
        for line in lines {
            self.report(severity, "lake", line);
        }
    }

    async fn files(&mut self, tables: &[Pinned]) {
        for table in tables {
            let location = table.table.metadata().location();
            // The next check reports a manifest list that cannot be read.
            if let Ok(Ok(problems)) = timeout(CATALOG_TIMEOUT, table.problems()).await {
                for problem in problems {
                    self.report(Severity::Fail, "lake", problem);
                }
            }
            match timeout(FILES_TIMEOUT, table.plan_repair(SEARCH_TIME)).await {
                Ok(Ok(plan)) => self.repair(location, &plan),
                Ok(Err(error)) => {
                    self.report(Severity::Fail, "lake", format!("{location}: {error}"));
                }
                Err(_) => self.report(
                    Severity::Warn,
                    "lake",
                    format!("{location}: not all files could be checked within {FILES_TIMEOUT:?}"),
                ),
            }
        }
    }
}
