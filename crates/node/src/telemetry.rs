//! The log and the metrics of the node itself.

mod escape;

use std::io::IsTerminal as _;

use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use tracing_subscriber::EnvFilter;
use watershed_access::Redacting;

use crate::config::Config;

const SECONDS: [f64; 12] = [
    0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0,
];

/// Starts the log on stderr; a second call does nothing.
///
/// # Errors
/// When the filter in `log` cannot be read.
pub fn init(config: &Config) -> anyhow::Result<()> {
    let filter = EnvFilter::try_new(crate::cluster::monitor::log_filter(&config.log))
        .map_err(|error| anyhow::anyhow!("log: {error}"))?
        // It logs the commands that it sends, including the password.
        .add_directive("async_smtp=off".parse()?);
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(|| Redacting(std::io::stderr()));
    let started = if config.log_format == "json" {
        builder
            .json()
            .with_writer(|| Redacting(escape::JsonStderr))
            .try_init()
    } else {
        // On a terminal the default applies, which respects NO_COLOR.
        let builder = if std::io::stderr().is_terminal() {
            builder
        } else {
            builder.with_ansi(false)
        };
        builder.fmt_fields(escape::EscapedFields).try_init()
    };
    if started.is_err() {
        tracing::debug!("the log was started before");
    }
    Ok(())
}

/// The recorder of this process; several nodes in one process share it.
pub(crate) fn recorder() -> anyhow::Result<PrometheusHandle> {
    static HANDLE: parking_lot::Mutex<Option<PrometheusHandle>> = parking_lot::Mutex::new(None);
    let mut handle = HANDLE.lock();
    if let Some(handle) = handle.as_ref() {
        return Ok(handle.clone());
    }
    let builder = PrometheusBuilder::new()
        .set_buckets_for_metric(Matcher::Suffix("_seconds".to_owned()), &SECONDS)?;
    let installed = builder.install_recorder()?;
    crate::metric_descriptions::register();
    // Without this, samples pile up on a node whose metrics are never scraped.
    let histograms = installed.clone();
    std::thread::Builder::new()
        .name("metrics".to_owned())
        .spawn(move || {
            loop {
                std::thread::sleep(std::time::Duration::from_secs(5));
                let maintain = || histograms.run_upkeep(); // tidy: allow
                drop(watershed_supervision::isolate("metrics", maintain));
            }
        })?;
    Ok(handle.insert(installed).clone())
}
