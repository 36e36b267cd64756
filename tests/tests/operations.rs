//! Operating a cluster: sick nodes, start and stop, removal, loss of quorum, upgrades, alerts.

mod alerts;
mod busy_shard;
mod catalog;
mod damage;
mod disaster;
mod fleet;
mod keys;
mod lifecycle;
mod load;
mod long;
mod objects;
mod quorum;
mod removal;
mod rolling;
mod small_requests;
mod starts;
mod supervision;
mod tail;
