//! Operating a cluster: sick nodes, start and stop, removal, loss of quorum, upgrades, alerts.

mod alerts;
mod availability;
mod catalog;
mod disaster;
mod fleet;
mod full;
mod keys;
mod lifecycle;
mod load;
mod objects;
mod quorum;
mod readiness;
mod removal;
mod retries;
mod rolling;
mod starts;
