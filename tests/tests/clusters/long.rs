//! Long tests, which the gate leaves to the rotation.

mod analytics_cluster;
mod dead_letters_cluster;
pub(crate) mod lake_cluster;
mod own_tables_cluster;
