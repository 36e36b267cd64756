//! One running query for all subscribers that have the same. It goes on as fast as the fastest of them reads.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use arrow::array::RecordBatch;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::task::AbortOnDropHandle;
use watershed_actors::{Deletions, Turn};
use watershed_memory::{Purpose, Reservation};

use super::{Live, bytes_of};
use crate::token::LivePlace;

/// The updates that it keeps for slower subscribers. The newest stays whatever its size is.
const UPDATES_MAX: usize = 256;
const BYTES_MAX: usize = 1 << 20;

/// The feed of the subscribers of one query, while any of them follows it.
#[derive(Default)]
pub(crate) struct Group(pub(super) Mutex<Weak<Feed>>);

pub(super) struct Feed {
    log: Arc<Log>,
    _task: AbortOnDropHandle<()>,
}

pub(super) struct Update {
    pub(super) rows: Vec<RecordBatch>,
    pub(super) place: LivePlace,
    pub(super) deletions: Deletions,
    memory: Reservation,
}

#[derive(Default)]
struct Log {
    state: Mutex<State>,
    /// Notified when a subscriber has had all updates.
    wanted: Notify,
}

#[derive(Default)]
struct State {
    /// The place before the oldest update, if a subscriber may join there, and the number of that update.
    start: Option<LivePlace>,
    first: usize,
    updates: VecDeque<Arc<Update>>,
    waiting: Vec<Turn>,
    has_ended: bool,
}

/// The next update of a subscriber.
pub(super) enum Next {
    Update(Arc<Update>),
    /// Its turn will come with the update.
    Later,
    /// It must compute the update itself.
    Gone,
}

impl Feed {
    pub(super) fn start(mut live: Box<Live>) -> Self {
        let log = Arc::new(Log::default());
        log.state.lock().start = Some(live.place());
        let own = Ending(Arc::clone(&log));
        let task = tokio::spawn(async move {
            loop {
                while own.0.state.lock().waiting.is_empty() {
                    own.0.wanted.notified().await;
                }
                // After an error, each subscriber meets it by itself.
                let Ok((rows, place)) = live.rows().await else {
                    return;
                };
                let mut memory = live.streams.memory().empty(Purpose::Stream);
                memory.force_grow(bytes_of(&rows) + size_of_val(&place.shards[..]));
                let deletions = live.merge.deletions();
                own.0.state.lock().add(Update {
                    rows,
                    place,
                    deletions,
                    memory,
                });
            }
        });
        Self {
            log,
            _task: AbortOnDropHandle::new(task),
        }
    }

    /// The number of the update that follows a place, and the feed's counts of late and lost events there.
    pub(super) fn find(&self, place: &LivePlace) -> Option<(usize, [u64; 2])> {
        let state = self.log.state.lock();
        let later = state.updates.iter().map(|update| Some(&update.place));
        let all = [state.start.as_ref()]
            .into_iter()
            .chain(later)
            .zip(state.first..);
        let (own, number) = (all.filter_map(|(own, number)| Some((own?, number))))
            .find(|(own, _)| (own.closed_us, &own.shards) == (place.closed_us, &place.shards))?;
        (!state.has_ended).then_some((number, [own.late, own.lost]))
    }

    pub(super) fn has_ended(&self) -> bool {
        self.log.state.lock().has_ended
    }

    pub(super) fn next(&self, number: usize, turn: impl FnOnce() -> Turn) -> Next {
        let mut state = self.log.state.lock();
        match number
            .checked_sub(state.first)
            .map(|at| state.updates.get(at))
        {
            Some(Some(update)) => Next::Update(Arc::clone(update)),
            Some(None) if !state.has_ended => {
                if state.waiting.len() == state.waiting.capacity() {
                    state.waiting.retain(|turn| !turn.is_closed());
                }
                state.waiting.push(turn());
                self.log.wanted.notify_one();
                Next::Later
            }
            _ => Next::Gone,
        }
    }

    /// Drops the updates up to this one, which may have deleted events.
    pub(super) fn discard(&self, number: usize) {
        let mut state = self.log.state.lock();
        while state.first <= number && state.updates.pop_front().is_some() {
            (state.start, state.first) = (None, state.first + 1);
        }
    }
}

impl State {
    fn add(&mut self, update: Update) {
        self.updates.push_back(Arc::new(update));
        let mut bytes: usize = self.updates.iter().map(|one| one.memory.bytes()).sum();
        while self.updates.len() > 1
            && (self.updates.len() > UPDATES_MAX || bytes > BYTES_MAX)
            && let Some(oldest) = self.updates.pop_front()
        {
            bytes -= oldest.memory.bytes();
            (self.start, self.first) = (Some(oldest.place.clone()), self.first + 1);
        }
        self.waiting.clear();
    }
}

/// Wakes the subscribers when the task ends in any way.
struct Ending(Arc<Log>);

impl Drop for Ending {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.has_ended = true;
        state.waiting.clear();
    }
}
