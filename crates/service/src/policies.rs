//! The administration of policies (`docs/reference/policies.md`). `enforcement` applies them to arriving events.

mod preview;
mod removed;
mod retention;
mod rules;

use watershed_access::{Access, Caller, Refusal};
use watershed_actors::ObjectKey;
use watershed_cluster::ControlView;
use watershed_documents::at_most;
use watershed_policy::{
    ALL_TENANTS, Author, DEFAULTS, KIND, Layers, NAME, Policy, Settings, Stored, TENANT_RULES_MAX,
};
use watershed_schema::TenantId;
use watershed_schema::proto::{
    GetPolicyRequest, ListPoliciesResponse, Object, PolicyRequest, StoredPolicy,
};
use watershed_supervision::boxed;

use crate::Service;
use crate::alerts::now_ms;
use crate::enforcement::{compile, defaults_of, parse};
use crate::objects::{mistake, refusal, to_json};
pub use retention::PolicyRetention;

/// The terms in the searches of one document. Each is evaluated for every arriving event.
const TERMS_MAX: usize = 200;

/// The document that a request names, and what is stored now.
struct Target {
    /// `None` for the defaults.
    tenant: Option<TenantId>,
    author: Author,
    /// The object's version, or 0.
    version: u64,
    updated_at_ms: i64,
    own: Stored,
    /// Empty if `own` is the defaults.
    defaults: Stored,
}

impl Target {
    fn new(caller: &Caller, view: &ControlView, tenant: Option<TenantId>) -> Result<Self, Refusal> {
        let read = |object: Option<&Object>| object.map_or_else(|| Ok(Stored::default()), parse);
        let object = match &tenant {
            Some(tenant) => view.objects.get(tenant, KIND, NAME),
            None => defaults_of(view),
        };
        let own = read(object)?;
        // A key that can change neither document reads the one that exists.
        let reads_operators = !caller.is_admin() && own.document(Author::Tenant).is_none();
        Ok(Self {
            author: match tenant.is_none() || caller.is_operator() || reads_operators {
                true => Author::Operator,
                false => Author::Tenant,
            },
            version: object.map_or(0, |object| object.version),
            updated_at_ms: object.map_or(0, |object| object.updated_at_ms),
            own,
            defaults: read(defaults_of(view).filter(|_| tenant.is_some()))?,
            tenant,
        })
    }

    /// The defaults if they are stored, and the objects of the tenants that the caller may query.
    fn all(caller: &Caller, view: &ControlView) -> Result<Vec<Self>, Refusal> {
        let objects = view.objects.all();
        let tenants = objects
            .filter(|(_, object)| (&*object.kind, &*object.name) == (KIND, NAME))
            .filter_map(|(tenant, _)| TenantId::new(tenant).ok())
            .filter(|tenant| caller.may_query(Some(tenant)));
        let names = defaults_of(view)
            .map(|_| None)
            .into_iter()
            .chain(tenants.map(Some));
        names.map(|name| Self::new(caller, view, name)).collect()
    }

    fn name(&self) -> &str {
        self.tenant.as_ref().map_or(ALL_TENANTS, TenantId::as_str)
    }

    fn layers<'a>(&'a self, settings: &'a Settings) -> Layers<'a> {
        match self.tenant {
            Some(_) => Layers::new(self.name(), Some(&self.own), Some(&self.defaults), settings),
            None => Layers::of_defaults(&self.own, settings),
        }
    }

    /// The version of the document, or 0.
    fn document_version(&self) -> u64 {
        let document = self.own.document(self.author);
        document.and_then(|document| document.version).unwrap_or(0)
    }
}

fn text(value: &impl serde::Serialize) -> String {
    String::from_utf8_lossy(&to_json(value)).into_owned()
}

fn which(request: &PolicyRequest) -> GetPolicyRequest {
    GetPolicyRequest {
        defaults: request.defaults,
        as_tenant: request.as_tenant,
    }
}

