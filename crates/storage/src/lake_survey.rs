//! Examines a lake with a catalog file without changing it: whether it is there, whether it is the
//! expected one, and which tables are no longer where the catalog says.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use serde::Deserialize;
use watershed_hot::inode;
use watershed_lake::integrity::{
    Claimant, OWNER_FILE, OtherOwner, Owner, check_json, is_relocating, local_path,
    metadata_version,
};

use crate::error::{StorageError, at};
use crate::settings::Catalog;
use crate::settings::Settings;

/// The name of the catalog inside its file, and of the namespace.
pub(crate) const NAME: &str = "watershed";
pub(crate) const SHARED_TABLE: &str = "events";

/// The lake that a data folder belongs to.
#[derive(Clone, Debug)]
pub(crate) struct Expected {
    /// Whether it was created before, so that it must not be created again.
    pub(crate) exists: bool,
    /// Whether a lost catalog is rebuilt.
    pub(crate) adopt: bool,
    pub(crate) table_uuid: Option<String>,
    /// None while the cluster is unknown, or if any owner is accepted.
    pub(crate) claimant: Option<Claimant>,
}

impl Expected {
    pub(crate) fn check_owner(&self, owner: Option<&Owner>) -> Result<(), OtherOwner> {
        self.claimant
            .as_ref()
            .map_or(Ok(()), |claimant| claimant.must_claim(owner).map(drop))
    }
}

/// The configured locations.
#[derive(Clone, Debug)]
pub(crate) struct Layout {
    /// The folder of the catalog file.
    pub(crate) folder: PathBuf,
    /// The address under which tables are created.
    pub(crate) warehouse: String,
    has_default_warehouse: bool,
}

/// A table of the lake.
#[derive(Debug)]
pub(crate) enum Found {
    /// The address of its current metadata file in a bucket.
    Bucket(String),
    Folder(LocalTable),
}

#[derive(Debug)]
pub(crate) struct LocalTable {
    pub(crate) folder: PathBuf,
    /// The current metadata file.
    pub(crate) metadata: PathBuf,
    /// Whether its paths and its entry in the catalog must be rewritten.
    pub(crate) is_moved: bool,
}

impl LocalTable {
    fn of(metadata: PathBuf, is_moved: bool) -> Self {
        let folder = metadata.ancestors().nth(2).unwrap_or(&metadata).to_owned();
        Self {
            is_moved: is_moved || is_relocating(&folder),
            folder,
            metadata,
        }
    }

    /// The owner of a moved or copied lake is its cluster, but no particular data folder.
    pub(crate) fn owner(&self) -> Result<Option<Owner>, StorageError> {
        let file = self.folder.join(OWNER_FILE);
        let mut owner = match std::fs::read(&file) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
            read => Some(Owner::parse(
                &file.to_string_lossy(),
                &read.map_err(at(&file))?,
            )?),
        };
        if let Some(owner) = owner.as_mut().filter(|_| self.is_moved) {
            owner.folder_id.clear();
        }
        Ok(owner)
    }
}

impl Layout {
    /// `None` unless the catalog is a file.
    pub(crate) fn of(config: &Settings) -> anyhow::Result<Option<Self>> {
        let Catalog::Sqlite(warehouse) = config.lake.catalog.clone() else {
            return Ok(None);
        };
        let folder = absolute(&if config.lake.dir.is_empty() {
            config.data_dir.join("lake")
        } else {
            PathBuf::from(&config.lake.dir)
        });
        Ok(Some(Self {
            has_default_warehouse: warehouse.is_none(),
            warehouse: warehouse
                .unwrap_or_else(|| format!("file://{}/warehouse", folder.display())),
            folder,
        }))
    }

    pub(crate) fn is_local(&self) -> bool {
        local_path(&self.warehouse).is_some()
    }

    pub(crate) fn catalog_file(&self) -> PathBuf {
        self.folder.join("catalog.db")
    }

    pub(crate) fn catalog_error(&self, error: &impl ToString) -> StorageError {
        StorageError::Catalog {
            file: self.catalog_file(),
            reason: error.to_string(),
        }
    }

    /// The metadata folder of a table that is created now; none in a bucket.
    pub(crate) fn metadata_folder(&self, table: &str) -> Option<PathBuf> {
        local_path(&self.warehouse).map(|warehouse| metadata_in(warehouse, table))
    }

    /// Finds the tables, by name; none in a lake that is still to be created.
    pub(crate) fn survey(
        &self,
        expected: &Expected,
    ) -> Result<BTreeMap<String, Found>, StorageError> {
        // Before the catalog is read: another node may be creating the table right now.
        let newest = self.newest_metadata(SHARED_TABLE);
        let listed = watershed_catalog::inspect(&self.catalog_file(), NAME, NAME)
            .map_err(|error| self.catalog_error(&error.message()))?;
        if !listed.contains_key(SHARED_TABLE) {
            return match newest {
                Some(_) if expected.adopt => Ok(self.tables_on_disk()),
                Some((version, _)) if version > 0 || expected.exists => {
                    Err(StorageError::CatalogLost(self.catalog_file()))
                }
                None if expected.exists => Err(StorageError::LakeMissing(self.folder.clone())),
                _ => Ok(BTreeMap::new()),
            };
        }
        let mut tables = BTreeMap::new();
        for (name, location) in listed
            .into_iter()
            .filter(|(name, _)| name.starts_with(SHARED_TABLE))
        {
            let found = match local_path(&location) {
                Some(recorded) => Found::Folder(self.find(&name, recorded, expected)?),
                None => Found::Bucket(location),
            };
            tables.insert(name, found);
        }
        if let Some(Found::Folder(shared)) = tables.get(SHARED_TABLE) {
            if expected
                .table_uuid
                .as_ref()
                .zip(table_uuid(&shared.metadata))
                .is_some_and(|(ours, found)| *ours != found)
            {
                return Err(StorageError::LakeReplaced(self.folder.clone()));
            }
            if expected.claimant.is_some() {
                expected.check_owner(shared.owner()?.as_ref())?;
            }
        }
        Ok(tables)
    }

