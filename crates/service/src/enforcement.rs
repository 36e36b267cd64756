//! Applies the policy of a tenant to its arriving events: limits, then rules.
//!
//! Each request looks its policies up in the node's copy of the control state, so a change needs no signal.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::OnceCell;
use watershed_access::Refusal;
use watershed_cluster::ControlView;
use watershed_policy::{
    Action, DEFAULTS, Fates, KIND, Layers, Limits, NAME, Rule, Settings, Stored,
};
use watershed_query::{
    Condition, Conditions, Engine, ErrorKind, QueryError, SearchTerm, TEMPLATE_FIELD,
};
use watershed_schema::proto::Object;
use watershed_schema::{EventBatch, TenantId};
use watershed_usage::{Day, Tally};

use crate::Service;

type CompiledRules = Vec<(Condition, Action)>;

struct Compiled {
    stored: Stored,
    rules: OnceCell<CompiledRules>,
}

/// The policies that requests have used, by the versions of their objects.
#[derive(Default)]
pub(crate) struct Cache(Mutex<BTreeMap<u64, Arc<Compiled>>>);

/// A tenant's own policy and the defaults, where they exist.
#[derive(Default)]
pub(crate) struct Policies([Option<Arc<Compiled>>; 2]);

/// The tenant of the cluster's own objects, which no client can change.
pub(crate) fn cluster_tenant() -> &'static TenantId {
    static TENANT: std::sync::LazyLock<TenantId> = std::sync::LazyLock::new(|| {
        TenantId::new(DEFAULTS.0).expect("invariant: it is a valid name")
    });
    &TENANT
}

pub(crate) fn defaults_of(view: &ControlView) -> Option<&Object> {
    view.objects.get(cluster_tenant(), KIND, DEFAULTS.1)
}

pub(crate) fn parse(object: &Object) -> Result<Stored, Refusal> {
    Stored::read(&object.value, object.version).map_err(|error| {
        Refusal::Unavailable(format!(
            "this node cannot read a stored policy, and may need an upgrade: {error}"
        ))
    })
}

pub(crate) async fn compile(engine: &Engine, rules: Vec<&Rule>) -> Result<CompiledRules, Refusal> {
    let mut compiled = Vec::new();
    for (at, rule) in rules.iter().enumerate() {
        let (text, action) = (
            rule.condition(),
            rule.action().map_err(crate::objects::mistake)?,
        );
        let condition = engine
            .run_stream_step(async move { Condition::compile(&text) })
            .await;
        let condition = condition.map_err(|error| match error.kind() {
            ErrorKind::InvalidArgument => Refusal::Invalid(format!("rules[{at}]: where: {error}")),
            _ => Refusal::unavailable(error),
        })?;
        compiled.push((condition, action));
    }
    Ok(compiled)
}

impl Service {
    /// Refuses the terms of a rule that an older node cannot compile. It would take none of the tenant's events.
    pub(crate) fn check_templates(&self, at: usize, terms: &[SearchTerm]) -> Result<(), Refusal> {
        let mut fields = terms.iter().flat_map(|term| &term.fields);
        if fields.any(|field| field == TEMPLATE_FIELD) && !self.parts.node.accepts_templates() {
            return Err(Refusal::Precondition(format!(
                "rules[{at}]: where: {TEMPLATE_FIELD} needs release 0.1.4 on all nodes; finish the upgrade first"
            )));
        }
        Ok(())
    }
}

impl Cache {
    pub(crate) fn of(&self, view: &ControlView, tenant: &TenantId) -> Result<Policies, Refusal> {
        let [own, defaults] = [view.objects.get(tenant, KIND, NAME), defaults_of(view)]
            .map(|object| object.map(|object| self.get(view, object)).transpose());
        Ok(Policies([own?, defaults?]))
    }

    fn get(&self, view: &ControlView, object: &Object) -> Result<Arc<Compiled>, Refusal> {
        let mut known = self.0.lock();
        if let Some(compiled) = known.get(&object.version) {
            return Ok(Arc::clone(compiled));
        }
        let compiled = Arc::new(Compiled {
            stored: parse(object)?,
            rules: OnceCell::new(),
        });
        let live = view
            .objects
            .all()
            .filter_map(|(_, object)| known.remove_entry(&object.version));
        *known = live.collect();
        known.insert(object.version, Arc::clone(&compiled));
        Ok(compiled)
    }
}

impl Policies {
    pub(crate) fn limits(&self, tenant: &TenantId, settings: &Settings) -> Limits {
        let [own, defaults] = self
            .0
            .each_ref()
            .map(|one| one.as_ref().map(|one| &one.stored));
        Layers::new(tenant.as_str(), own, defaults, settings).limits()
    }

    /// The columns of database changes that are stored although their names are those of credentials.
    pub(crate) fn keep_columns(&self) -> Vec<String> {
        let all = self.0.iter().flatten();
        all.flat_map(|one| one.stored.keep_columns())
            .cloned()
            .collect()
    }

    pub(crate) fn has_rules(&self) -> bool {
        (self.0.iter().flatten()).any(|one| one.stored.rules().next().is_some())
    }

    /// Compiles the rules, unless an earlier request has.
    pub(crate) async fn prepare(&self, engine: &Engine) -> Result<(), Refusal> {
        for one in self
            .0
            .iter()
            .flatten()
            .filter(|one| !one.rules.initialized())
        {
            let compiled = one
                .rules
                .get_or_try_init(|| Box::pin(compile(engine, one.stored.rules().collect())));
            // The sender has made no mistake, and must not give its events up.
            compiled
                .await
                .map_err(|error| Refusal::Unavailable(format!("the tenant's policy: {error}")))?;
        }
        Ok(())
    }

    /// Returns the events that stay after [`Self::prepare`], and counts all of them.
    pub(crate) fn apply(
        &self,
        batch: EventBatch,
        day: Day,
        reads_trace_states: bool,
        tally: &mut Tally,
    ) -> Result<Option<EventBatch>, Refusal> {
        let rules = || {
            self.0
                .iter()
                .flatten()
                .filter_map(|one| one.rules.get())
                .flatten()
        };
        let conditions = Conditions(rules().map(|(condition, _)| condition).collect());
        let matches = match conditions.0.is_empty() {
            true => Vec::new(),
            false => conditions.matches(&batch).map_err(failed)?,
        };
        if !matches.iter().any(|rows| rows.count_set_bits() > 0) {
            tally.add_received(day, &batch, |_| false);
            return Ok(Some(batch));
        }
        let mut fates = Fates::new(&batch);
        if !reads_trace_states {
            fates.ignore_trace_states();
        }
        for ((_, action), rows) in rules().zip(&matches) {
            fates.add(action, rows.set_indices());
        }
        tally.add_received(day, &batch, |at| fates.is_dropped(at));
        let kept = fates.apply();
        kept.map_err(|error| {
            Refusal::TooLarge(format!(
                "after the tenant's policy: {error}; send smaller batches"
            ))
        })
    }
}

fn failed(error: QueryError) -> Refusal {
    Refusal::Unavailable(format!("a rule of the tenant's policy failed: {error}"))
}
