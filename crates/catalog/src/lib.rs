//! Iceberg catalogs that need no server: one in a SQLite file, and one over any store of pointers.
//!
//! A commit writes a metadata file and then swaps the table's pointer. The SQLite file has the layout
//! of PyIceberg's `SqlCatalog`, so that it opens the same file. This is a separate crate so that the
//! lake does not depend on SQLite, and it knows nothing of shards, watermarks or columns.

mod catalog;
mod db;
mod inspect;
mod pointer_catalog;
mod tables;

pub use catalog::SqliteCatalog;
pub use db::Guard;
pub use inspect::inspect;
pub use pointer_catalog::PointerCatalog;
pub use tables::Pointers;
