//! Clusters of several real nodes.

mod analytics_cluster;
mod cluster;
mod compaction;
mod dead_letters_cluster;
mod distribution;
mod lake_cluster;
mod membership;
mod own_tables_cluster;
mod persons;
