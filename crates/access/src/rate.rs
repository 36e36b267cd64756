//! Rate limits of tenants.
//!
//! The events of a request are known only after decoding, but it must be refused before. A request
//! is therefore admitted while its tenant is not in debt and is charged afterwards, so a tenant can
//! exceed its limit by one request.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use watershed_schema::TenantId;

use crate::refusal::{Refusal, Spent};

/// Tenants that are remembered; beyond, those without debt are forgotten.
const TENANTS_MAX: usize = 10_000;
/// The longest retry time, however large the debt.
const RETRY_MAX: Duration = Duration::from_secs(60);

/// The limits of a tenant; 0 means none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rate {
    /// Events a second.
    pub events: u64,
    /// Bytes a second, uncompressed.
    pub bytes: u64,
}

/// A limit, and the debts of all tenants. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Rates(Arc<Inner>, Rate);

#[derive(Debug)]
struct Inner {
    /// So much may be sent at once after a rest.
    burst: Duration,
    debts: Mutex<HashMap<TenantId, Debt>>,
}

/// When everything that was sent would be paid off.
#[derive(Clone, Copy, Debug)]
struct Debt {
    events: Instant,
    bytes: Instant,
}

impl Rates {
    pub fn new(rate: Rate, burst: Duration) -> Self {
        let debts = Mutex::default();
        Self(Arc::new(Inner { burst, debts }), rate)
    }

    /// The same debts, under another limit.
    #[must_use]
    pub fn at(&self, rate: Rate) -> Self {
        Self(Arc::clone(&self.0), rate)
    }

    /// Admits a request, or refuses it with a retry time.
    pub fn check(&self, tenant: &TenantId) -> Result<(), Refusal> {
        let rate = self.1;
        let debts = self.0.debts.lock();
        let Some(debt) = debts.get(tenant) else {
            return Ok(());
        };
        let now = Instant::now();
        for (what, limit, paid_off) in [
            ("events", rate.events, debt.events),
            ("bytes", rate.bytes, debt.bytes),
        ] {
            let over = paid_off.saturating_duration_since(now + self.0.burst);
            if limit > 0 && !over.is_zero() {
                return Err(self.refusal(tenant, what, limit, over.min(RETRY_MAX)));
            }
        }
        Ok(())
    }

    fn refusal(
        &self,
        tenant: &TenantId,
        what: &'static str,
        limit: u64,
        retry_after: Duration,
    ) -> Refusal {
        let reason = format!(
            "tenant {} sends more than {limit} {what} a second",
            tenant.as_str()
        );
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "a quota for people"
        )]
        let quota = (limit as f64 * self.0.burst.as_secs_f64()) as u64;
        Refusal::Limited {
            reason,
            retry_after,
            spent: Spent {
                what,
                quota,
                window: self.0.burst,
            },
        }
    }

    /// Charges a request to its tenant.
    pub fn spent(&self, tenant: &TenantId, events: u64, bytes: usize) {
        let rate = self.1;
        if rate == Rate::default() {
            return;
        }
        let now = Instant::now();
        let mut debts = self.0.debts.lock();
        if debts.len() >= TENANTS_MAX {
            debts.retain(|_, debt| debt.events.max(debt.bytes) > now);
        }
        let debt = debts.entry(tenant.clone()).or_insert(Debt {
            events: now,
            bytes: now,
        });
        debt.events = debt.events.max(now) + time_for(events, rate.events);
        debt.bytes = debt.bytes.max(now) + time_for(bytes as u64, rate.bytes);
    }
}

fn time_for(amount: u64, rate: u64) -> Duration {
    if rate == 0 {
        Duration::ZERO
    } else {
        Duration::from_secs_f64(amount as f64 / rate as f64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rates() -> Rates {
        Rates::new(
            Rate {
                events: 100,
                bytes: 1_000_000,
            },
            Duration::from_secs(2),
        )
    }

    fn tenant(name: &str) -> TenantId {
        TenantId::new(name).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_tenant_in_debt_waits_and_the_others_do_not() {
        let (rates, noisy) = (rates(), tenant("noisy"));
        rates.spent(&noisy, 200, 0);
        assert_eq!(rates.check(&noisy), Ok(()), "a burst of two seconds");
        rates.spent(&noisy, 300, 0);
        let Err(Refusal::Limited {
            reason,
            retry_after,
            spent,
        }) = rates.check(&noisy)
        else {
            panic!("through")
        };
        assert_eq!(reason, "tenant noisy sends more than 100 events a second");
        assert_eq!(
            (retry_after, spent.what, spent.quota),
            (Duration::from_secs(3), "events", 200)
        );
        assert_eq!(rates.check(&tenant("other")), Ok(()));
        tokio::time::advance(Duration::from_secs(3)).await;
        assert_eq!(rates.check(&noisy), Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn bytes_count_too_and_who_has_no_limit_is_free() {
        let rates = rates();
        rates.spent(&tenant("big"), 1, 500_000_000);
        let Err(Refusal::Limited {
            retry_after, spent, ..
        }) = rates.check(&tenant("big"))
        else {
            panic!("through")
        };
        assert_eq!((retry_after, spent.what), (RETRY_MAX, "bytes"));
        let rates = rates.at(Rate::default());
        rates.spent(&tenant("free"), u64::from(u32::MAX), 1 << 40);
        assert_eq!(rates.check(&tenant("free")), Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn tenants_without_debt_are_forgotten() {
        let rates = rates();
        for number in 0..TENANTS_MAX {
            rates.spent(&tenant(&format!("t{number}")), 1, 1);
        }
        tokio::time::advance(Duration::from_secs(1)).await;
        rates.spent(&tenant("one-more"), 1, 1);
        assert_eq!(rates.0.debts.lock().len(), 1);
    }
}
