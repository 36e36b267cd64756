//! The attributes of Kubernetes that name the service of a pod's log lines.
//!
//! Metric points do not use them: their service is the label `job`, which must stay as it is.

/// In the order of `docs/non-normative/k8s-attributes.md` in OpenTelemetry's semantic conventions.
/// The plural forms are those of the Collector.
pub(crate) const NAMES: [&str; 14] = [
    "k8s.pod.annotation.resource.opentelemetry.io/service.name",
    "k8s.pod.annotations.resource.opentelemetry.io/service.name",
    "k8s.pod.label.app.kubernetes.io/instance",
    "k8s.pod.labels.app.kubernetes.io/instance",
    "k8s.pod.label.app.kubernetes.io/name",
    "k8s.pod.labels.app.kubernetes.io/name",
    "k8s.deployment.name",
    "k8s.replicaset.name",
    "k8s.statefulset.name",
    "k8s.daemonset.name",
    "k8s.cronjob.name",
    "k8s.job.name",
    "k8s.pod.name",
    "k8s.container.name",
];

/// Of several attributes, the lowest rank wins.
#[inline]
pub(crate) fn rank(key: &str) -> Option<usize> {
    key.starts_with("k8s.")
        .then(|| NAMES.iter().position(|name| *name == key))?
}
