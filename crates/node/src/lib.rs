//! Wires a node together: settings, listeners, connections to other nodes, start and shutdown.

mod cluster;
mod config;
mod listen;
mod metric_descriptions;
mod serve;
mod telemetry;
mod tls;

pub use cluster::check_peering;
pub use config::{Config, ConfigError, LakeConfig, S3Config};
pub use serve::{Reloads, Started, check_access, serve};
pub use telemetry::init as init_telemetry;
pub use watershed_query::function_names as sql_function_names;

#[doc(hidden)]
pub mod bench;