    /// A warning if `lake.warehouse` was set after the shared table was created somewhere else.
    pub(crate) fn unused_warehouse(&self, tables: &BTreeMap<String, Found>) -> Option<String> {
        let warehouse = self.warehouse.trim_end_matches('/');
        let (is_inside, location) = match tables.get(SHARED_TABLE)? {
            Found::Bucket(location) => (
                location.starts_with(&format!("{warehouse}/")),
                location.rsplitn(3, '/').last()?.to_owned(),
            ),
            Found::Folder(table) => (
                self.metadata_folder(SHARED_TABLE).as_deref() == table.metadata.parent(),
                table.folder.display().to_string(),
            ),
        };
        (!is_inside && !self.has_default_warehouse).then(|| {
            format!(
                "lake.warehouse is {warehouse}, but events are still archived to {location}, where the table was created; \
                 to move the lake, run `watershed backup` and `watershed restore`"
            )
        })
    }

    /// Prefers the table inside this lake to the one at the recorded path, which may be the original of a copy.
    fn find(
        &self,
        name: &str,
        recorded: &Path,
        expected: &Expected,
    ) -> Result<LocalTable, StorageError> {
        let file_name = recorded.file_name().unwrap_or_default();
        let folders = self
            .metadata_folder(name)
            .into_iter()
            .chain([metadata_in(&self.folder.join("warehouse"), name)]);
        for folder in folders {
            if folder.join(file_name).exists() {
                let is_moved = inode(&folder) != recorded.parent().and_then(inode);
                return Ok(LocalTable::of(folder.join(file_name), is_moved));
            }
        }
        match self.newest_metadata(name) {
            // The repair writes the lost file again. The one before it may lack a deletion.
            Some((_, newest))
                if expected.adopt
                    && newest.parent().and_then(inode) == recorded.parent().and_then(inode) =>
            {
                Ok(LocalTable::of(recorded.to_owned(), false))
            }
            Some((_, newest)) if expected.adopt => Ok(LocalTable::of(newest, true)),
            _ if recorded.exists() && self.has_default_warehouse => {
                Err(StorageError::Outside(recorded.to_owned()))
            }
            // The table was created before lake.warehouse was changed.
            _ if recorded.exists() => Ok(LocalTable::of(recorded.to_owned(), false)),
            Some((_, newest)) => Err(StorageError::CatalogLost(newest.with_file_name(file_name))),
            None => Err(StorageError::LakeMissing(
                self.metadata_folder(name)
                    .unwrap_or_else(|| recorded.to_owned()),
            )),
        }
    }

    fn tables_on_disk(&self) -> BTreeMap<String, Found> {
        let folders =
            local_path(&self.warehouse).and_then(|warehouse| warehouse.join(NAME).read_dir().ok());
        let table = |folder: std::fs::DirEntry| {
            let name = folder.file_name().into_string().ok()?;
            let (_, newest) = self.newest_metadata(&name)?;
            Some((name, Found::Folder(LocalTable::of(newest, true))))
        };
        folders
            .into_iter()
            .flatten()
            .flatten()
            .filter_map(table)
            .collect()
    }

    /// The readable metadata file with the highest version, and that version.
    fn newest_metadata(&self, table: &str) -> Option<(u64, PathBuf)> {
        let versioned = |file: std::fs::DirEntry| {
            let version = metadata_version(file.file_name().to_str()?)?;
            Some((version, file.metadata().ok()?.modified().ok()?, file.path()))
        };
        let mut files: Vec<_> = self
            .metadata_folder(table)?
            .read_dir()
            .ok()?
            .flatten()
            .filter_map(versioned)
            .collect();
        files.sort();
        files
            .into_iter()
            .rfind(|(_, _, file)| table_uuid(file).is_some())
            .map(|(version, _, file)| (version, file))
    }
}

fn metadata_in(warehouse: &Path, table: &str) -> PathBuf {
    warehouse.join(NAME).join(table).join("metadata")
}

fn table_uuid(metadata: &Path) -> Option<String> {
    #[derive(Deserialize)]
    #[serde(rename_all = "kebab-case")]
    struct Metadata {
        table_uuid: String,
    }
    let json = std::fs::read(metadata).ok()?;
    check_json(&json).ok()?;
    Some(serde_json::from_slice::<Metadata>(&json).ok()?.table_uuid)
}

/// An absolute path without `.`, `..` or a trailing slash, as object stores need it. Symbolic links
/// stay where possible: nodes may reach one shared folder through different ones.
pub fn absolute(path: &Path) -> PathBuf {
    if path.components().any(|part| part == Component::ParentDir) {
        return resolved(path);
    }
    std::path::absolute(path).map_or_else(|_| path.to_owned(), |path| path.components().collect())
}

/// The canonical form of a path whose last components may not exist yet.
pub(crate) fn resolved(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let resolve = |existing: &Path| {
        Some(
            existing
                .canonicalize()
                .ok()?
                .join(path.strip_prefix(existing).ok()?),
        )
    };
    path.ancestors()
        .find_map(resolve)
        .unwrap_or_else(|| path.clone())
        .components()
        .collect()
}
