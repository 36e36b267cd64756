//! Maintenance settings from `[lake]`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use watershed_actors::Maintenance;
use watershed_lake::{CompactionLimits, OrphanRule, SnapshotRetention};
use watershed_schema::TenantId;
use watershed_service::{AlertStates, PolicyRetention};
use watershed_storage::Catalog;

use super::{ConfigError, DurationSetting, LakeConfig, SizeSetting, range};

/// Shorter files are hardly fewer.
const TARGET_MIN: SizeSetting = SizeSetting(1 << 20);
/// A round holds its target twice.
const TARGET_MAX: SizeSetting = SizeSetting(1 << 30);
/// Of less, inputs have no batch of more than a row.
const MEMORY_MIN: SizeSetting = SizeSetting(1 << 20);
/// The archiver looks every second.
const INTERVAL_MIN: DurationSetting = DurationSetting::from_secs(1);
/// Longer than a file is on its way into a snapshot, and than clocks differ.
const ORPHAN_AGE_MIN: DurationSetting = DurationSetting::from_secs(3_600);
/// A day of commits at the default `flush_interval`, or half an hour at the highest rate.
const SNAPSHOTS_MAX: usize = 2_000;

impl LakeConfig {
    /// The maintenance of these settings. `memory_bytes` is the effective `compaction_memory`.
    pub(crate) fn maintenance(
        &self,
        memory_bytes: usize,
        alert_states: AlertStates,
    ) -> Result<Maintenance, ConfigError> {
        if !(TARGET_MIN.0..=TARGET_MAX.0).contains(&self.compaction_target.0) {
            return range("lake.compaction_target", "must be 1MiB to 1GiB");
        }
        if !(256..=1 << 20).contains(&self.slice_rows) {
            return range("lake.slice_rows", "must be 256 to 1048576");
        }
        if memory_bytes < MEMORY_MIN.0 {
            return range("lake.compaction_memory", "must be at least 1MiB");
        }
        for (key, span) in [
            ("lake.compaction_interval", self.compaction_interval),
            ("lake.expiry_interval", self.expiry_interval),
            ("lake.retention_interval", self.retention_interval),
            ("lake.state_interval", self.state_interval),
            ("lake.usage_interval", self.usage_interval),
            ("lake.upkeep_deadline", self.upkeep_deadline),
        ] {
            if span.0 < INTERVAL_MIN.0 {
                return range(key, "must be at least 1s");
            }
        }
        if self.orphan_age.0 < ORPHAN_AGE_MIN.0 {
            return range(
                "lake.orphan_age",
                "must be at least 1h: younger files may be on their way into a snapshot",
            );
        }
        if self.snapshots_kept == 0 {
            return range("lake.snapshots_kept", "must be at least 1");
        }
        let count = usize::try_from(self.snapshots_kept).unwrap_or(usize::MAX);
        let with_metadata = matches!(self.catalog()?, Catalog::Sqlite(_) | Catalog::Cluster(_));
        Ok(Maintenance {
            compaction: self.compaction_limits(memory_bytes),
            compaction_interval: self.compaction.then_some(self.compaction_interval.0),
            snapshots: SnapshotRetention {
                age: self.snapshot_retention.0,
                count,
                count_max: self.snapshots_limit(),
            },
            expiry_interval: Some(self.expiry_interval.0),
            orphans: OrphanRule {
                age: self.orphan_age.0,
                with_metadata,
                dry_run: false,
            },
            orphan_interval: Some(self.orphan_interval.0).filter(|interval| !interval.is_zero()),
            retention: Some(Arc::new(PolicyRetention(self.retentions()?))),
            retention_interval: Some(self.retention_interval.0),
            deletion_step: Some(Arc::new(alert_states)),
            deadline: self.upkeep_deadline.0,
        })
    }

    /// The usual retention, and that of single tenants.
    pub(crate) fn retentions(&self) -> Result<watershed_policy::Settings, ConfigError> {
        let kept = |span: DurationSetting| Some(span.0).filter(|span| !span.is_zero());
        let tenant_retention = self
            .tenant_retention
            .iter()
            .map(|(name, span)| Ok((tenant(name)?, kept(*span))));
        let tenant_retention: BTreeMap<String, Option<Duration>> =
            tenant_retention.collect::<Result<_, ConfigError>>()?;
        Ok(watershed_policy::Settings::of_retention(
            kept(self.retention),
            tenant_retention,
        ))
    }

