//! The administration of policies (`docs/policies.md`). `enforcement` applies them to arriving events.

mod preview;

use watershed_access::{Access, Caller, Refusal};
use watershed_actors::ObjectKey;
use watershed_panels::at_most;
use watershed_policy::{ALL_TENANTS, Bounds, DEFAULTS, KIND, Layers, NAME, Policy, Stored};
use watershed_schema::TenantId;
use watershed_schema::proto::{ListPoliciesResponse, Object, PolicyRequest, StoredPolicy};

use crate::Service;
use crate::enforcement::{compile, defaults_of, parse};
use crate::objects::{mistake, refusal, to_json};

/// The terms in the searches of one policy. Each is evaluated for every arriving event.
const TERMS_MAX: usize = 200;

/// The policy that a request names, and what is stored now.
struct Target {
    /// `None` for the defaults.
    tenant: Option<TenantId>,
    /// The object's version, or 0.
    version: u64,
    updated_at_ms: i64,
    own: Stored,
    /// Empty if `own` is the defaults.
    defaults: Stored,
}

impl Target {
    fn new(
        tenant: Option<TenantId>,
        own: Option<&Object>,
        defaults: Option<&Object>,
    ) -> Result<Self, Refusal> {
        let read = |object: Option<&Object>| object.map_or_else(|| Ok(Stored::default()), parse);
        Ok(Self {
            version: own.map_or(0, |object| object.version),
            updated_at_ms: own.map_or(0, |object| object.updated_at_ms),
            own: read(own)?,
            defaults: read(defaults.filter(|_| tenant.is_some()))?,
            tenant,
        })
    }

    fn name(&self) -> &str {
        self.tenant.as_ref().map_or(ALL_TENANTS, TenantId::as_str)
    }
}

fn text(value: &impl serde::Serialize) -> String {
    String::from_utf8_lossy(&to_json(value)).into_owned()
}

impl Service {
    /// The defaults, and the stored policies of the tenants that the caller may query.
    pub async fn list_policies(&self, caller: &Caller) -> Result<ListPoliciesResponse, Refusal> {
        caller.require(Access::Query)?;
        self.parts
            .node
            .refresh_control()
            .await
            .map_err(Refusal::unavailable)?;
        let view = self.parts.node.cluster();
        let (defaults, mut policies) = (defaults_of(&view), Vec::new());
        if defaults.is_some() {
            policies.push(self.describe(&Target::new(None, defaults, None)?));
        }
        for (tenant, object) in view
            .objects
            .all()
            .filter(|(_, object)| (&*object.kind, &*object.name) == (KIND, NAME))
        {
            if let Some(tenant) = TenantId::new(tenant)
                .ok()
                .filter(|tenant| caller.may_query(Some(tenant)))
            {
                policies.push(self.describe(&Target::new(Some(tenant), Some(object), defaults)?));
            }
        }
        Ok(ListPoliciesResponse { policies })
    }

    /// The policy of the caller's tenant, or the defaults.
    pub async fn get_policy(
        &self,
        caller: &Caller,
        is_defaults: bool,
    ) -> Result<StoredPolicy, Refusal> {
        Ok(self.describe(&self.target(caller, Access::Query, is_defaults).await?))
    }

    /// Checks and stores a policy. Each node obeys it as soon as its control log has it.
    pub async fn apply_policy(
        &self,
        caller: &Caller,
        request: PolicyRequest,
    ) -> Result<StoredPolicy, Refusal> {
        let target = self.target(caller, Access::Admin, request.defaults).await?;
        let (expected, next) = Box::pin(self.proposed(caller, &target, &request.file)).await?;
        caller.audit_detail("policy", serde_json::json!(next.policy));
        self.replace(caller, target, expected, Some(next)).await
    }

    /// Deletes a policy. If a tenant's own admin does, the bounds that an operator has set stay.
    pub async fn delete_policy(
        &self,
        caller: &Caller,
        is_defaults: bool,
    ) -> Result<StoredPolicy, Refusal> {
        let target = self.target(caller, Access::Admin, is_defaults).await?;
        let granted = target.own.granted.clone();
        let stays = !caller.is_operator() && granted != Bounds::default();
        let next = stays.then(|| Stored {
            granted,
            ..Stored::default()
        });
        self.replace(caller, target, None, next).await
    }

