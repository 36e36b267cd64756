//! A node's data folder and its lake: identity, checks at start, supervision, and `doctor`.
//!
//! **Invariant:** a folder is used by one process, with the lake and the number of shards that it
//! was created with. Anything else is refused with its remedy.
#![expect(
    clippy::missing_errors_doc,
    reason = "every error names the file and the remedy, and ends the command"
)]

mod bucket;
mod build_id;
mod cluster_catalog;
mod data_folder;
mod doctor;
mod durable;
mod error;
pub mod identity;
mod lake_folder;
mod lake_start;
mod lake_survey;
mod last_run;
mod move_catalog;
mod open_lake;
mod peek;
mod permissions;
pub mod recorded;
mod settings;
mod survey;

pub use build_id::build_id;
pub use data_folder::{DataFolder, lock};
pub use doctor::{Finding, Severity, check_storage};
pub use durable::write_durably;
pub use error::StorageError;
pub use lake_survey::absolute;
pub use last_run::check_clock;
pub use move_catalog::move_catalog;
pub use open_lake::{connect_lake, open_lake, prepare_in_cluster};
pub use peek::peek_tables;
pub use permissions::apply_umask;
pub use settings::{Catalog, LakeSettings, Settings};
pub use survey::RESTORING_FILE;
