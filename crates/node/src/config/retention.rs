//! The retention of a node without a lake.
//!
//! It has settings of its own, because `lake.retention` is accepted without a lake and deletes nothing then.

use watershed_actors::HotLimits;
use watershed_storage::Catalog;

use super::{Config, ConfigError, range};

impl Config {
    fn has_lake(&self) -> bool {
        !matches!(self.lake.catalog(), Ok(Catalog::None))
    }

    fn has_hot_limits(&self) -> bool {
        !self.hot_max_age.0.is_zero() || self.hot_max_size.0 > 0
    }

    /// The first setting that gives some events a retention of their own.
    fn selective_retention(&self) -> Option<&'static str> {
        let by_tenant = !self.lake.tenant_retention.is_empty();
        (by_tenant.then_some("lake.tenant_retention"))
            .or((!self.audit_retention.0.is_zero()).then_some("audit_retention"))
    }

    pub(super) fn hot_limits(&self) -> Result<HotLimits, ConfigError> {
        if self.has_lake() || !self.has_hot_limits() {
            return Ok(HotLimits::default());
        }
        if let Some(key) = self.selective_retention() {
            return range(
                key,
                "needs a lake: hot_max_age and hot_max_size delete the events of all tenants alike",
            );
        }
        Ok(HotLimits {
            age: Some(self.hot_max_age.0).filter(|age| !age.is_zero()),
            bytes: Some(self.hot_max_size.0 as u64).filter(|bytes| *bytes > 0),
        })
    }

    /// `archive_backlog`, but not so low that writes are refused before `hot_max_size` is reached.
    pub(crate) fn backlog_bytes_max(&self) -> u64 {
        let kept = if self.has_lake() {
            0
        } else {
            self.hot_max_size.0
        };
        self.archive_backlog.0.max(kept.saturating_mul(2)) as u64
    }

    /// Warnings of a missing retention, and of one that has no effect.
    #[must_use]
    pub fn retention_warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.has_lake() {
            let unused =
                "hot_max_age and hot_max_size have no effect with a lake: use lake.retention";
            warnings.extend(self.has_hot_limits().then(|| unused.to_owned()));
            return warnings;
        }
        if !self.has_hot_limits() {
            warnings.push(
                "there is no lake and no retention, so writes stop when the disk or archive_backlog is full: \
                 set hot_max_size or hot_max_age, or add a lake"
                    .to_owned(),
            );
        }
        let general = (!self.lake.retention.0.is_zero()).then_some("lake.retention");
        for key in general.into_iter().chain(self.selective_retention()) {
            warnings.push(format!(
                "{key} has no effect without a lake: use hot_max_age"
            ));
        }
        warnings
    }
}
