//! The names of events and metrics that the node writes or computes, and that senders must not forge.

use std::sync::LazyLock;

use watershed_access::Caller;
use watershed_alerts::EVENT_NAME;
use watershed_promql::{Matcher, parse_selector};
use watershed_schema::{Column, EventBatch, Row};
use watershed_series::{Metric, NameColumns};
use watershed_sources::Transformed;

/// One stored point with such a name would replace the computed series, or join the node's own.
static METRICS: LazyLock<Vec<Matcher>> = LazyLock::new(|| {
    let names = r#"{__name__=~"traces_(spanmetrics_|service_graph_|service_request).*|target_info|ALERTS"}"#;
    parse_selector(names).expect("invariant: it is valid")
});

/// The names that one caller must not use.
#[derive(Clone, Copy)]
pub(crate) struct Reserved {
    has_transitions: bool,
    /// Collectors and Prometheus send these metrics rightly, so only web pages must not.
    has_metrics: bool,
}

impl Reserved {
    pub(crate) fn of(caller: &Caller) -> Self {
        Self {
            has_transitions: !caller.is_internal() && !caller.is_operator(),
            has_metrics: caller.is_public(),
        }
    }

    /// Rejects the events with such names.
    pub(crate) fn apply(self, decoded: Transformed) -> Transformed {
        if !self.has_transitions {
            return decoded;
        }
        let is_suspect = |batch: &EventBatch| {
            self.has_metrics || memchr::memmem::find(batch.body(), EVENT_NAME.as_bytes()).is_some()
        };
        decoded.rejecting(is_suspect, |row| self.fault(row))
    }

    fn fault(self, row: Row<'_>) -> Option<(&'static str, String)> {
        let text = |column| row.get(column).ok().flatten()?.as_str();
        if text(Column::EventName) == Some(EVENT_NAME) {
            let reason = format!("`{EVENT_NAME}` is reserved for the transitions of alerts");
            return Some(("event_name", reason));
        }
        let name = text(Column::MetricName).filter(|_| self.has_metrics)?;
        let metric = Metric::new(NameColumns {
            source: "",
            name,
            unit: text(Column::MetricUnit).unwrap_or_default(),
            kind: text(Column::MetricType).unwrap_or_default(),
        });
        let reason =
            || format!("`{name:.100}` is a metric of the node, which a public key cannot send");
        metric
            .may_match(&METRICS)
            .then(|| ("metric_name", reason()))
    }
}
