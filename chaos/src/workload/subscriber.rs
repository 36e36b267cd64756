//! One subscription that lives through everything: it goes from node to node with its resume token.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::StreamExt as _;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep, timeout};
use watershed_client::{Client, Filter, Item, Start};

use super::Shared;
use crate::checker::{Moment, Read, Row};
use crate::random::Random;
use crate::span_id::id_of;

const STREAM: u64 = 2 << 8;
/// A node that has nothing for so long is left: it may be frozen or cut off.
const SILENCE_FIRST: Duration = Duration::from_secs(3);
/// The time doubles until events arrive. A crowd that all leaves a queue before its turn never catches up.
const SILENCE_MAX: Duration = Duration::from_secs(24);
const CONNECT_DEADLINE: Duration = Duration::from_secs(2);
const ABSENCE_MAX: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(200);

/// The events that a subscription received.
#[derive(Debug)]
pub struct Followed {
    reader: &'static str,
    tenant: String,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    rows: Vec<Row>,
    gaps: Vec<String>,
    /// Errors that are no lost connection, and how often each came.
    errors: BTreeMap<String, u64>,
    resumed: u64,
    resumed_from_lake: u64,
    live_count: Option<usize>,
}

impl Followed {
    pub(super) fn new(reader: &'static str, tenant: &str) -> Self {
        Self {
            reader,
            tenant: tenant.to_owned(),
            state: Mutex::default(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Whose events.
    #[must_use]
    pub fn tenant(&self) -> &str {
        &self.tenant
    }

    /// The number of events received.
    #[must_use]
    pub fn count(&self) -> usize {
        self.state().rows.len()
    }

    /// The number of times that it resumed from its token.
    #[must_use]
    pub fn resumed(&self) -> u64 {
        self.state().resumed
    }

    /// The number of times that it stayed away until its position had left the hot tier.
    #[must_use]
    pub fn resumed_from_lake(&self) -> u64 {
        self.state().resumed_from_lake
    }

    /// The events in the windows of the tenant's live query and the late ones, if it has one.
    #[must_use]
    pub fn live_count(&self) -> Option<usize> {
        self.state().live_count
    }

    pub(super) fn set_live_count(&self, count: usize) {
        self.state().live_count = Some(count);
    }

    /// Unexpected errors and gaps that the server reported.
    #[must_use]
    pub fn complaints(&self) -> Vec<String> {
        let state = self.state();
        let errors = state
            .errors
            .iter()
            .map(|(error, times)| format!("{error} ({times} times)"));
        errors
            .chain(state.gaps.iter().cloned())
            .map(|report| format!("{} of {}: {report}", self.reader, self.tenant))
            .collect()
    }

    /// For the checker.
    #[must_use]
    pub fn read(&self) -> Read {
        let rows = self.state().rows.clone();
        Read {
            reader: self.reader.to_owned(),
            tenant: self.tenant.clone(),
            moment: Moment::Final,
            rows,
        }
    }

    fn take(&self, item: Item) -> Start {
        let mut state = self.state();
        if let Some(lost) = item.lost {
            state
                .gaps
                .push(format!("a gap in shard {}: {lost:?}", item.shard));
        }
        let row = |(seq, id): (u64, Option<u64>)| Row {
            id: id.unwrap_or(u64::MAX),
            shard: item.shard,
            seq,
        };
        let seen = item
            .events
            .into_iter()
            .map(|(seq, event)| (seq, event.span_id.as_deref().and_then(id_of)));
        state.rows.extend(seen.map(row));
        Start::Token(item.resume_token)
    }

    pub(super) fn complain(&self, error: String) {
        *self.state().errors.entry(error).or_default() += 1;
    }
}

/// Follows until the run is over. Several may fill one [`Followed`], if each event meets one of their conditions.
pub(super) async fn follow(
    followed: Arc<Followed>,
    where_sql: String,
    number: u64,
    stays_away: bool,
    shared: Arc<Shared>,
) {
    let mut random = Random::new(shared.seed, STREAM + number);
    let filter = Filter {
        where_sql,
        ..Filter::default()
    };
    let (mut start, mut silence) = (Start::Earliest, SILENCE_FIRST);
    while !shared.all_stop.load(Ordering::Relaxed) {
        let endpoint = &shared.endpoints[random.place(shared.endpoints.len())];
        // It leaves a good node, too: going on elsewhere must always work.
        let leaves = Instant::now() + Duration::from_secs(random.between(4, 12));
        if let Ok(Ok(client)) = timeout(CONNECT_DEADLINE, Client::connect(endpoint)).await {
            let client = client
                .with_tenant(&followed.tenant)
                .expect("invariant: a tenant's name is ASCII");
            follow_one(
                &followed,
                &client,
                &filter,
                &mut start,
                &mut silence,
                leaves,
            )
            .await;
            if stays_away && random.once_in(3) {
                timeout(ABSENCE_MAX, stay_away(&followed, &client, &shared))
                    .await
                    .ok();
            }
        }
        sleep(PAUSE).await;
    }
}

/// Waits until the event after its last one has left the hot tier, or the load ends.
async fn stay_away(followed: &Followed, client: &Client, shared: &Shared) {
    let last = followed.state().rows.last().map(|row| (row.shard, row.seq));
    while let Some((shard, seq)) = last.filter(|_| !shared.senders_stop.load(Ordering::Relaxed)) {
        let shards = client.status().await.unwrap_or_default().shards;
        if shards
            .iter()
            .any(|it| it.shard == shard && it.trimmed_seq > seq + 1)
        {
            followed.state().resumed_from_lake += 1;
            return;
        }
        sleep(5 * PAUSE).await;
    }
}

async fn follow_one(
    followed: &Followed,
    client: &Client,
    filter: &Filter,
    start: &mut Start,
    silence: &mut Duration,
    leaves: Instant,
) {
    followed.state().resumed += 1;
    let mut stream = client.subscribe(filter.clone(), start.clone());
    while Instant::now() < leaves {
        match timeout(*silence, stream.next()).await {
            Ok(Some(Ok(item))) => {
                if !item.events.is_empty() {
                    *silence = SILENCE_FIRST;
                }
                *start = followed.take(item);
            }
            Ok(Some(Err(error))) => return followed.complain(error.to_string()),
            Ok(None) => return,
            Err(_) => {
                *silence = SILENCE_MAX.min(*silence * 2);
                return;
            }
        }
    }
}
