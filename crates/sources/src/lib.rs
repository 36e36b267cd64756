//! Transformers from the formats of senders to event batches.
//!
//! They are pure functions of a request and its [`Context`]: no clock, no I/O, no randomness, and
//! no knowledge of shards, storage or the network. An event is identified by tenant, source and
//! id. Ids are deterministic, so that retries are recognised.
//!
//! The JSON reader and the batches count work with `watershed_work::spend`, where the caller can interrupt a
//! transformer. A loop that uses neither must call it too. The workspace's `tests/enlarged` checks that work stays linear.

mod access_log;
mod application;
mod array;
mod attributes;
mod batches;
mod browser;
pub mod cdc;
pub mod clock;
mod context;
mod descriptor;
pub mod do_action;
pub mod do_event;
mod ids;
mod json;
mod known_series;
mod level;
pub mod members;
mod mend;
pub mod native;
pub mod native_json;
mod normalize;
mod origin;
pub mod otlp;
pub mod prometheus;
pub mod redact;
pub mod registry;
pub mod removal;
pub mod replay;
mod report;
mod rows;
mod secrets;
pub mod segment;
pub mod sentry;
mod series;
pub mod snippet;
mod system;
pub mod tail;
mod time_unit;
mod trace_context;
mod traceback;
mod visit;
pub mod web_vitals;
mod workload;

pub use context::{Context, RecordLimits};
pub use known_series::KnownSeries;
pub use origin::Origin;
pub(crate) use report::{Fault, excerpt};
pub use report::{InvalidRequest, Reject, Rejects, Transformed, Warning, Warnings, Written};
pub use visit::Visit;
pub use watershed_visitor::Countries;
