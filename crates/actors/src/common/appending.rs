//! The requests that this node is appending, whose parts reach the shards at different times.

use std::collections::BTreeSet;

use tokio::sync::watch;
use watershed_schema::TenantId;

#[derive(Default)]
pub(crate) struct Appending(watch::Sender<Requests>);

#[derive(Default)]
struct Requests {
    next: u64,
    open: BTreeSet<(TenantId, u64)>,
}

/// A request, until it is dropped.
pub(crate) struct Open<'a>(&'a Appending, (TenantId, u64));

impl Appending {
    pub(crate) fn begin(&self, tenant: &TenantId) -> Open<'_> {
        let mut key = (tenant.clone(), 0);
        self.0.send_if_modified(|requests| {
            key.1 = requests.next;
            requests.next += 1;
            requests.open.insert(key.clone());
            false
        });
        Open(self, key)
    }

    /// Waits for the tenant's requests that have begun, but not for later ones.
    pub(crate) async fn finished(&self, tenant: &TenantId) {
        let begun = (tenant.clone(), 0)..(tenant.clone(), self.0.borrow().next);
        let is_done = |now: &Requests| now.open.range(begun.clone()).next().is_none();
        drop(self.0.subscribe().wait_for(is_done).await);
    }
}

impl Drop for Open<'_> {
    fn drop(&mut self) {
        let Self(Appending(requests), key) = self;
        requests.send_if_modified(|now| now.open.remove(key) && requests.receiver_count() > 0);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn only_earlier_requests_of_the_tenant_are_waited_for() {
        let (appending, ours) = (Appending::default(), TenantId::default());
        let _other = appending.begin(&TenantId::new("acme").unwrap());
        let earlier = appending.begin(&ours);
        let mut finished = Box::pin(appending.finished(&ours));
        assert_eq!((&mut finished).now_or_never(), None);
        let _later = appending.begin(&ours);
        drop(earlier);
        assert_eq!(finished.now_or_never(), Some(()));
    }
}
