//! Applies source maps to arriving events, and to the stored ones of an error group.
//!
//! **Invariant:** no map fails a request. A stack trace whose map is missing, slow or damaged is
//! stored as it came, and the page of its error applies the map later.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::timeout_at;
use watershed_schema::{EventBatch, TenantId};
use watershed_sourcemaps::{
    Failure, Index, KIND, Map, NAME, RAW_STACK, Resolved, failures, resolve, with_stacks,
};

use super::cache::{Cache, Content, Loaded};
use super::store::index_file;
use crate::Service;

/// The time after the start of a file's loading in which requests wait for it.
const WAIT: Duration = Duration::from_secs(3);
/// The maps that one request loads.
const LOADED_MAX: usize = 32;

/// The maps of one tenant, for one request.
#[derive(Clone)]
pub(crate) struct Maps {
    cache: Cache,
    index_file: String,
    /// The files that the request has waited for. It keeps them, whatever the cache drops.
    held: BTreeMap<String, Option<Arc<Loaded>>>,
}

/// The files that a request needs and that are not in memory.
#[derive(Default)]
pub(crate) struct Wanted(BTreeSet<String>);

impl Wanted {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Loaded {
    fn index(&self) -> Option<&Index> {
        match &self.content {
            Content::Index(index) => Some(index),
            Content::Map(_) => None,
        }
    }

    fn map(&self) -> Option<&Map> {
        match &self.content {
            Content::Map(map) => Some(map),
            Content::Index(_) => None,
        }
    }
}

impl Maps {
    /// Waits briefly for these files. Afterwards they are not wanted again.
    pub(crate) async fn load(&mut self, wanted: Wanted) {
        let started = Vec::from_iter(
            wanted
                .0
                .into_iter()
                .map(|file| (self.cache.load(&file, file == self.index_file), file)),
        );
        for ((since, loading), file) in started {
            let loaded = timeout_at((since + WAIT).into(), loading).await;
            self.held.insert(file, loaded.ok().flatten());
        }
    }

    fn get(&self, file: &str, wanted: &mut Wanted) -> Option<Arc<Loaded>> {
        let known = self
            .held
            .get(file)
            .cloned()
            .or_else(|| self.cache.peek(file));
        if known.is_none() && self.held.len() + wanted.0.len() <= LOADED_MAX {
            wanted.0.insert(file.to_owned());
        }
        known.flatten()
    }

    fn resolve(&self, failure: &Failure<'_>, has_excerpts: bool, wanted: &mut Wanted) -> Resolved {
        let mut maps = BTreeMap::new();
        for (path, script) in failure.scripts() {
            let index = (!self.index_file.is_empty())
                .then(|| self.get(&self.index_file, wanted))
                .flatten();
            let entry = index.as_ref().and_then(|index| index.index()?.find(script));
            maps.extend(
                entry
                    .and_then(|entry| self.get(&entry.file, wanted))
                    .map(|map| (path, map)),
            );
        }
        // A frame may read much of its map, and an interruption must not look like a panic.
        watershed_work::spend(maps.values().map(|map| map.bytes()).sum());
        let resolved = || resolve(failure.stack, has_excerpts, |path| maps.get(path)?.map());
        watershed_supervision::isolate("source-map", resolved).unwrap_or_default()
    }

    /// Applies the maps that are in memory. The others are added to `wanted`.
    pub(crate) fn apply(&self, batch: &mut EventBatch, wanted: &mut Wanted) {
        let stacks = failures(batch)
            .filter_map(|(at, failure)| Some((at, self.resolve(&failure, false, wanted).stack?)));
        let stacks = BTreeMap::from_iter(stacks);
        if !stacks.is_empty()
            && let Some(changed) = with_stacks(batch, &stacks)
        {
            *batch = changed;
        }
    }

    /// Gives an occurrence its readable stack trace, its lines of code and its missing maps.
    fn describe(&self, event: &mut Value, wanted: &mut Wanted) {
        let data: Value =
            serde_json::from_str(event["data"].as_str().unwrap_or_default()).unwrap_or_default();
        let text = |name: &str| event[name].as_str().unwrap_or_default();
        let raw = data[RAW_STACK]
            .as_str()
            .unwrap_or(text("error_stack"))
            .to_owned();
        let failure = Failure {
            stack: &raw,
            release: text("service_version"),
            service: text("service_name"),
            debug_ids: serde_json::from_value(data["debug_ids"].clone()).unwrap_or_default(),
        };
        let Resolved {
            stack,
            excerpts,
            missing,
        } = self.resolve(&failure, true, wanted);
        let is_readable = stack.is_some() || data[RAW_STACK].is_string();
        let excerpts = if excerpts.is_empty() {
            data["excerpts"].clone()
        } else {
            json!(excerpts)
        };
        let members = [
            ("excerpts", Some(excerpts)),
            (
                "missing_maps",
                (!missing.is_empty() && (stack.is_some() || !is_readable)).then(|| json!(missing)),
            ),
            ("error_stack", stack.map(Value::from)),
            (RAW_STACK, is_readable.then(|| raw.into())),
            ("breadcrumbs", Some(data["breadcrumbs"].clone())),
        ];
        for (name, value) in members
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)))
        {
            if !value.is_null() {
                event[name] = value;
            }
        }
        event.as_object_mut().map(|members| members.remove("data"));
    }
}

impl Service {
    /// The maps of a tenant that has uploaded any.
    pub(crate) fn maps_of(&self, tenant: &TenantId) -> Option<Maps> {
        let view = self.parts.node.cluster();
        view.objects
            .get(tenant, KIND, NAME)
            .map(|object| self.maps_in(index_file(object)))
    }

    fn maps_in(&self, index_file: String) -> Maps {
        Maps {
            cache: self.map_cache.clone(),
            index_file,
            held: BTreeMap::new(),
        }
    }

    /// Applies the tenant's current maps to the occurrences of an error.
    pub(crate) async fn describe_occurrences(&self, tenant: &TenantId, events: &mut Vec<Value>) {
        let mut maps = self
            .maps_of(tenant)
            .unwrap_or_else(|| self.maps_in(String::new()));
        loop {
            let (mut described, mut wanted) = (events.clone(), Wanted::default());
            described
                .iter_mut()
                .for_each(|event| maps.describe(event, &mut wanted));
            if wanted.is_empty() {
                *events = described;
                return;
            }
            maps.load(wanted).await;
        }
    }
}
