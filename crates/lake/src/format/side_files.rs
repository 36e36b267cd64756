//! The locations of the owner file and the dead letters, which are not Iceberg's files.
//!
//! They are beside the shared table's `data` folder. A table bucket of SeaweedFS admits only `data`
//! and `metadata`, and only the endings of Iceberg's formats. There they are inside `data` and end
//! with `.orc`, which no cache and no orphan rule of ours looks for. A table property records that
//! before the first row, so that all nodes agree.

use iceberg::spec::TableMetadata;
use watershed_schema::proto::DeadLetter;

/// The owner file's name. Other engines do not treat names that start with `_` as orphans.
pub const OWNER_FILE: &str = "_owner.json";
pub(crate) const DEAD_LETTER_FOLDER: &str = "_dead_letters";
pub(crate) const DEAD_LETTER_ENDING: &str = ".dead";

pub(crate) const INSIDE_DATA: &str = "watershed.side-files-in-data";

pub(crate) fn path(table: &TableMetadata, name: &str, is_inside_data: bool) -> String {
    let location = table.location().trim_end_matches('/');
    if is_inside_data {
        format!("{location}/data/{name}.orc")
    } else {
        format!("{location}/{name}")
    }
}

pub(crate) fn is_inside_data(table: &TableMetadata) -> bool {
    table.properties().contains_key(INSIDE_DATA)
}

pub(crate) fn owner_path(table: &TableMetadata) -> String {
    path(table, OWNER_FILE, is_inside_data(table))
}

pub(crate) fn dead_letter_path(table: &TableMetadata, dead_letter: &DeadLetter) -> String {
    let name = format!("{DEAD_LETTER_FOLDER}/{}", dead_letter.file);
    path(table, &name, is_inside_data(table))
}