impl Service {
    /// The defaults, and the stored policies of the tenants that the caller may query.
    #[boxed]
    pub async fn list_policies(&self, caller: &Caller) -> Result<ListPoliciesResponse, Refusal> {
        caller.require(Access::Query)?;
        let mut policies = Vec::new();
        for target in Target::all(caller, &*self.current_view().await?)? {
            let policy = self.describe(&target);
            if target.own.has_documents() || !policy.waits.is_empty() {
                policies.push(policy);
            }
        }
        Ok(ListPoliciesResponse { policies })
    }

    /// The policy of the caller's tenant, or the defaults.
    #[boxed]
    pub async fn get_policy(
        &self,
        caller: &Caller,
        request: GetPolicyRequest,
    ) -> Result<StoredPolicy, Refusal> {
        Ok(self.describe(&self.target(caller, Access::Query, request).await?))
    }

    /// Checks and stores a document. Each node obeys it as soon as its control log has it.
    #[boxed]
    pub async fn apply_policy(
        &self,
        caller: &Caller,
        request: PolicyRequest,
    ) -> Result<StoredPolicy, Refusal> {
        let mut target = self.target(caller, Access::Admin, which(&request)).await?;
        let (expected, policy) = Box::pin(self.proposed(&target, &request.file)).await?;
        caller.audit_detail("policy", serde_json::json!(policy));
        let version = target.document_version();
        if let Some(expected) = expected.filter(|expected| *expected != version) {
            return Err(Refusal::Aborted(format!(
                "version: is {expected}, but the stored policy has {version}; get it again, or leave the version out"
            )));
        }
        if request.confirm_restore {
            caller.require(Access::ClusterAdmin)?;
            caller.audit_detail("confirm_restore", true);
            target.own.confirm_restore();
        }
        self.replace(caller, target, Some(policy)).await
    }

    /// Deletes the caller's document. That of the other author stays.
    #[boxed]
    pub async fn delete_policy(
        &self,
        caller: &Caller,
        request: GetPolicyRequest,
    ) -> Result<StoredPolicy, Refusal> {
        let target = self.target(caller, Access::Admin, request).await?;
        if !target.own.has_documents() {
            let name = target.name();
            return Err(Refusal::NotFound(format!("there is no policy for {name}")));
        }
        self.replace(caller, target, None).await
    }

    /// Lets the retentions apply that policies have shortened. The caller is an operator.
    pub(crate) async fn end_waits(&self, caller: &Caller) -> Result<(), Refusal> {
        let mut ended = Vec::new();
        for mut target in Target::all(caller, &*self.current_view().await?)? {
            if target.own.end_waits() {
                self.store_policy(&mut target).await?;
                tracing::info!(
                    tenant = target.name(),
                    "a shorter retention no longer waits"
                );
                ended.push(target.name().to_owned());
                caller.audit_detail("ended_waits", ended.clone());
            }
        }
        Ok(())
    }

    async fn current_view(&self) -> Result<std::sync::Arc<ControlView>, Refusal> {
        let refreshed = self.parts.node.refresh_control().await;
        refreshed.map_err(Refusal::unavailable)?;
        Ok(self.parts.node.cluster())
    }

    async fn target(
        &self,
        caller: &Caller,
        access: Access,
        request: GetPolicyRequest,
    ) -> Result<Target, Refusal> {
        let tenant = match (request.defaults, access) {
            (false, _) => Some(caller.tenant_for(access)?),
            (true, Access::Admin) => caller.require(Access::ClusterAdmin).map(|()| None)?,
            (true, _) => caller.require(access).map(|()| None)?,
        };
        let mut target = Target::new(caller, &*self.current_view().await?, tenant)?;
        if request.as_tenant {
            if request.defaults {
                let reason = "as_tenant: the defaults have no document of a tenant";
                return Err(Refusal::Invalid(reason.to_owned()));
            }
            target.author = Author::Tenant;
        }
        caller.audit_detail("tenant", target.name());
        caller.audit_detail("author", target.author.as_str());
        Ok(target)
    }