    async fn target(
        &self,
        caller: &Caller,
        access: Access,
        is_defaults: bool,
    ) -> Result<Target, Refusal> {
        let tenant = match (is_defaults, access) {
            (false, _) => Some(caller.tenant_for(access)?),
            (true, Access::Admin) => caller.require(Access::ClusterAdmin).map(|()| None)?,
            (true, _) => caller.require(access).map(|()| None)?,
        };
        self.parts
            .node
            .refresh_control()
            .await
            .map_err(Refusal::unavailable)?;
        let view = self.parts.node.cluster();
        let defaults = defaults_of(&view);
        let own = tenant
            .as_ref()
            .map_or(defaults, |tenant| view.objects.get(tenant, KIND, NAME));
        let target = Target::new(tenant, own, defaults)?;
        caller.audit_detail("tenant", target.name());
        Ok(target)
    }

    /// Checks a file. Returns the version that it expects, and the object that it would become.
    async fn proposed(
        &self,
        caller: &Caller,
        target: &Target,
        file: &str,
    ) -> Result<(Option<u64>, Stored), Refusal> {
        let mut policy = Policy::read(file.as_bytes()).map_err(mistake)?;
        let (expected, mut terms) = (policy.version.take(), 0);
        for (at, rule) in policy.rules.iter().enumerate() {
            let parts = watershed_query::search_terms(&rule.search, &[].into());
            let parts =
                parts.map_err(|error| Refusal::Invalid(format!("rules[{at}]: where: {error}")))?;
            self.check_templates(at, &parts)?;
            terms += parts.iter().map(|part| part.fields.len()).sum::<usize>();
        }
        at_most("rules", terms, "terms in their searches", TERMS_MAX).map_err(mistake)?;
        compile(&self.engine, &policy.rules).await?;
        if !policy.retention.0.is_empty() && !self.has_lake() {
            return Err(Refusal::Precondition(
                "retention: applies to the lake, and this node has none; use the setting hot_max_age".to_owned(),
            ));
        }
        if caller.is_operator() || target.tenant.is_none() {
            return Ok((expected, Stored::granting(policy)));
        }
        let next = Stored {
            policy,
            granted: target.own.granted.clone(),
        };
        let settings = self.settings();
        let layers = Layers::new(
            target.name(),
            Some(&next),
            Some(&target.defaults),
            &settings.bounds,
        );
        layers
            .check()
            .map_err(|mistake| Refusal::Forbidden(mistake.0))?;
        Ok((expected, next))
    }

    async fn replace(
        &self,
        caller: &Caller,
        mut target: Target,
        expected: Option<u64>,
        next: Option<Stored>,
    ) -> Result<StoredPolicy, Refusal> {
        if !self.parts.node.has_policies() {
            return Err(Refusal::Unavailable(
                "policies need release 0.1.3 on all nodes".to_owned(),
            ));
        }
        if let Some(expected) = expected.filter(|expected| *expected != target.version) {
            return Err(Refusal::Aborted(format!(
                "version: is {expected}, but the stored policy has {}; get it again, or leave the version out",
                target.version
            )));
        }
        let of_defaults = TenantId::new(DEFAULTS.0).expect("invariant: it is a valid name");
        let (tenant, name) = target
            .tenant
            .as_ref()
            .map_or((&of_defaults, DEFAULTS.1), |tenant| (tenant, NAME));
        let (objects, key) = (
            self.parts.node.objects(),
            ObjectKey::new(tenant, KIND, name).map_err(refusal)?,
        );
        let changed = match &next {
            Some(next) => objects.put(key, target.version, to_json(next)).await,
            None => objects.delete(key, target.version).await.map(|()| 0),
        };
        target.version = changed.map_err(refusal)?;
        target.updated_at_ms = next.as_ref().map_or(0, |_| crate::alerts::now_ms());
        target.own = next.unwrap_or_default();
        caller.audit_detail("version", target.version);
        // This node's next request obeys it.
        self.parts.node.refresh_control().await.ok();
        Ok(self.describe(&target))
    }

    fn describe(&self, target: &Target) -> StoredPolicy {
        let settings = self.settings();
        let layers = Layers::new(
            target.name(),
            Some(&target.own),
            Some(&target.defaults),
            &settings.bounds,
        );
        StoredPolicy {
            tenant: target.name().to_owned(),
            version: target.version,
            updated_at_ms: target.updated_at_ms,
            policy: text(&target.own.policy),
            effective: text(&layers.effective()),
        }
    }
}
