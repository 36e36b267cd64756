//! The load: senders of all tenants, a subscriber for each, and a reader that looks while things break.

mod eraser;
mod live;
pub(crate) mod otlp;
mod probe;
mod reader;
mod rerouter;
mod sender;
mod subscriber;
mod times;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tokio::task::{JoinHandle, JoinSet};

use crate::checker::Read;
use crate::history::{Clock, History};
use sender::Sender;
pub use subscriber::Followed;
pub use times::Times;

/// The settings of the load.
#[derive(Clone, Debug)]
pub struct Load {
    /// Whose events.
    pub tenants: Vec<String>,
    /// Senders of each tenant.
    pub senders: u64,
    /// Events a second, all senders together.
    pub rate: u64,
    /// Events after which no more are sent.
    pub events_max: u64,
    /// One acknowledged batch in so many is sent once more, as by a sender that missed the answer.
    pub again_once_in: u64,
    /// One batch in so many is given up when its outcome is unknown.
    pub give_up_once_in: u64,
    /// Whether an actor without events is deleted every few seconds.
    pub deletes: bool,
    /// Whether shards are added and tenants spread every few seconds.
    pub reroutes: bool,
    /// Whether subscribers stay away for longer than the hot tier, and each tenant has a live query.
    pub has_absences: bool,
    /// Whether each tenant also has a subscriber for each board, and with absences a second live query.
    pub has_crowd: bool,
}

/// Events of a batch.
const BATCH: u64 = 20;

/// State that senders and readers share.
#[derive(Debug)]
pub struct Shared {
    /// Addresses of the nodes.
    pub endpoints: Vec<String>,
    /// All requests and their outcomes.
    pub history: History,
    /// The time.
    pub clock: Clock,
    /// Of everything that is drawn.
    pub seed: u64,
    times: Times,
    senders_stop: AtomicBool,
    all_stop: AtomicBool,
    /// Answers that were no acknowledgement.
    refused: AtomicU64,
    resent: AtomicU64,
    reroutings: AtomicU64,
}

impl Shared {
    /// Of a run that begins now.
    #[must_use]
    pub fn new(endpoints: Vec<String>, seed: u64, times: Times) -> Self {
        Self {
            endpoints,
            history: History::default(),
            clock: Clock::start(),
            seed,
            times,
            senders_stop: AtomicBool::new(false),
            all_stop: AtomicBool::new(false),
            refused: AtomicU64::new(0),
            resent: AtomicU64::new(0),
            reroutings: AtomicU64::new(0),
        }
    }

    /// Attempts that ended without an acknowledgement.
    #[must_use]
    pub fn refused(&self) -> u64 {
        self.refused.load(Ordering::Relaxed)
    }

    /// Requests to change the routing that succeeded.
    #[must_use]
    pub fn reroutings(&self) -> u64 {
        self.reroutings.load(Ordering::Relaxed)
    }

    /// Acknowledged batches that were sent once more.
    #[must_use]
    pub fn resent(&self) -> u64 {
        self.resent.load(Ordering::Relaxed)
    }
}

/// A load that runs.
#[derive(Debug)]
pub struct Workload {
    shared: Arc<Shared>,
    senders: JoinSet<()>,
    subscribers: Vec<Arc<Followed>>,
    following: JoinSet<()>,
    reader: JoinHandle<Vec<Read>>,
}

const STOP_DEADLINE: Duration = Duration::from_secs(20);

impl Workload {
    /// Starts senders, subscribers and the reader.
    #[must_use]
    pub fn start(load: &Load, shared: &Arc<Shared>) -> Self {
        let (mut senders, mut following, mut subscribers) =
            (JoinSet::new(), JoinSet::new(), Vec::new());
        let count = load.senders * load.tenants.len() as u64;
        let pause = Duration::from_micros(1_000_000 * BATCH * count / load.rate.max(1));
        for (place, tenant) in (0..).zip(&load.tenants) {
            for number in 0..load.senders {
                let id = place * load.senders + number;
                senders.spawn(Sender::new(id, tenant, load, Arc::clone(shared)).run(pause));
            }
            let boards = (0..otlp::BOARDS).map(|board| format!("attributes.board = 'r{board}'"));
            let crowd = (load.has_crowd).then(|| ("crowd", place + (1 << 16), boards.collect()));
            let plain = ("subscription", place, vec![String::new()]);
            for (reader, first, conditions) in [plain].into_iter().chain(crowd) {
                let followed = Arc::new(Followed::new(reader, tenant));
                for (condition, number) in conditions
                    .into_iter()
                    .zip((first..).step_by(load.tenants.len()))
                {
                    let (own, shared) = (Arc::clone(&followed), Arc::clone(shared));
                    following.spawn(subscriber::follow(
                        own,
                        condition,
                        number,
                        load.has_absences,
                        shared,
                    ));
                }
                if load.has_absences {
                    following.spawn(live::follow(
                        Arc::clone(&followed),
                        place,
                        Arc::clone(shared),
                    ));
                }
                subscribers.push(followed);
            }
        }
        if load.deletes {
            following.spawn(eraser::run(load.tenants.clone(), Arc::clone(shared)));
        }
        if load.reroutes {
            following.spawn(rerouter::run(load.tenants.clone(), Arc::clone(shared)));
        }
        let reader = tokio::spawn(reader::read_on(load.tenants.clone(), Arc::clone(shared)));
        Self {
            shared: Arc::clone(shared),
            senders,
            subscribers,
            following,
            reader,
        }
    }

    /// Starts a probe for each tenant on each node.
    pub fn start_probes(&mut self, load: &Load) {
        let mut sender = load.senders * load.tenants.len() as u64;
        for tenant in &load.tenants {
            for endpoint in &self.shared.endpoints {
                self.senders.spawn(probe::run(
                    sender,
                    tenant.clone(),
                    endpoint.clone(),
                    Arc::clone(&self.shared),
                ));
                sender += 1;
            }
        }
    }

    /// The number of running senders.
    #[must_use]
    pub fn senders(&mut self) -> u64 {
        while self.senders.try_join_next().is_some() {}
        self.senders.len() as u64
    }

    /// Ends the senders; what they sent goes on to the subscribers.
    pub async fn stop_senders(&mut self) {
        self.shared.senders_stop.store(true, Ordering::Relaxed);
        let all = async { while self.senders.join_next().await.is_some() {} };
        drop(tokio::time::timeout(STOP_DEADLINE, all).await);
        self.senders.abort_all();
    }

    /// The subscriptions and the events that they have received.
    #[must_use]
    pub fn subscribers(&self) -> &[Arc<Followed>] {
        &self.subscribers
    }

    /// Ends the rest; what was read during the load, and what each subscription saw.
    pub async fn stop(mut self) -> (Vec<Read>, Vec<Arc<Followed>>) {
        self.shared.all_stop.store(true, Ordering::Relaxed);
        self.following.shutdown().await;
        let during = tokio::time::timeout(STOP_DEADLINE, self.reader).await;
        (
            during.ok().and_then(Result::ok).unwrap_or_default(),
            self.subscribers,
        )
    }
}
