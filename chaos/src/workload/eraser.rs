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
const DEADLINE: Duration = Duration::from_secs(15);

pub(super) async fn run(tenants: Vec<String>, shared: Arc<Shared>) {
    let (mut random, mut done) = (Random::new(shared.seed, STREAM), 0);
    while !shared.senders_stop.load(Ordering::Relaxed) {
        let endpoint = &shared.endpoints[random.place(shared.endpoints.len())];
        let tenant = &tenants[random.place(tenants.len())];
        let delete = async {
            let client = Client::connect(endpoint).await?.with_tenant(tenant)?;
            client.delete_rows(Some("absent")).await
        };
        if let Ok(Ok(steps)) = timeout(DEADLINE, delete).await {
            done += usize::from(steps.iter().all(|step| step.failed.is_empty()));
        }
        sleep(PAUSE).await;
    }
    print_note(&format!("{done} deletions succeeded during the load"));
}
