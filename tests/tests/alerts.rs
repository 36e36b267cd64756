//! Alert rules and their notifications, against Prometheus, Alertmanager and a mail server.

#![allow(clippy::unwrap_used, reason = "tests")]

mod arrival;
mod destinations;
mod erasure;
mod evaluation;
mod formats;
mod limits;
mod long;
mod management;
mod messages;
mod no_data;
pub(crate) mod node;
mod outage;
mod programs;
mod promtool;
mod spread;