    fn snapshots_limit(&self) -> usize {
        match self.snapshots_max {
            0 if self.snapshot_retention == Self::default().snapshot_retention => SNAPSHOTS_MAX,
            0 => usize::MAX,
            count => usize::try_from(count).unwrap_or(usize::MAX),
        }
    }

    fn compaction_limits(&self, decoded_bytes_max: usize) -> CompactionLimits {
        let target_bytes = u64::try_from(self.compaction_target.0).unwrap_or(u64::MAX);
        CompactionLimits {
            target_bytes,
            bytes_max: 2 * target_bytes,
            decoded_bytes_max,
            ..CompactionLimits::default()
        }
    }
}

fn tenant(name: &str) -> Result<String, ConfigError> {
    match TenantId::new(name) {
        Ok(_) => Ok(name.to_owned()),
        Err(error) => range("lake.tenant_retention", &format!("{name}: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    fn maintenance(text: &str) -> Result<Maintenance, ConfigError> {
        let lake = toml::from_str(text).expect("is TOML");
        let config = Config {
            lake,
            ..Config::default()
        };
        let memory_bytes = config.memory().compaction_bytes;
        config
            .lake
            .maintenance(memory_bytes, AlertStates::default())
    }

    #[test]
    fn without_settings_there_is_compaction() {
        let maintenance_of = |text: &str| maintenance(text).expect("fits");
        assert_eq!(maintenance_of("").compaction, CompactionLimits::default());
        assert!(
            maintenance_of("").compaction_interval.is_some()
                && maintenance_of("").orphans.with_metadata
        );
        assert!(
            maintenance_of("compaction = false")
                .compaction_interval
                .is_none()
        );
        assert!(
            maintenance_of("orphan_interval = \"0s\"")
                .orphan_interval
                .is_none()
        );
        assert!(
            !maintenance_of("catalog = \"rest\"\nuri = \"https://x\"")
                .orphans
                .with_metadata
        );
    }

    #[test]
    fn snapshots_are_limited_unless_their_retention_is_set() {
        let limit = |text: &str| maintenance(text).expect("fits").snapshots.count_max;
        assert_eq!(limit(""), SNAPSHOTS_MAX);
        assert_eq!(limit("snapshot_retention = \"7d\""), usize::MAX);
        assert_eq!(limit("snapshot_retention = \"7d\"\nsnapshots_max = 50"), 50);
    }

    #[test]
    fn tenants_keep_rows_as_long_as_they_want() {
        let kept = |text: &str, tenant: &str| {
            let lake = toml::from_str::<LakeConfig>(text).expect("is TOML");
            let settings = lake.retentions().expect("fits");
            let layers = watershed_policy::Layers::new(tenant, None, None, &settings);
            layers.kept(watershed_schema::EventType::Log).to_string()
        };
        assert_eq!(kept("", "acme"), "forever");
        let text = "retention = \"90d\"\n[tenant_retention]\nacme = \"1d\"\naudit = \"0s\"\n";
        assert_eq!(
            ["other", "acme", "audit"].map(|tenant| kept(text, tenant)),
            ["90d", "1d", "forever"]
        );
    }

    #[test]
    fn what_is_out_of_range_is_refused_by_name() {
        let cases = [
            ("compaction_target = \"1KiB\"", "lake.compaction_target"),
            ("slice_rows = 1", "lake.slice_rows"),
            ("compaction_target = \"2GiB\"", "lake.compaction_target"),
            ("compaction_memory = \"1KiB\"", "lake.compaction_memory"),
            ("compaction_interval = \"0s\"", "lake.compaction_interval"),
            ("expiry_interval = \"0s\"", "lake.expiry_interval"),
            ("orphan_age = \"1m\"", "lake.orphan_age"),
            ("retention_interval = \"0s\"", "lake.retention_interval"),
            (
                "[tenant_retention]\n\"a b\" = \"1d\"",
                "lake.tenant_retention",
            ),
            ("snapshots_kept = 0", "lake.snapshots_kept"),
            ("upkeep_deadline = \"10ms\"", "lake.upkeep_deadline"),
        ];
        for (text, key) in cases {
            let refused = maintenance(text).expect_err(text).to_string();
            assert!(refused.starts_with(key), "{text}: {refused}");
        }
    }
}
