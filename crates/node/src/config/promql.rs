//! Settings of PromQL.

use serde::{Deserialize, Serialize};
use watershed_query::MetricSettings;

use super::AutoSize;

/// Settings of PromQL; `WATERSHED_PROMQL_SERIES_MAX` is `series_max`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct PromqlConfig {
    /// Resource attributes that become labels of every series, such as `k8s.pod.name`; `otel.scope.name` is the scope.
    /// It applies to stored points too. Give all nodes the same list.
    pub resource_labels: Vec<String>,
    /// Labels that tell a pair of Prometheus servers apart, such as `prometheus_replica`. Series that differ only in
    /// them are one, whose samples count once. It applies to stored points too. Give all nodes the same list.
    pub replica_labels: Vec<String>,
    /// Series of one selector that may be alive together.
    pub series_max: usize,
    /// Memory for the labels of series and their places in files, besides `memory_budget`. `auto` follows the memory limit.
    pub cache: AutoSize,
}

impl Default for PromqlConfig {
    fn default() -> Self {
        let defaults = MetricSettings::default();
        Self {
            resource_labels: defaults.resource_labels,
            replica_labels: defaults.replica_labels,
            series_max: defaults.series_max,
            cache: AutoSize::default(),
        }
    }
}

impl PromqlConfig {
    pub(crate) fn settings(&self, cache_bytes: usize) -> MetricSettings {
        MetricSettings {
            resource_labels: self.resource_labels.clone(),
            replica_labels: self.replica_labels.clone(),
            series_max: self.series_max,
            cache_bytes,
        }
    }
}
