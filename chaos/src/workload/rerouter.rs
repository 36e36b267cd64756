//! Changes the routing again and again: 16 shards, a tenant on 8 of them, then any tenant on any number.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{sleep, timeout};
use watershed_client::Client;

use super::Shared;
use crate::random::Random;
use crate::shell::print_note;

const STREAM: u64 = 8 << 8;
const DEADLINE: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug)]
enum Change {
    Shards(u32),
    /// The index of a tenant, and its number of shards.
    Spread(usize, u32),
}

const GROWTH: [Change; 5] = [
    Change::Spread(0, 2),
    Change::Shards(7),
    Change::Spread(0, 4),
    Change::Shards(16),
    Change::Spread(0, 8),
];

/// Repeats each change until it succeeds. A spread fails while the shards that it needs are not in use.
pub(super) async fn run(tenants: Vec<String>, shared: Arc<Shared>) {
    let (mut random, mut done) = (Random::new(shared.seed, STREAM), 0);
    while !shared.senders_stop.load(Ordering::Relaxed) {
        let longest_ms = if done < GROWTH.len() { 3_000 } else { 15_000 };
        sleep(Duration::from_millis(random.between(200, longest_ms))).await;
        let count = u32::try_from(random.between(1, 9)).unwrap_or(1);
        let any = Change::Spread(random.place(tenants.len()), count);
        let change = GROWTH.get(done).copied().unwrap_or(any);
        let endpoint = &shared.endpoints[random.place(shared.endpoints.len())];
        let request = async {
            let cluster = Client::connect(endpoint).await?.cluster();
            match change {
                Change::Shards(count) => cluster.set_shards(count).await,
                Change::Spread(tenant, count) => cluster.spread(&tenants[tenant], count).await,
            }
        };
        if let Ok(Ok(())) = timeout(DEADLINE, request).await {
            print_note(&format!("routing: {change:?}"));
            shared.reroutings.fetch_add(1, Ordering::Relaxed);
            done += 1;
        }
    }
}
