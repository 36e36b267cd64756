//! Counts the new events of each tenant that this node has accepted in the last minute.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use watershed_schema::TenantId;
use watershed_schema::proto::PeerRate;

const SLOT: Duration = Duration::from_secs(5);
const SLOTS: usize = 12;
/// The tenants in a report. Once the busiest are spread, the next ones still have to be seen.
const REPORTED_MAX: usize = 100;

pub(crate) struct Rates(Mutex<Window>);

struct Window {
    /// The start of the newest slot.
    since: Instant,
    /// The events in each slot, newest first.
    tenants: HashMap<TenantId, [u64; SLOTS]>,
}

impl Rates {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(Window {
            since: Instant::now(),
            tenants: HashMap::new(),
        }))
    }

    pub(crate) fn add(&self, tenant: &TenantId, events: u64) {
        let mut window = self.0.lock();
        window.advance();
        window.tenants.entry(tenant.clone()).or_default()[0] += events;
    }

    /// The busiest tenants.
    pub(crate) fn report(&self) -> Vec<PeerRate> {
        let mut window = self.0.lock();
        window.advance();
        let mut sums = Vec::from_iter(
            window
                .tenants
                .iter()
                .map(|(tenant, slots)| (slots.iter().sum(), tenant)),
        );
        if sums.len() > REPORTED_MAX {
            sums.select_nth_unstable_by(REPORTED_MAX, |one, other| other.cmp(one));
            sums.truncate(REPORTED_MAX);
        }
        let rate = |(events, tenant): (u64, &TenantId)| PeerRate {
            tenant: tenant.as_str().to_owned(),
            events,
        };
        sums.into_iter().map(rate).collect()
    }
}

impl Window {
    fn advance(&mut self) {
        while self.since.elapsed() >= SLOT {
            self.since += SLOT;
            self.tenants.retain(|_, slots| {
                slots.rotate_right(1);
                slots[0] = 0;
                *slots != [0; SLOTS]
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn report_has_the_last_minute_of_the_busiest_tenants() {
        let (rates, tenant) = (Rates::new(), |number| {
            TenantId::new(&format!("t{number}")).unwrap()
        });
        (1..=300).for_each(|number| rates.add(&tenant(number), number));
        tokio::time::advance(Duration::from_secs(50)).await;
        rates.add(&tenant(1), 1_000);
        let events =
            || std::collections::BTreeSet::from_iter(rates.report().iter().map(|rate| rate.events));
        assert!(events().into_iter().eq((202..=300).chain([1_001])));
        tokio::time::advance(Duration::from_secs(10)).await;
        assert_eq!(events(), [1_000].into());
        tokio::time::advance(Duration::from_secs(50)).await;
        assert_eq!(events(), [].into());
    }
}
