//! An `iceberg::Catalog` in one SQLite file, with the table layout of PyIceberg's `SqlCatalog`, so that it opens the same file.
//!
//! It is a separate crate so that the lake does not depend on SQLite, and it knows nothing of shards,
//! watermarks or columns. The compare-and-swap is one `UPDATE … WHERE metadata_location = previous`.

mod catalog;
mod db;
mod inspect;

pub use catalog::SqliteCatalog;
pub use db::Guard;
pub use inspect::inspect;
