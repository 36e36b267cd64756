//! The caller of the current request, as a task-local value.
//!
//! It is set while the handler runs and while the response body is polled. A spawned task does not
//! inherit it, so call these functions before spawning.

use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use serde_json::Value;
use watershed_cluster::Key;
use watershed_schema::TenantId;

use super::audit::Event;
use super::denial::Denial;
use super::endpoints::Access;
use super::keyring::{Keyring, Usage};
use super::rights;
use crate::rate::Rates;
use crate::refusal::Refusal;

tokio::task_local! {
    pub(super) static CALLER: Arc<Caller>;
}

pub(super) struct Caller {
    pub(super) keyring: Arc<Keyring>,
    /// `None` on an open node.
    pub(super) key: Option<Arc<Key>>,
    pub(super) usage: Option<Arc<Usage>>,
    /// The audit event of the call, until it is recorded.
    pub(super) event: Mutex<Option<Box<Event>>>,
}

impl Caller {
    pub(super) fn ended(&self) -> BoxFuture<'static, Denial> {
        Arc::clone(&self.keyring).ended(self.key.clone()).boxed()
    }
}

fn with_caller<T>(read: impl FnOnce(&Caller) -> Option<T>) -> Option<T> {
    CALLER.try_with(|caller| read(caller)).ok().flatten()
}

/// Whether the caller may see the server's storage: an admin of all tenants, or anyone on an open node.
pub(crate) fn is_operator() -> bool {
    let is_admin = |key: &Arc<Key>| rights::check_access(&key.record, Access::ClusterAdmin).is_ok();
    with_caller(|caller| Some(caller.key.as_ref().is_none_or(is_admin))).unwrap_or(false)
}

/// The cause of a storage failure, which may name files and other tenants. Only operators get it.
pub(crate) fn disclose(summary: &str, cause: String) -> String {
    if cause.is_empty() || is_operator() {
        return cause;
    }
    format!("{summary}; the node's log has the cause")
}

/// A key has a limiter of its own with a single account, whichever tenant it writes to.
fn with_quota<T>(apply: impl FnOnce(&Rates, &TenantId) -> T) -> Option<T> {
    with_caller(|caller| {
        let quota = caller.usage.as_ref()?.quota.as_ref()?;
        Some(apply(
            quota,
            &TenantId::new(&caller.key.as_ref()?.record.id).ok()?,
        ))
    })
}

/// Refuses an ingest request while its key is over its rate limit.
pub(crate) fn check_quota() -> Result<(), Refusal> {
    let mut checked = with_quota(Rates::check).unwrap_or(Ok(()));
    if let Err(Refusal::Limited { reason, .. }) = &mut checked {
        *reason = reason.replacen("tenant", "API key", 1);
    }
    checked
}

/// The rate limit of the request's key, and the account to charge.
pub(crate) fn quota() -> Option<(Rates, TenantId)> {
    with_quota(|quota, account| (quota.clone(), account.clone()))
}

/// Adds a member to the `data` of the call's audit event.
pub(crate) fn audit_detail(name: &str, value: impl Into<Value>) {
    with_caller(|caller| {
        caller
            .event
            .lock()
            .as_mut()
            .map(|event| event.detail(name, value.into()))
    });
}

/// Marks the call's audit event as failed, for errors that are reported inside a response.
pub(crate) fn audit_failure<'a>(reasons: impl IntoIterator<Item = &'a String>) {
    if let Some(reason) = reasons.into_iter().find(|reason| !reason.is_empty()) {
        with_caller(|caller| caller.event.lock().as_mut().map(|event| event.fail(reason)));
    }
}

/// Completes when the caller loses access. For connections that outlive their response.
pub(crate) fn access_ended() -> BoxFuture<'static, Denial> {
    with_caller(|caller| Some(caller.ended()))
        .unwrap_or_else(|| std::future::ready(Denial::MissingKey).boxed())
}
