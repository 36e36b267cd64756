//! Ingest limits.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use watershed_policy::{Limit, Limits, Settings};
use watershed_schema::TenantId;
use watershed_schema::limits::MESSAGE_BYTES_MAX;
use watershed_sources::RecordLimits;

use super::{Config, ConfigError, DurationSetting, SizeSetting, range};

/// Limits of every tenant, of which a policy can replace the rates; `WATERSHED_LIMITS_EVENTS_PER_SECOND` is `events_per_second`. 0 = no limit.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LimitsConfig {
    /// Events a second of a tenant on this node; more is refused with `RESOURCE_EXHAUSTED`.
    pub events_per_second: u64,
    /// Bytes a second, uncompressed.
    pub bytes_per_second: SizeSetting,
    /// Events per second of one API key on this node, unless the key has its own limit.
    pub key_events_per_second: u64,
    /// Uncompressed bytes per second of one API key on this node, unless the key has its own limit.
    pub key_bytes_per_second: SizeSetting,
    /// As `key_events_per_second`, for public keys.
    pub public_key_events_per_second: u64,
    /// As `key_bytes_per_second`, for public keys.
    pub public_key_bytes_per_second: SizeSetting,
    /// So many seconds' worth may come at once after a rest.
    pub burst: DurationSetting,
    /// Largest ingest request, before and after decompression; at most 64MiB. A larger one is refused with 413.
    pub request_size: SizeSetting,
    /// Longest string in an OpenTelemetry attribute. A longer one is truncated, marked and reported.
    pub attribute_size: SizeSetting,
    /// Attributes kept per span, log record, data point or resource. Further ones are dropped and reported.
    pub attributes_per_record: usize,
    /// Largest Segment message. A larger one is rejected. The default is Segment's own limit.
    pub segment_message_size: SizeSetting,
    /// Limits of single tenants: `[limits.tenants.NAME]`, in the file only.
    pub tenants: BTreeMap<String, TenantLimits>,
}

/// Limits of one tenant instead of the usual ones.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct TenantLimits {
    /// Events a second.
    pub events_per_second: u64,
    /// Bytes a second, uncompressed.
    pub bytes_per_second: SizeSetting,
}

impl Default for LimitsConfig {
    fn default() -> Self {
        let TenantLimits {
            events_per_second,
            bytes_per_second,
        } = TenantLimits::default();
        let records = RecordLimits::default();
        Self {
            events_per_second,
            bytes_per_second,
            key_events_per_second: 0,
            key_bytes_per_second: SizeSetting(0),
            public_key_events_per_second: 2_000,
            public_key_bytes_per_second: SizeSetting(4 << 20),
            burst: DurationSetting::from_secs(2),
            request_size: SizeSetting(64 << 20),
            attribute_size: SizeSetting(records.value_bytes_max),
            attributes_per_record: records.attributes_max,
            segment_message_size: SizeSetting(records.segment_message_bytes_max),
            tenants: BTreeMap::new(),
        }
    }
}

impl Default for TenantLimits {
    fn default() -> Self {
        Self {
            events_per_second: 0,
            bytes_per_second: SizeSetting(0),
        }
    }
}

impl LimitsConfig {
    pub(crate) fn records(&self) -> Result<RecordLimits, ConfigError> {
        if !(64..=16 << 20).contains(&self.attribute_size.0) {
            return range("limits.attribute_size", "must be 64B to 16MiB");
        }
        if !(1..=65_536).contains(&self.attributes_per_record) {
            return range("limits.attributes_per_record", "must be 1 to 65536");
        }
        if !(1 << 10..=500 << 10).contains(&self.segment_message_size.0) {
            return range("limits.segment_message_size", "must be 1KiB to 500KiB");
        }
        Ok(RecordLimits {
            value_bytes_max: self.attribute_size.0,
            attributes_max: self.attributes_per_record,
            segment_message_bytes_max: self.segment_message_size.0,
        })
    }

    /// Adds the rate limits to the retention.
    pub(crate) fn bounds(&self, mut bounds: Settings) -> Result<Settings, ConfigError> {
        let limits = |events: u64, bytes: SizeSetting| Limits {
            events_per_second: Some(Limit(events)),
            bytes_per_second: Some(Limit(bytes.0 as u64)),
            ..Limits::default()
        };
        bounds.usual.limits = limits(self.events_per_second, self.bytes_per_second);
        for (name, own) in &self.tenants {
            if let Err(error) = TenantId::new(name) {
                return range("limits.tenants", &format!("`{name}`: {error}"));
            }
            bounds.tenants.entry(name.clone()).or_default().limits =
                limits(own.events_per_second, own.bytes_per_second);
        }
        if self.burst.0.is_zero() {
            return range("limits.burst", "must be more than 0s");
        }
        Ok(bounds)
    }
}

impl Config {
    pub(super) fn check_limits(&self) -> Result<(), ConfigError> {
        if !(1 << 10..=MESSAGE_BYTES_MAX).contains(&self.limits.request_size.0) {
            return range(
                "limits.request_size",
                &format!("must be 1KiB to {}MiB", MESSAGE_BYTES_MAX >> 20),
            );
        }
        if (1..16 << 20).contains(&self.memory_budget.0) {
            return range(
                "memory_budget",
                "must be at least 16MiB, or 0B for half of the memory limit",
            );
        }
        if self.commit_wait.0.as_millis() > 1_000 {
            return range("commit_wait", "must be at most 1s");
        }
        self.limits.bounds(Settings::default())?;
        self.connections.check()?;
        self.http.check()
    }
}
