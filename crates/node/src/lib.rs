//! Builds, wires, serves and drains a node. Decides nothing of the domain.

mod admission;
mod aggregates;
mod analytics;
mod auth;
pub mod backup;
mod cluster;
mod config;
mod drain;
mod grpc;
mod hot_tier;
mod http;
mod inbound;
mod ingest;
mod listen;
mod metric_descriptions;
mod rate;
mod recovery;
mod refusal;
mod serve;
mod sql;
mod storage;
mod telemetry;
mod tenant;
mod tls;

pub use auth::check_access;
pub use cluster::check_peering;
pub use config::{Config, ConfigError, LakeConfig, S3Config};
pub use recovery::Recovery;
pub use serve::{Started, serve};
pub use storage::{Finding, Severity, check_storage};
pub use telemetry::init as init_telemetry;
pub use watershed_query::function_names as sql_function_names;

#[doc(hidden)]
pub mod bench;

#[cfg(feature = "failpoints")]
pub use failing::{FailScenario, fail_points};

#[cfg(feature = "failpoints")]
mod failing {
    //! Fail points from the environment variable `FAILPOINTS`, for tests.

    /// Fail points are on while it lives.
    pub struct FailScenario(
        #[expect(dead_code, reason = "held for its drop")] fail::FailScenario<'static>,
    );

    /// Reads `FAILPOINTS`.
    #[must_use]
    pub fn fail_points() -> FailScenario {
        FailScenario(fail::FailScenario::setup())
    }
}
