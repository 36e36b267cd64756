//! The senders behind alerts, and the times of their newest events.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The senders of an alert's data, as keys of [`Activity::newest_ms`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// Its events show that the alert has recovered.
    pub own: u64,
    /// Its events show that the alert's sender was replaced, as a pod is.
    pub scope: u64,
}

/// The senders that have data at one evaluation.
#[derive(Clone, Debug, Default)]
pub struct Activity {
    /// The time of the newest event of each.
    pub newest_ms: BTreeMap<u64, i64>,
    /// Whether these are the events beside those that the rule counts. A count also falls when its
    /// sender dies, so only an event after the last match shows a recovery.
    pub is_beside: bool,
    /// Whether the alerts have only the labels of services, which no deletion is meant to remove.
    pub names_only_services: bool,
}

/// A key for some labels, which is the same in each process.
#[must_use]
pub fn key_of<'a>(labels: impl Iterator<Item = (&'a String, &'a String)>) -> u64 {
    let json = serde_json::json!(Vec::from_iter(labels)).to_string();
    xxhash_rust::xxh3::xxh3_64(json.as_bytes())
}
