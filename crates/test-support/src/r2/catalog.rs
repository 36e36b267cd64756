//! The rules of R2's catalog; the pages are in `basin-catalog`.
//!
//! An operation whose rules are not modelled gets 501, so that its first use fails a test. A proxy
//! cannot see whether the location of a new table is empty, or which commits raced inside the server.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::usage::Class;
use crate::proxy::{Fault, ProxiedRequest};
use crate::servers::BUCKET;
use crate::servers::seaweed::WRITER;

pub(super) const ACCOUNT: &str = "account";
pub(super) const TOKEN: &str = "token-of-the-writer";
pub const READ_ONLY_TOKEN: &str = "token-of-the-reader";
const PREFIX: &str = "prefix-of-the-catalog";
const WINDOW: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct Rules {
    /// The times of the writes that count towards each limit.
    writes: BTreeMap<String, Vec<Instant>>,
}

impl Rules {
    pub(super) fn check(&mut self, request: &ProxiedRequest) -> Result<(), Fault> {
        let (class, operation) = kind(request);
        // `reference/iceberg-rest-api.mdx`, "Errors": these two have a plain body.
        let plain = |status, text: &str| Fault::Answered {
            status,
            retry_after: None,
            body: text.to_owned(),
        };
        let header = request.authorization.as_deref().unwrap_or_default();
        match header.strip_prefix("Bearer ") {
            Some(READ_ONLY_TOKEN) if class == Class::CatalogWrite => {
                return Err(plain(403, "the token may only read"));
            }
            Some(TOKEN | READ_ONLY_TOKEN) => {}
            _ => return Err(plain(401, "unknown token")),
        }
        let body: Value = serde_json::from_slice(&request.body).unwrap_or_default();
        // The limits are from `platform/limits.mdx`, "Rate limits". Reads have none.
        match operation.as_str() {
            // `reference/iceberg-rest-api.mdx`, "Configuration"
            "config" => require(
                request
                    .path
                    .ends_with(&format!("warehouse={ACCOUNT}_{BUCKET}")),
                "warehouse",
            ),
            "load" | "exists" | "list" => Ok(()),
            "create namespace" => self.admit(&operation, 20).and_then(|()| namespace(&body)),
            "create table" => {
                self.admit(&operation, 10)?;
                require(body["name"] != "", "name")?;
                properties(&body["properties"])
            }
            "commit" => {
                self.admit(&request.path, 20)?;
                items(&body["updates"]).try_for_each(update)
            }
            _ => Err(error(501, "NotModelled", &request.path)),
        }
    }

    /// The window slides, and writes that fail later count too: the strictest reading of the page.
    fn admit(&mut self, counter: &str, limit: usize) -> Result<(), Fault> {
        for (counter, limit) in [("all writes", 120), (counter, limit)] {
            let times = self.writes.entry(counter.to_owned()).or_default();
            times.retain(|at| at.elapsed() < WINDOW);
            if times.len() >= limit {
                return Err(error(429, "TooManyRequestsException", counter));
            }
            times.push(Instant::now());
        }
        Ok(())
    }
}

/// `platform/limits.mdx`, "Namespaces, tables, and views"; `reference/table-properties.mdx`, "Namespace properties"
fn namespace(body: &Value) -> Result<(), Fault> {
    let levels = Vec::from_iter(items(&body["namespace"]).filter_map(Value::as_str));
    require((1..=5).contains(&levels.len()), "depth")?;
    require(
        levels
            .iter()
            .all(|name| !name.is_empty() && !name.contains('.')),
        "name",
    )?;
    let reserved = ["system", "examples", "information_schema"];
    require(!reserved.contains(&&*levels[0].to_lowercase()), "name")?;
    let mut properties = body["properties"].as_object().into_iter().flatten();
    properties.try_for_each(|(key, _)| require(*key == key.to_lowercase(), key))
}

/// `reference/iceberg-rest-api.mdx`, "Table commits". R2 would accept an unchanged id or location.
fn update(update: &Value) -> Result<(), Fault> {
    match update["action"].as_str().unwrap_or_default() {
        action @ ("add-encryption-key" | "remove-encryption-key") => {
            Err(error(501, "NotImplemented", action))
        }
        action @ ("assign-uuid" | "set-location") => require(false, action),
        "set-properties" => properties(&update["updates"]),
        "remove-properties" => items(&update["removals"])
            .filter_map(Value::as_str)
            .try_for_each(unblocked),
        _ => Ok(()),
    }
}

