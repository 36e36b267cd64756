//! Sends a program's `tracing` spans and events and its `metrics` through the background sender.

mod layer;
mod recorder;

use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::SubscriberExt as _;

use crate::{Client, Error};
pub use layer::TracingLayer;
pub use recorder::MetricsRecorder;

impl Client {
    /// Installs [`Self::tracing_layer`], from level `INFO` up, and [`Self::metrics_recorder`] for
    /// the whole program.
    ///
    /// # Errors
    /// The program has a global subscriber or recorder already.
    pub fn install_telemetry(&self, service_name: &str) -> Result<(), Error> {
        let taken = |message: String| Error::local(tonic::Status::already_exists(message));
        let subscriber = tracing_subscriber::registry()
            .with(LevelFilter::INFO)
            .with(self.tracing_layer(service_name));
        tracing::subscriber::set_global_default(subscriber)
            .map_err(|error| taken(error.to_string()))?;
        metrics::set_global_recorder(self.metrics_recorder(service_name))
            .map_err(|error| taken(error.to_string()))
    }
}
