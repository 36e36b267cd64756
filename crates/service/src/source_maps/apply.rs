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
    Failure, Index, KIND, Map, NAME, RAW_STACK, Resolved, Script, failures, resolve, with_stacks,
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
    tenant: TenantId,
    /// Empty if the tenant has no maps.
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
        let started = Vec::from_iter(wanted.0.into_iter().map(|file| {
            let index_of = (file == self.index_file).then_some(&self.tenant);
            (self.cache.load(&file, index_of), file)
        }));
        for ((since, loading), file) in started {
            let loaded = timeout_at((since + WAIT).into(), loading).await;
            self.held.insert(file, loaded.ok().flatten());
        }
    }

    /// Loads the index before an event needs it, when the bucket may be failing.
    pub(super) async fn load_index(&mut self) {
        self.load(Wanted([self.index_file.clone()].into())).await;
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

    /// The file of a script's map. While the current index cannot be loaded, an earlier one serves
    /// for the maps that the upload of another build does not replace.
    fn file_of(&self, script: Script<'_>, wanted: &mut Wanted) -> Option<String> {
        if self.index_file.is_empty() {
            return None;
        }
        if let Some(current) = self.get(&self.index_file, wanted) {
            return Some(current.index()?.find(script)?.file.clone());
        }
        if wanted.0.contains(&self.index_file) {
            return None;
        }
        let earlier = self.cache.last_index(&self.tenant)?;
        let entry = earlier.index()?.find(script)?;
        let is_by_id = script.debug_id.is_some() && !entry.debug_id.is_empty();
        (is_by_id || entry.is_of_one_build()).then(|| entry.file.clone())
    }

    /// The reason why no uploaded map has rewritten the frames of a script.
    fn reason(&self, script: Script<'_>, is_minified: bool, wanted: &mut Wanted) -> Option<String> {
        const UNREADABLE: &str = "cannot be loaded now; the node's log has any failure";
        if self.index_file.is_empty() {
            return None;
        }
        let Some(loaded) = self.get(&self.index_file, wanted) else {
            return is_minified.then(|| format!("the list of maps {UNREADABLE}"));
        };
        let Some(entry) = loaded.index()?.find(script) else {
            return loaded.index()?.near_miss(script, is_minified);
        };
        let reason = match self.get(&entry.file, wanted) {
            Some(_) => "has none of these positions, so it may be of another build",
            None => UNREADABLE,
        };
        Some(format!("the map of {} {reason}", entry.script))
    }

    fn resolve(&self, failure: &Failure<'_>, has_excerpts: bool, wanted: &mut Wanted) -> Resolved {
        let maps = failure.scripts().into_iter().filter_map(|(path, script)| {
            let file = self.file_of(script, wanted)?;
            Some((path, self.get(&file, wanted)?))
        });
        let maps = BTreeMap::from_iter(maps);
        // A frame may read much of its map, and an interruption must not look like a panic.
        watershed_work::spend(maps.values().map(|map| map.bytes()).sum());
        let resolved = || {
            resolve(failure.stack, failure.message, has_excerpts, |path| {
                maps.get(path)?.map()
            })
        };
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
        let failure = Failure::new(
            &raw,
            text("error_message"),
            text("service_version"),
            text("service_name"),
            text("data"),
        );
        let resolved = self.resolve(&failure, true, wanted);
        let scripts = failure.scripts().into_values();
        let unmapped = scripts.filter(|script| resolved.is_unmapped(script.path));
        let unused = Vec::from_iter(unmapped.filter_map(|script| {
            let reason = self.reason(script, resolved.missing.contains(script.path), wanted)?;
            Some(json!({ "script": script.path, "reason": reason }))
        }));
        let Resolved {
            stack,
            excerpts,
            missing,
            ..
        } = resolved;
        let is_readable = stack.is_some() || data[RAW_STACK].is_string();
        // A stack trace that was stored readable does not miss the maps that have expired since.
        let needs_maps = stack.is_some() || !is_readable;
        let excerpts = if excerpts.is_empty() {
            data["excerpts"].clone()
        } else {
            json!(excerpts)
        };
        let members = [
            ("excerpts", Some(excerpts)),
            (
                "missing_maps",
                (!missing.is_empty() && needs_maps).then(|| json!(missing)),
            ),
            (
                "unused_maps",
                (!unused.is_empty() && needs_maps).then(|| unused.into()),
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
            .map(|object| self.maps_in(tenant, index_file(object)))
    }

    fn maps_in(&self, tenant: &TenantId, index_file: String) -> Maps {
        Maps {
            cache: self.map_cache.clone(),
            tenant: tenant.clone(),
            index_file,
            held: BTreeMap::new(),
        }
    }

    /// Applies the tenant's current maps to the occurrences of an error.
    pub(crate) async fn describe_occurrences(&self, tenant: &TenantId, events: &mut Vec<Value>) {
        let mut maps = self
            .maps_of(tenant)
            .unwrap_or_else(|| self.maps_in(tenant, String::new()));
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