    /// Checks a file. Returns the version that it expects, and its document.
    async fn proposed(
        &self,
        target: &Target,
        file: &str,
    ) -> Result<(Option<u64>, Policy), Refusal> {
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
        compile(&self.engine, policy.rules.iter().collect()).await?;
        if !policy.retention.0.is_empty() && !self.has_lake() {
            return Err(Refusal::Precondition(
                "retention: applies to the lake, and this node has none; use the setting hot_max_age".to_owned(),
            ));
        }
        let next = target.own.with(target.author, Some(policy.clone()));
        let (rules, unit) = (
            next.rules().count(),
            "rules with those of the other document",
        );
        at_most("rules", rules, unit, TENANT_RULES_MAX).map_err(mistake)?;
        if target.author == Author::Tenant {
            let (settings, none) = (self.settings(), Policy::default());
            let layers = target.layers(&settings.bounds).replaced(&next);
            let checked = layers.check(target.own.document(Author::Tenant).unwrap_or(&none));
            checked.map_err(|mistake| Refusal::Forbidden(mistake.0))?;
        }
        Ok((expected, policy))
    }

    /// The object with another document, in which a shorter retention waits.
    fn changed(&self, target: &Target, document: Option<Policy>) -> Result<Stored, Refusal> {
        let (mut next, settings) = (target.own.with(target.author, document), self.settings());
        if next.wait_after(target.layers(&settings.bounds), now_ms())
            && !self.parts.node.delays_retention()
        {
            return Err(Refusal::Precondition(
                "retention: a shorter one needs release 0.1.4 on all nodes; finish the upgrade first".to_owned(),
            ));
        }
        Ok(next)
    }

    async fn replace(
        &self,
        caller: &Caller,
        mut target: Target,
        document: Option<Policy>,
    ) -> Result<StoredPolicy, Refusal> {
        if !self.parts.node.has_policies() {
            return Err(Refusal::Unavailable(
                "policies need release 0.1.3 on all nodes".to_owned(),
            ));
        }
        let is_deleted = document.is_none();
        target.own = self.changed(&target, document)?;
        self.store_policy(&mut target).await?;
        caller.audit_detail("version", target.version);
        // This node's next request obeys it.
        self.parts.node.refresh_control().await.ok();
        let mut stored = self.describe(&target);
        stored.version = if is_deleted { 0 } else { target.version };
        for wait in &stored.waits {
            tracing::warn!(tenant = stored.tenant, "{}", wait.description);
        }
        Ok(stored)
    }

    /// Replaces the version of the object that was read.
    async fn store_policy(&self, target: &mut Target) -> Result<(), Refusal> {
        let of_defaults = TenantId::new(DEFAULTS.0).expect("invariant: it is a valid name");
        let (tenant, name) = target
            .tenant
            .as_ref()
            .map_or((&of_defaults, DEFAULTS.1), |tenant| (tenant, NAME));
        let (objects, key) = (
            self.parts.node.objects(),
            ObjectKey::new(tenant, KIND, name).map_err(refusal)?,
        );
        let changed = match target.own.write() {
            Some(value) => objects.put(key, target.version, value.into()).await,
            None => objects.delete(key, target.version).await.map(|()| 0),
        };
        target.version = changed.map_err(refusal)?;
        target.updated_at_ms = if target.version == 0 { 0 } else { now_ms() };
        Ok(())
    }

    fn describe(&self, target: &Target) -> StoredPolicy {
        let settings = self.settings();
        let layers = target.layers(&settings.bounds);
        let json = |document: &Policy| {
            text(&Policy {
                version: None,
                ..document.clone()
            })
        };
        let (own, author) = (&target.own, target.author);
        StoredPolicy {
            tenant: target.name().to_owned(),
            version: target.document_version(),
            updated_at_ms: target.updated_at_ms,
            policy: json(own.document(author).unwrap_or(&Policy::default())),
            effective: text(&layers.effective()),
            author: author.as_str().to_owned(),
            other_policy: own.other_document(author).map(json).unwrap_or_default(),
            waits: layers.waits(now_ms()),
        }
    }
}
