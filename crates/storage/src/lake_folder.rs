//! Attaches a lake with a catalog file, and detaches it while its folder is missing or replaced.
//!
//! Attaching checks the lake's identity, opens the catalog and rewrites the paths of moved tables.
//! After that, every use of the catalog and every write first checks that the catalog file and the
//! shared table's folder are still the same inodes.

use std::fs::{self, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use watershed_catalog::SqliteCatalog;
use watershed_hot::inode;
use watershed_lake::integrity::{OWNER_FILE, relocate, sealed_json};
use watershed_lake::storage::{Files, Guard};

use crate::durable::write_durably;
use crate::error::{StorageError, at};
use crate::lake_survey::{Expected, Found, Layout, LocalTable, NAME, SHARED_TABLE};

#[derive(Debug)]
pub(crate) struct LakeFolder {
    layout: Layout,
    expected_at_start: Expected,
    catalog: OnceLock<SqliteCatalog>,
    state: Mutex<State>,
}

#[derive(Clone, Debug)]
enum State {
    Attached(Arc<[Watched]>),
    Detached(Arc<StorageError>),
}

#[derive(Debug)]
struct Watched {
    path: PathBuf,
    inode: Option<(u64, u64)>,
}

impl Guard for LakeFolder {
    fn check(&self) -> io::Result<()> {
        let state = self.state.lock().clone();
        if let State::Attached(watched) = state
            && watched.iter().any(|file| inode(&file.path) != file.inode)
        {
            self.detach(StorageError::LakeMissing(self.layout.folder.clone()));
        }
        self.status()
    }

    fn status(&self) -> io::Result<()> {
        match &*self.state.lock() {
            State::Attached(_) => Ok(()),
            State::Detached(reason) => Err(io::Error::other(Arc::clone(reason))),
        }
    }
}

impl LakeFolder {
    pub(crate) fn new(layout: Layout, expected_at_start: Expected) -> Arc<Self> {
        let state = Mutex::new(State::Detached(Arc::new(StorageError::LakeMissing(
            layout.folder.clone(),
        ))));
        Arc::new(Self {
            layout,
            expected_at_start,
            catalog: OnceLock::new(),
            state,
        })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.layout.folder
    }

    /// Returns the catalog, also for a lake that is missing for now.
    pub(crate) async fn open(self: &Arc<Self>, files: &Files) -> anyhow::Result<SqliteCatalog> {
        let catalog = SqliteCatalog::new(NAME, &self.layout.warehouse, files.io())?;
        let (folder, unguarded) = (
            Arc::clone(self),
            self.catalog.get_or_init(|| catalog).clone(),
        );
        let guard = Arc::clone(self);
        let catalog = unguarded.guarded(Arc::new(move || guard.check()));
        match tokio::task::spawn_blocking(move || {
            folder.attach(&unguarded, &folder.expected_at_start)
        })
        .await?
        {
            Err(error) if error.is_temporary() => {
                tracing::error!(%error, "starting without the lake: events wait in the hot tier");
                self.detach(error);
            }
            attached => attached?,
        }
        if self.expected_at_start.adopt && !self.layout.is_local() {
            Box::pin(crate::bucket::adopt(&self.layout, &catalog, files)).await?;
        }
        Ok(catalog)
    }

    /// Checks the folder, and attaches it again if it is back.
    pub(crate) async fn supervise(self: &Arc<Self>, expected: &Expected) {
        let (folder, expected) = (Arc::clone(self), expected.clone());
        let supervise = move || {
            if let Some(catalog) = folder.catalog.get()
                && folder.check().is_err()
            {
                match folder.attach(catalog, &expected) {
                    Ok(()) => {
                        tracing::info!(folder = %folder.layout.folder.display(), "the lake is back");
                    }
                    Err(error) => folder.detach(error),
                }
            }
        };
        drop(tokio::task::spawn_blocking(supervise).await);
    }

    fn detach(&self, reason: StorageError) {
        *self.state.lock() = State::Detached(Arc::new(reason));
    }

    /// Runs on a blocking thread: a network mount may hang.
    fn attach(&self, catalog: &SqliteCatalog, expected: &Expected) -> Result<(), StorageError> {
        let (layout, runtime) = (&self.layout, tokio::runtime::Handle::current());
        // Nodes that share the folder take turns. Only an accepted lake gets a lock file.
        let lock_file = layout.folder.join("lake.lock");
        if !lock_file.exists()
            && let Err(error) = layout.survey(expected)
            && !lock_file.exists()
        {
            return Err(error);
        }
        fs::create_dir_all(&layout.folder).map_err(at(&layout.folder))?;
        let lock = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&lock_file)
            .map_err(at(&lock_file))?;
        lock.lock().map_err(at(&lock_file))?;
        let tables = layout.survey(expected)?;
        if let Some(warning) = layout.unused_warehouse(&tables) {
            tracing::warn!("{warning}");
        }
        runtime
            .block_on(catalog.connect(&layout.catalog_file()))
            .map_err(|error| layout.catalog_error(&error.message()))?;
        // The shared table last: a rebuilt catalog counts as complete once it has that one.
        for (name, table) in tables.iter().rev() {
            if let Found::Folder(table) = table
                && table.is_moved
            {
                runtime.block_on(move_table(catalog, name, table))?;
            }
        }
        let metadata = match tables.get(SHARED_TABLE) {
            Some(Found::Folder(shared)) => Some(shared.folder.join("metadata")),
            Some(Found::Bucket(_)) => None,
            None => layout.metadata_folder(SHARED_TABLE),
        };
        if let Some(metadata) = metadata.as_ref().filter(|_| tables.is_empty()) {
            fs::create_dir_all(metadata).map_err(at(metadata))?;
        }
        let watched: Arc<[Watched]> = metadata
            .into_iter()
            .chain([layout.catalog_file()])
            .map(|path| Watched {
                inode: inode(&path),
                path,
            })
            .collect();
        if watched.iter().any(|file| file.inode.is_none()) {
            return Err(StorageError::LakeMissing(layout.folder.clone()));
        }
        *self.state.lock() = State::Attached(watched);
        Ok(())
    }
}

async fn move_table(
    catalog: &SqliteCatalog,
    name: &str,
    table: &LocalTable,
) -> Result<(), StorageError> {
    tracing::info!(table = name, folder = %table.folder.display(), "the table is in a new location: rewriting the paths in its metadata");
    if let Some(owner) = table.owner()? {
        let file = table.folder.join(OWNER_FILE);
        let text = sealed_json(&owner).map_err(at(&file))?;
        write_durably(&file, &text).map_err(at(&file))?;
    }
    let location = format!("file://{}", table.metadata.display());
    Ok(relocate(
        &table.folder,
        &table.metadata,
        catalog.set_location(NAME, name, &location),
    )
    .await?)
}
