//! The settings of the service that can change while the node runs.

use std::sync::Arc;
use std::time::Duration;

use watershed_notify::Notifier;
use watershed_sources::redact::Redactions;
use watershed_sources::{Countries, RecordLimits};

/// A request keeps the settings with which it has started.
pub struct Settings {
    pub redactions: Redactions,
    pub records: RecordLimits,
    /// The retention and the rate limits of tenants, which policies override.
    pub bounds: watershed_policy::Settings,
    pub visitors: Visitors,
    pub notifier: Notifier,
    pub source_maps: SourceMapLimits,
    /// The setting `sentry.local_variables`.
    pub keeps_variables: bool,
}

/// The settings `[sourcemaps]`.
#[derive(Default)]
pub struct SourceMapLimits {
    pub tenant_bytes_max: u64,
    /// `None` keeps them indefinitely.
    pub retention: Option<Duration>,
    pub cleanup_interval: Duration,
}

/// The settings `[visitors]`.
#[derive(Default)]
pub struct Visitors {
    pub country_header: Option<String>,
    pub address_header: Option<String>,
    pub countries: Option<Arc<Countries>>,
}
