//! The rows that are past their retention, by the policies and the settings.

use std::collections::BTreeMap;

use watershed_actors::{HookError, RetentionRule};
use watershed_cluster::ControlView;
use watershed_lake::DeleteFilter;
use watershed_policy::{ALL_TENANTS, DEFAULTS, KIND, Layers, Settings, Stored};
use watershed_schema::EVENT_TYPES;

/// The retention in the settings, which policies can override.
#[derive(Debug)]
pub struct PolicyRetention(pub Settings);

impl RetentionRule for PolicyRetention {
    fn too_old(
        &self,
        view: &ControlView,
        now_us: i64,
        is_first: bool,
    ) -> Result<Option<DeleteFilter>, HookError> {
        let settings = &self.0;
        let mut policies = BTreeMap::<_, Stored>::new();
        for (tenant, object) in view.objects.all().filter(|(_, object)| object.kind == KIND) {
            let tenant = if (tenant, object.name.as_str()) == DEFAULTS {
                ALL_TENANTS
            } else {
                tenant
            };
            let stored = Stored::read(&object.value, object.version)
                .map_err(|error| format!("a stored policy cannot be read: {error}"))?;
            policies.insert(tenant, stored);
        }
        let now_ms = now_us / 1_000;
        let defaults = policies.remove(ALL_TENANTS);
        let (mut of_tenants, mut of_types) = (BTreeMap::new(), BTreeMap::new());
        let named = policies
            .keys()
            .copied()
            .chain(settings.tenants.keys().map(String::as_str));
        for tenant in named.chain([ALL_TENANTS]) {
            let layers = Layers::new(tenant, policies.get(tenant), defaults.as_ref(), settings);
            for wait in layers.waits(now_ms).iter().filter(|_| is_first) {
                tracing::warn!(tenant, "{}", wait.description);
            }
            let end = |kind| layers.kept_at(kind, now_ms).end_us(now_us);
            let ends = EVENT_TYPES.map(|(kind, name)| (name, end(kind)));
            let of_all = ends.iter().map(|(_, end)| *end).min().flatten();
            let later = ends.into_iter().filter(|(_, end)| *end > of_all);
            let later =
                BTreeMap::from_iter(later.filter_map(|(name, end)| Some((name.to_owned(), end?))));
            of_tenants.insert(tenant.to_owned(), of_all);
            of_types.extend((!later.is_empty()).then(|| (tenant.to_owned(), later)));
        }
        let deletes = !of_types.is_empty() || of_tenants.values().any(Option::is_some);
        let than_us = of_tenants.remove(ALL_TENANTS).flatten();
        Ok(deletes.then_some(DeleteFilter::Older {
            than_us,
            of_tenants,
            of_types,
        }))
    }
}
