//! One file for each command.

pub(crate) mod alerts;
pub(crate) mod analytics;
pub(crate) mod backup;
pub(crate) mod cdc;
pub(crate) mod cluster;
pub(crate) mod dashboards;
pub(crate) mod demo;
pub(crate) mod doctor;
pub(crate) mod import;
pub(crate) mod keys;
pub(crate) mod lake;
pub(crate) mod manual;
pub(crate) mod policies;
pub(crate) mod promql;
pub(crate) mod query;
pub(crate) mod search;
pub(crate) mod send;
pub(crate) mod serve;
pub(crate) mod services;
pub(crate) mod settings;
pub(crate) mod sources;
pub(crate) mod sql;
pub(crate) mod status;
pub(crate) mod tail;
pub(crate) mod trace;
pub(crate) mod usage;
