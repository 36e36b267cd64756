//! The log and the metrics of the node itself.

mod escape;

use std::io::IsTerminal as _;
use std::sync::OnceLock;

use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Registry, reload};
use watershed_access::Redacting;

use crate::config::Config;

const SECONDS: [f64; 12] = [
    0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0,
];

static FILTER: OnceLock<reload::Handle<EnvFilter, Registry>> = OnceLock::new();

/// Starts the log on stderr; a second call does nothing.
///
/// # Errors
/// When the filter in `log` cannot be read.
pub fn init(config: &Config) -> anyhow::Result<()> {
    let (filter, handle) = reload::Layer::new(filter(config)?);
    let (registry, format) = (
        tracing_subscriber::registry().with(filter),
        tracing_subscriber::fmt::layer(),
    );
    let started = if config.log_format == "json" {
        registry
            .with(format.json().with_writer(|| Redacting(escape::JsonStderr)))
            .try_init()
    } else {
        // On a terminal the default applies, which respects NO_COLOR.
        let format = if std::io::stderr().is_terminal() {
            format
        } else {
            format.with_ansi(false)
        };
        let format = format.with_writer(|| Redacting(std::io::stderr()));
        registry
            .with(format.fmt_fields(escape::EscapedFields))
            .try_init()
    };
    FILTER.get_or_init(|| handle);
    if started.is_err() {
        tracing::debug!("the log was started before");
    }
    Ok(())
}

/// Replaces the filter of the log.
pub(crate) fn set_filter(config: &Config) -> anyhow::Result<()> {
    let filter = filter(config)?;
    Ok(FILTER
        .get()
        .map_or(Ok(()), |handle| handle.reload(filter))?)
}

fn filter(config: &Config) -> anyhow::Result<EnvFilter> {
    let filter = EnvFilter::try_new(crate::cluster::monitor::log_filter(&config.log));
    let filter = filter.map_err(|error| anyhow::anyhow!("log: {error}"))?;
    // It logs the commands that it sends, including the password.
    Ok(filter.add_directive("async_smtp=off".parse()?))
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
