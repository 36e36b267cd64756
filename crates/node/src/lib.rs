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
