//! Settings of source maps and of Sentry's events.

use serde::{Deserialize, Serialize};
use watershed_service::SourceMapLimits;

use super::{ConfigError, DurationSetting, SizeSetting, range};

/// Source maps; `WATERSHED_SOURCEMAPS_RETENTION` is `retention`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SourceMapsConfig {
    /// Size of all maps of one tenant; more is refused.
    pub tenant_size: SizeSetting,
    /// Time after its upload at which a map is deleted, unless it is of the latest release. `0s` keeps them.
    pub retention: DurationSetting,
    /// Interval at which `retention` is applied. The file of a deleted map is removed within two. No upload or backup of maps may take longer.
    pub cleanup_interval: DurationSetting,
}

impl Default for SourceMapsConfig {
    fn default() -> Self {
        Self {
            tenant_size: SizeSetting(10 << 30),
            retention: DurationSetting::from_secs(90 * 86_400),
            cleanup_interval: DurationSetting::from_secs(3_600),
        }
    }
}

impl SourceMapsConfig {
    pub(crate) fn limits(&self) -> Result<SourceMapLimits, ConfigError> {
        if self.cleanup_interval.0.as_secs() == 0 {
            return range("sourcemaps.cleanup_interval", "must be at least 1s");
        }
        Ok(SourceMapLimits {
            tenant_bytes_max: self.tenant_size.0 as u64,
            retention: Some(self.retention.0).filter(|retention| !retention.is_zero()),
            cleanup_interval: self.cleanup_interval.0,
        })
    }
}

/// Events of Sentry's SDKs; `WATERSHED_SENTRY_LOCAL_VARIABLES` is `local_variables`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SentryConfig {
    /// Store the local variables that SDKs send with frames. They often hold secrets.
    pub local_variables: bool,
}
