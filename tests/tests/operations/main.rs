//! Operating a cluster: sick nodes, start and stop, removal, loss of quorum, upgrades, alerts.

mod alerts;
mod availability;
mod catalog;
mod fleet;
mod keys;
mod lifecycle;
mod load;
mod objects;
mod quorum;
mod removal;
mod retries;
mod rolling;
