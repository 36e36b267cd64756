//! The locations of the owner file and the dead letters, which are not Iceberg's files.
//!
//! They are beside the shared table's `data` folder. A table bucket of SeaweedFS admits only `data`
//! and `metadata`, and only the endings of Iceberg's formats. There they are inside `data` and end
//! with `.orc`, which no cache and no orphan rule of ours looks for. A table property records that
//! before the first row, so that all nodes agree.

use iceberg::spec::TableMetadata;
use object_store::{Error, ObjectStoreExt as _};
use watershed_schema::proto::DeadLetter;

use crate::storage::failed;
use crate::table::watermark_of;
use crate::{EventTable, LakeError};

/// The owner file's name. Other engines do not treat names that start with `_` as orphans.
pub const OWNER_FILE: &str = "_owner.json";
pub(crate) const DEAD_LETTER_FOLDER: &str = "_dead_letters";
pub(crate) const DEAD_LETTER_ENDING: &str = ".dead";

const INSIDE_DATA: &str = "watershed.side-files-in-data";

fn path(table: &TableMetadata, name: &str, is_inside_data: bool) -> String {
    let location = table.location().trim_end_matches('/');
    if is_inside_data {
        format!("{location}/data/{name}.orc")
    } else {
        format!("{location}/{name}")
    }
}

fn is_inside_data(table: &TableMetadata) -> bool {
    table.properties().contains_key(INSIDE_DATA)
}

pub(crate) fn owner_path(table: &TableMetadata) -> String {
    path(table, OWNER_FILE, is_inside_data(table))
}

pub(crate) fn dead_letter_path(table: &TableMetadata, dead_letter: &DeadLetter) -> String {
    let name = format!("{DEAD_LETTER_FOLDER}/{}", dead_letter.file);
    path(table, &name, is_inside_data(table))
}

impl EventTable {
    /// Chooses the locations for a table without rows, by asking its bucket for the owner file.
    pub(crate) async fn place_side_files(&self) -> Result<(), LakeError> {
        let table = self.load().await?;
        if is_inside_data(table.metadata()) || !watermark_of(&table)?.is_empty() {
            return Ok(());
        }
        let [beside, inside] = [false, true].map(|at| path(table.metadata(), OWNER_FILE, at));
        let place = self.files.find(table.file_io(), &beside)?;
        if place.bucket.is_none() {
            return Ok(());
        }
        let denied = match place.store.get(&place.key).await {
            Ok(_) | Err(Error::NotFound { .. }) => return Ok(()),
            Err(denied @ Error::PermissionDenied { .. }) => denied,
            Err(error) => return Err(failed(&beside, error).into()),
        };
        let place = self.files.find(table.file_io(), &inside)?;
        match place.store.head(&place.key).await {
            Ok(_) | Err(Error::NotFound { .. }) => self.set(table, &[(INSIDE_DATA, "true")]).await,
            Err(_also_refused) => Err(failed(&beside, denied).into()),
        }
    }
}
