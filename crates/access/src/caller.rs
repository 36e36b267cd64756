//! The authenticated client of a request or a connection.

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use futures::FutureExt as _;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use serde_json::Value;
use watershed_cluster::Key;
use watershed_schema::TenantId;
use watershed_supervision::boxed;

use crate::audit::{Audit, Denied, Event};
use crate::denial::Denial;
use crate::keyring::{Keyring, Usage};
use crate::now_ms;
use crate::rate::Rates;
use crate::refusal::Refusal;
use crate::rights::{self, AUDIT_TENANT, Access};

/// A client and its tenant. Every operation takes one, and checks the right that it needs.
pub struct Caller {
    pub(crate) keyring: Arc<Keyring>,
    pub(crate) audit: Arc<Audit>,
    /// `None` on an open node.
    pub(crate) key: Option<Arc<Key>>,
    /// The node itself, which acts for a tenant without a key.
    pub(crate) is_internal: bool,
    pub(crate) client: Option<IpAddr>,
    pub(crate) endpoint: &'static str,
    /// The reason why a public key is not valid for this request.
    pub(crate) wrong_origin: Option<Denial>,
    /// The selected tenant, or the reason why there is none. `None` means the key's own.
    pub(crate) tenant: Option<Result<TenantId, Refusal>>,
    pub(crate) usage: OnceLock<Arc<Usage>>,
    /// The audit event of the call, until it is recorded.
    pub(crate) event: Mutex<Option<Box<Event>>>,
}

impl Caller {
    /// Checks that the key is still valid and has the scope, and records its use.
    pub fn require(&self, access: Access) -> Result<(), Refusal> {
        let now_ms = now_ms();
        self.check(access, now_ms)
            .map_err(|denial| self.deny(denial))?;
        if let Some(key) = &self.key {
            let usage = self.usage.get_or_init(|| self.keyring.usage(&key.record));
            usage.touch(now_ms);
        }
        Ok(())
    }

    fn check(&self, access: Access, now_ms: i64) -> Result<(), Denial> {
        if self.is_internal {
            let is_allowed = matches!(access, Access::Query | Access::Ingest);
            return is_allowed.then_some(()).ok_or(Denial::MissingKey);
        }
        self.keyring.expiry(self.key.as_deref(), now_ms)?;
        if let Some(key) = &self.key {
            rights::check_access(&key.record, access)?;
        }
        self.wrong_origin.clone().map_or(Ok(()), Err)
    }

    /// Checks a tenant that the request names, and selects it if it is the first.
    ///
    /// On an open node, an invalid name fails only operations that need a tenant.
    pub fn select_tenant(&mut self, named: Result<TenantId, Refusal>) -> Result<(), Refusal> {
        if let Some(key) = &self.key {
            let tenant = named.as_ref().map_err(Clone::clone)?;
            rights::check_tenant(&key.record, tenant).map_err(|denial| self.deny(denial))?;
        }
        self.tenant.get_or_insert(named);
        Ok(())
    }

    /// Like [`Caller::require`], for an operation on the data of one tenant, which it returns.
    pub fn tenant_for(&self, access: Access) -> Result<TenantId, Refusal> {
        self.require(access)?;
        let tenant = self.tenant()?;
        if matches!(access, Access::Ingest | Access::Edit | Access::Admin)
            && tenant.as_str() == AUDIT_TENANT
        {
            return Err(self.deny(Denial::AuditReadOnly));
        }
        Ok(tenant)
    }

    fn tenant(&self) -> Result<TenantId, Refusal> {
        match (&self.tenant, &self.key) {
            (Some(selected), _) => selected.clone(),
            (None, None) => Ok(TenantId::default()),
            (None, Some(key)) => rights::implied_tenant(&key.record)
                .and_then(|tenant| rights::check_tenant(&key.record, &tenant).map(|()| tenant))
                .map_err(|denial| self.deny(denial)),
        }
    }

    /// Counts a denial in the metrics and the audit log.
    pub(crate) fn deny(&self, denial: Denial) -> Refusal {
        self.count_denial(denial.reason());
        denial.into()
    }

    pub(crate) fn count_denial(&self, reason: &'static str) {
        metrics::counter!("watershed_auth_denied_total", "reason" => reason).increment(1);
        self.audit.count(Denied {
            reason,
            endpoint: Some(self.endpoint),
            key_id: self.key.as_ref().map(|key| key.record.id.clone()),
            client: self.client,
        });
    }

    /// Whether the caller showed a key.
    #[must_use]
    pub fn has_key(&self) -> bool {
        self.key.is_some()
    }

    /// The name of the caller's key.
    #[must_use]
    pub fn key_name(&self) -> Option<&str> {
        self.key.as_ref().map(|key| key.record.name.as_str())
    }

    /// Refuses a key that can do more than ingest, where the client passes it on to others.
    pub fn require_only_ingest(&self) -> Result<(), Refusal> {
        match self
            .key
            .as_ref()
            .is_none_or(|key| key.record.scopes == [rights::INGEST])
        {
            true => Ok(()),
            false => Err(self.deny(Denial::NotOnlyIngest)),
        }
    }

    /// Whether the caller showed a key that web pages have.
    #[must_use]
    pub fn is_public(&self) -> bool {
        (self.key.as_ref()).is_some_and(|key| !key.record.origins.is_empty())
    }

    /// Whether the caller is the node itself.
    #[must_use]
    pub fn is_internal(&self) -> bool {
        self.is_internal
    }

