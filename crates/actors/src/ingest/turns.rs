//! Decides which job runs on which ingest actor.
//!
//! As many jobs as cores run at a time. A sender that has no running job gets a spare actor at once,
//! so it never waits for the jobs of others, however slow they are.

use std::collections::{BTreeMap, VecDeque};

use watershed_schema::TenantId;

/// The senders that share their turns.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sender {
    pub tenant: TenantId,
    /// Public keys are not secret, so their requests must not delay the tenant's others.
    pub is_public: bool,
}

struct Queue<J> {
    running: usize,
    /// The value of `Turns::started` when its last job started.
    last_turn: u64,
    waiting: VecDeque<J>,
}

pub(super) struct Turns<A, J> {
    cores: usize,
    /// The last one has worked most recently.
    idle: Vec<A>,
    /// Of the senders that have jobs.
    queues: BTreeMap<Sender, Queue<J>>,
    running: usize,
    started: u64,
}

impl<A, J> Turns<A, J> {
    pub(super) fn new(cores: usize) -> Self {
        Self {
            cores,
            idle: Vec::new(),
            queues: BTreeMap::new(),
            running: 0,
            started: 0,
        }
    }

    pub(super) fn add_idle(&mut self, actor: A) {
        self.idle.push(actor);
    }

    pub(super) fn is_backlogged(&self, sender: &Sender) -> bool {
        (self.queues.get(sender)).is_some_and(|queue| !queue.waiting.is_empty())
    }

    /// Returns the job with an idle actor if it may start. Otherwise it waits.
    pub(super) fn arrive(&mut self, sender: &Sender, job: J) -> Option<(A, J)> {
        let queue = self.queues.entry(sender.clone()).or_insert_with(|| Queue {
            running: 0,
            last_turn: self.started,
            waiting: VecDeque::new(),
        });
        queue.waiting.push_back(job);
        if self.idle.is_empty() || (queue.running > 0 && self.running >= self.cores) {
            return None;
        }
        self.start(sender)
            .and_then(|job| Some((self.idle.pop()?, job)))
    }

    /// Ends a job of `sender`, and returns the next job for its actor.
    pub(super) fn finish(&mut self, sender: &Sender) -> Option<J> {
        let queue = self.queues.get_mut(sender)?;
        queue.running -= 1;
        self.running -= 1;
        if queue.running == 0 && queue.waiting.is_empty() {
            self.queues.remove(sender);
        }
        let waiting = (self.queues.iter()).filter(|(_, queue)| !queue.waiting.is_empty());
        let (next, queue) = waiting.min_by_key(|(_, queue)| (queue.running, queue.last_turn))?;
        if queue.running > 0 && self.running >= self.cores {
            return None;
        }
        self.start(&next.clone())
    }

    fn start(&mut self, sender: &Sender) -> Option<J> {
        let queue = self.queues.get_mut(sender)?;
        self.started += 1;
        self.running += 1;
        queue.running += 1;
        queue.last_turn = self.started;
        queue.waiting.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sender(tenant: usize) -> Sender {
        Sender {
            tenant: TenantId::new(&format!("t{tenant}")).unwrap(),
            is_public: false,
        }
    }

    #[test]
    fn senders_take_turns_when_all_actors_are_busy() {
        let mut turns = Turns::new(1);
        turns.add_idle(());
        let started = [0, 0, 0, 1, 1, 2].map(|tenant| turns.arrive(&sender(tenant), tenant));
        assert_eq!(started.iter().flatten().count(), 1);
        let order = std::iter::successors(Some(0), |last| turns.finish(&sender(*last)));
        let order = Vec::from_iter(order);
        assert_eq!(order, [0, 0, 1, 2, 0, 1]);
        assert!(turns.queues.is_empty());
    }

    #[test]
    fn job_waits_only_for_its_own_sender_or_for_an_actor() {
        const CORES: usize = 2;
        const ACTORS: usize = 5;
        let (mut random, mut turns) = (fastrand::Rng::with_seed(1), Turns::new(CORES));
        (0..ACTORS).for_each(|actor| turns.add_idle(actor));
        let (mut busy, mut waiting) = (Vec::new(), [0; 6]);
        for _ in 0..20_000 {
            let started = if busy.is_empty() || random.u8(..10) < 4 {
                let tenant = random.usize(..waiting.len());
                waiting[tenant] += 1;
                turns.arrive(&sender(tenant), tenant)
            } else {
                let (actor, tenant) = busy.swap_remove(random.usize(..busy.len()));
                let next = turns.finish(&sender(tenant));
                if next.is_none() {
                    turns.add_idle(actor);
                }
                next.map(|tenant| (actor, tenant))
            };
            if let Some((actor, tenant)) = started {
                assert!(busy.iter().all(|(other, _)| *other != actor));
                assert!(busy.len() < CORES || busy.iter().all(|(_, other)| *other != tenant));
                waiting[tenant] -= 1;
                busy.push((actor, tenant));
            }
            for tenant in (0..waiting.len()).filter(|tenant| waiting[*tenant] > 0) {
                let is_running = busy.iter().any(|(_, other)| *other == tenant);
                assert!(busy.len() == ACTORS || is_running && busy.len() >= CORES);
                assert!(turns.is_backlogged(&sender(tenant)));
            }
        }
    }
}
