//! Deletes an actor without events again and again: the logs are trimmed, and no event may disappear.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{sleep, timeout};
use watershed_client::Client;

use super::Shared;
use crate::random::Random;
use crate::shell::print_note;

const STREAM: u64 = 7 << 8;
const PAUSE: Duration = Duration::from_secs(3);
/// A node that has not answered for so long is left: it may be frozen or cut off.
const DEADLINE_FIRST: Duration = Duration::from_secs(15);
/// The time doubles whenever it passes. A deletion that is left before its job is stored trims nothing.
const DEADLINE_MAX: Duration = Duration::from_secs(120);

pub(super) async fn run(tenants: Vec<String>, shared: Arc<Shared>) {
    let (mut random, mut done) = (Random::new(shared.seed, STREAM), 0);
    let mut deadline = DEADLINE_FIRST;
    while !shared.senders_stop.load(Ordering::Relaxed) {
        let endpoint = &shared.endpoints[random.place(shared.endpoints.len())];
        let tenant = &tenants[random.place(tenants.len())];
        let delete = async {
            let client = Client::connect(endpoint).await?.with_tenant(tenant)?;
            client.delete_rows(Some("absent")).await
        };
        match timeout(deadline, delete).await {
            Ok(Ok(steps)) => done += usize::from(steps.iter().all(|step| step.failed.is_empty())),
            Ok(Err(_)) => {}
            Err(_) => {
                print_note(&format!("a deletion took longer than {deadline:?}"));
                deadline = DEADLINE_MAX.min(deadline * 2);
            }
        }
        sleep(PAUSE).await;
    }
    print_note(&format!("{done} deletions succeeded during the load"));
}
