//! Storage credentials that a REST catalog vends with a table.
//!
//! Of `storage-credentials`, the entry with the longest prefix of a location applies; the table's
//! `config` is the fallback. Credentials are not refreshed: every job loads its table again.

use std::cmp::Reverse;
use std::collections::HashMap;

use iceberg::Result;
use iceberg_catalog_rest::StorageCredential;

use super::places::{ObjectLocation, Stores};

/// The `FileIO` property that carries `storage-credentials`, as JSON.
pub(super) const CREDENTIALS: &str = "watershed.storage-credentials";

/// The stores of one table.
#[derive(Clone, Debug, Default)]
pub(super) struct TableStores {
    /// Longest prefix first.
    by_prefix: Vec<(String, Stores)>,
    pub(super) fallback: Stores,
}

impl TableStores {
    pub(super) fn new(places: &Stores, properties: &HashMap<String, String>) -> Result<Self> {
        let json = properties.get(CREDENTIALS).map_or("[]", String::as_str);
        let mut credentials: Vec<StorageCredential> = serde_json::from_str(json)?;
        credentials.sort_by_key(|credential| Reverse(credential.prefix.len()));
        let scoped = |credential: StorageCredential| {
            let mut merged = properties.clone();
            if credential.config.contains_key("s3.access-key-id") {
                // A session token is valid only with its own key.
                merged.remove("s3.session-token");
            }
            merged.extend(credential.config);
            (credential.prefix, places.vended(&merged))
        };
        Ok(Self {
            by_prefix: credentials.into_iter().map(scoped).collect(),
            fallback: places.vended(properties),
        })
    }

    pub(super) fn find(&self, location: &str) -> Result<ObjectLocation> {
        let scoped = self.by_prefix.iter().find(|(prefix, _)| {
            location.starts_with(prefix) || prefix.strip_suffix('/') == Some(location)
        });
        scoped
            .map_or(&self.fallback, |(_, places)| places)
            .find(location)
    }
}
