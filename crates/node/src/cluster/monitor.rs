//! Logs each condition of the cluster once when it begins and once when it ends.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use watershed_actors::Health;

/// An outage is logged after this time, so that nodes that stop together log none.
const OUTAGE_DELAY: Duration = Duration::from_secs(1);
/// A warning is logged after this time, so that a restart or a first start logs none.
const WARNING_DELAY: Duration = Duration::from_secs(20);

/// The log filter for the setting `log`.
///
/// The Raft, actor and MCP libraries report routine events as errors, and `object_store` logs every
/// retry. They are silenced unless the setting names them or asks for `debug` in general.
pub(crate) fn log_filter(setting: &str) -> String {
    let names = |name: &str| {
        setting.split(',').any(|directive| {
            directive
                .split('=')
                .next()
                .is_some_and(|target| target.trim().eq_ignore_ascii_case(name))
        })
    };
    // Not more than `info`: below that, ractor_cluster logs payloads.
    let level = if names("debug") || names("trace") {
        "info"
    } else {
        "off"
    };
    let libraries = [
        "object_store",
        "openraft",
        "ractor",
        "ractor_cluster",
        "rmcp",
    ]
    .into_iter()
    .filter(|name| !names(name));
    libraries.fold(setting.to_owned(), |filter, name| {
        format!("{name}={level},{filter}")
    })
}

/// The current conditions, with the time at which each is due to be logged; `None` once it is.
#[derive(Default)]
pub(crate) struct Monitor(BTreeMap<String, Option<Instant>>);

impl Monitor {
    pub(crate) fn observe(&mut self, health: &Health) {
        let (outages, warnings) = (health.outages(), health.warnings());
        self.0.retain(|text, due| {
            let persists = outages.contains(text) || warnings.contains(text);
            // A condition that has given way to an outage is not resolved.
            if !persists && due.is_none() && outages.is_empty() {
                tracing::info!("resolved: {}", text.split(": ").next().unwrap_or(text));
            }
            persists || (due.is_none() && !outages.is_empty())
        });
        for outage in outages {
            if self.is_due(&outage, OUTAGE_DELAY) {
                tracing::error!("{outage}");
            }
        }
        for warning in warnings {
            if self.is_due(&warning, WARNING_DELAY) {
                tracing::warn!("{warning}");
            }
        }
    }

    fn is_due(&mut self, text: &str, delay: Duration) -> bool {
        let now = Instant::now();
        self.0
            .entry(text.to_owned())
            .or_insert(Some(now + delay))
            .take_if(|due| *due <= now)
            .is_some()
    }
}