/// `reference/table-properties.mdx`, "Reserved properties" and "Table creation properties"
fn properties(properties: &Value) -> Result<(), Fault> {
    let mut properties = properties.as_object().into_iter().flatten();
    properties.try_for_each(|(key, value)| match key.as_str() {
        "cloudflare-data-catalog.maintenance.interval-seconds" if value != "3600" => {
            Err(error(400, "InvalidMaintenanceIntervalPropertyValue", key))
        }
        "format-version" if !matches!(value.as_str(), Some("1" | "2" | "3")) => {
            Err(error(400, "InvalidFormatVersion", key))
        }
        key => unblocked(key),
    })
}

/// `reference/table-properties.mdx`, "Blocked table properties"
fn unblocked(key: &str) -> Result<(), Fault> {
    let allowed = [
        ".compression-codec",
        ".delete-after-commit.enabled",
        ".previous-versions-max",
    ];
    let rest = key.strip_prefix("write.metadata");
    if key.starts_with("write.data.path") || rest.is_some_and(|rest| !allowed.contains(&rest)) {
        return Err(error(409, "FailedToSetProperties", key));
    }
    Ok(())
}

/// `reference/iceberg-rest-api.mdx`: the configuration has a prefix, and a table has credentials,
/// all snapshots and no `ETag`.
pub(super) fn forward(request: &ProxiedRequest) -> Fault {
    let edit: fn(&mut Value) = match kind(request).1.as_str() {
        "config" => |config| *config = json!({ "defaults": {}, "overrides": { "prefix": PREFIX } }),
        "load" | "create table" => vend,
        _ => |_| {},
    };
    let path = format!("/v1/{}", route(request).unwrap_or_default());
    Fault::Edited { path, edit }
}

fn vend(table: &mut Value) {
    if let Some(location) = table.pointer("/metadata/location").cloned() {
        let config = json!({
            "s3.access-key-id": WRITER.0,
            "s3.secret-access-key": WRITER.1,
            "s3.remote-signing-enabled": "false",
        });
        table["storage-credentials"] = json!([{ "prefix": location, "config": config }]);
        table["config"] = config;
    }
}

/// The path after the prefix.
fn route(request: &ProxiedRequest) -> Option<&str> {
    let path = request.path.split('?').next()?;
    match path.strip_prefix(&format!("/{ACCOUNT}/{BUCKET}/v1/"))? {
        "config" => Some("config"),
        path => path.strip_prefix(PREFIX)?.strip_prefix('/'),
    }
}

pub(super) fn kind(request: &ProxiedRequest) -> (Class, String) {
    let parts = Vec::from_iter(route(request).unwrap_or_default().split('/'));
    let (class, operation) = match (request.method.as_str(), &parts[..]) {
        ("GET", ["config"]) => (Class::CatalogRead, "config"),
        ("GET", ["namespaces", _, "tables"]) => (Class::CatalogRead, "list"),
        ("GET", ["namespaces", _, "tables", _]) => (Class::CatalogRead, "load"),
        ("HEAD", ["namespaces", _, "tables", _]) => (Class::CatalogRead, "exists"),
        ("POST", ["namespaces"]) => (Class::CatalogWrite, "create namespace"),
        ("POST", ["namespaces", _, "tables"]) => (Class::CatalogWrite, "create table"),
        ("POST", ["namespaces", _, "tables", _]) => (Class::CatalogWrite, "commit"),
        _ => (Class::CatalogWrite, "other"),
    };
    (class, operation.to_owned())
}

/// An error response in Iceberg's format.
pub fn error(status: u16, error_type: &str, message: &str) -> Fault {
    let error = json!({ "code": status, "type": error_type, "message": message });
    Fault::Answered {
        status,
        retry_after: (status == 429).then_some(WINDOW.as_secs()),
        body: json!({ "error": error }).to_string(),
    }
}

fn require(holds: bool, field: &str) -> Result<(), Fault> {
    holds
        .then_some(())
        .ok_or_else(|| error(400, "BadRequestException", field))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
