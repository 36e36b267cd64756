//! Clusters of several real nodes.

mod cluster;
mod compaction;
mod distribution;
mod long;
mod membership;
mod persons;
mod routing;
mod shrinking;