    /// Whether the caller was let in only because the cluster has no key yet.
    #[must_use]
    pub fn is_before_first_key(&self) -> bool {
        !self.has_key() && !self.is_internal && !self.keyring.settings.is_off()
    }

    /// Whether the caller may see the server's storage: an admin of all tenants, or any client of an open node.
    #[must_use]
    pub fn is_operator(&self) -> bool {
        let is_admin =
            |key: &Arc<Key>| rights::check_access(&key.record, Access::ClusterAdmin).is_ok();
        !self.is_internal && self.key.as_ref().is_none_or(is_admin)
    }

    /// Whether the caller has the scope `admin`. A refusal is not counted.
    #[must_use]
    pub fn is_admin(&self) -> bool {
        self.check(Access::Admin, now_ms()).is_ok()
    }

    /// Whether the caller may query a tenant, or all of them for `None`.
    #[must_use]
    pub fn may_query(&self, tenant: Option<&TenantId>) -> bool {
        self.key.as_ref().is_none_or(|key| {
            let is_own = tenant.map_or(rights::has_tenant(&key.record, rights::ALL), |tenant| {
                rights::check_tenant(&key.record, tenant).is_ok()
            });
            is_own && rights::check_access(&key.record, Access::Query).is_ok()
        })
    }

    /// The tenant of a key that has no other.
    #[must_use]
    pub fn only_tenant(&self) -> Option<TenantId> {
        match self.key.as_ref()?.record.tenants.as_slice() {
            [only] if only != rights::ALL => TenantId::new(only).ok(),
            _ => None,
        }
    }

    /// Completes when the caller loses access. For responses and connections that last.
    pub fn ended(&self) -> BoxFuture<'static, Denial> {
        Arc::clone(&self.keyring).ended(self.key.clone()).boxed()
    }

    /// The rate limit of the key, and its single account, whichever tenant it writes to.
    #[must_use]
    pub fn quota(&self) -> Option<(Rates, TenantId)> {
        let quota = self.usage.get()?.quota.clone()?;
        Some((quota, TenantId::new(&self.key.as_ref()?.record.id).ok()?))
    }

    /// Refuses an ingest request while the key is over its rate limit.
    pub fn check_quota(&self) -> Result<(), Refusal> {
        let mut checked = (self.quota()).map_or(Ok(()), |(quota, account)| quota.check(&account));
        if let Err(Refusal::Limited { reason, .. }) = &mut checked {
            *reason = reason.replacen("tenant", "API key", 1);
        }
        checked
    }

    /// Starts the audit event `name` for a call that needs `access`.
    pub fn audited(&self, name: &'static str, access: Access) -> AuditedCall<'_> {
        let mut event = Event::new(name, self.client);
        event.key_id = self.key.as_ref().map(|key| key.record.id.clone());
        event.key_name = self.key.as_ref().map(|key| key.record.name.clone());
        if matches!(access, Access::Edit | Access::Admin)
            && let Ok(tenant) = self.tenant()
        {
            event.detail("tenant", tenant.as_str().into());
        }
        *self.event.lock() = Some(Box::new(event));
        AuditedCall {
            caller: self,
            // An open node knows no caller, so it only logs, except for changes to keys.
            is_stored: self.has_key() || access == Access::KeyAdmin,
        }
    }

    /// Names the person of a call that has no key yet.
    pub(crate) fn audit_name(&self, name: &str) {
        if let Some(event) = self.event.lock().as_mut() {
            event.key_name = Some(name.to_owned());
        }
    }

    /// Adds a member to the `data` of the call's audit event.
    pub fn audit_detail(&self, name: &str, value: impl Into<Value>) {
        if let Some(event) = self.event.lock().as_mut() {
            event.detail(name, value.into());
        }
    }

    /// Keeps the reason of a failure out of the call's audit event, because the request has a secret.
    pub fn audit_no_reason(&self) {
        if let Some(event) = self.event.lock().as_mut() {
            event.hides_reason = true;
        }
    }

    /// Records the call so far as the event `name`, and waits briefly until that is stored.
    #[boxed]
    pub async fn audit_start(&self, name: &'static str) {
        let start = self.event.lock().as_mut().map(|event| event.start(name));
        match start {
            Some(start) if self.has_key() => self.audit.record(&start),
            Some(start) => start.log(),
            None => return,
        }
        self.audit.stored().await;
    }

    /// Marks the call's audit event as failed, for errors that are reported inside a response.
    pub fn audit_failure<'a>(&self, reasons: impl IntoIterator<Item = &'a String>) {
        if let Some(reason) = reasons.into_iter().find(|reason| !reason.is_empty())
            && let Some(event) = self.event.lock().as_mut()
        {
            event.fail(reason);
        }
    }
}

/// Records the call when it is dropped, so that a client cannot avoid the audit by disconnecting.
pub struct AuditedCall<'a> {
    caller: &'a Caller,
    is_stored: bool,
}

impl AuditedCall<'_> {
    /// Records the outcome, and waits briefly until the event is stored.
    pub async fn finish(self, failure: Option<String>) {
        let caller = self.caller;
        if let Some(event) = caller.event.lock().as_mut() {
            match failure {
                Some(reason) => event.fail(&reason),
                None => event.is_finished = true,
            }
        }
        drop(self);
        caller.audit.stored().await;
    }
}

impl Drop for AuditedCall<'_> {
    fn drop(&mut self) {
        match self.caller.event.lock().take() {
            Some(event) if self.is_stored => self.caller.audit.record(&event),
            Some(event) => event.log(),
            None => {}
        }
    }
}
