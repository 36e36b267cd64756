//! Goes through a long range in the order of time, and holds only the sessions that are open.

use std::sync::Arc;

use datafusion::common::HashMap;
use datafusion::execution::memory_pool::{
    MemoryConsumer, MemoryLimit, MemoryPool, MemoryReservation,
};

use super::{Range, Selection, Source, Timeline};
use crate::QueryError;
use crate::computed::packings::starts;
use crate::computed::reading::Reading;
use crate::packs::{Key, Who};
use crate::runtime::Scope;
use crate::scan::predicates::Predicates;
use crate::timelines::Entry;

/// A period has the files of about this many slices, or fewer if its events would spill.
const SLICES: u64 = 16;
const EVENT_BYTES: u64 = 64;
/// A period is at least this many pauses long. Otherwise most of its sessions would stay open.
const PAUSES_MIN: i64 = 4;

type Take<'a> = dyn FnMut(&Timeline) -> Result<usize, QueryError> + Send + 'a;

/// The parts of a selection's range, in order. It is one if each would read all links or traits again.
pub(super) async fn of(
    selection: &Selection,
    source: &Source,
    reading: &Reading,
) -> Result<Vec<Range>, QueryError> {
    let (mut all, mut rest) = (Vec::new(), selection.range);
    if let Some(pause_us) = selection.pause_us
        && reading.has_links()
        && !source.needs.reads_other_events()
        && !Scope::current().is_spilling()
    {
        let times = Predicates::of(rest.condition().as_slice());
        let (events, files) = source.packings.product_files(times).await?;
        let slice_rows = (events.tables().first()).map_or(0, |table| table.slice_rows_max());
        let mut rows_max = SLICES * slice_rows;
        if let MemoryLimit::Finite(bytes) = source.session.runtime_env().memory_pool.memory_limit()
        {
            rows_max = rows_max.min(bytes as u64 / EVENT_BYTES);
        }
        let (mut start_us, mut rows) = (None, 0);
        for (first_us, more) in starts(&files) {
            let first_us = first_us.max(rest.from_us.unwrap_or(i64::MIN));
            let length_us = first_us.saturating_sub(*start_us.get_or_insert(first_us));
            if rows + more > rows_max
                && length_us > pause_us.saturating_mul(PAUSES_MIN)
                && rest.to_us.is_none_or(|to_us| first_us <= to_us)
            {
                let to_us = Some(first_us - 1);
                all.push(Range { to_us, ..rest });
                (rest.from_us, start_us, rows) = (Some(first_us), Some(first_us), 0);
            }
            rows += more;
        }
    }
    all.push(rest);
    Ok(all)
}

/// The sessions that a later period may continue.
pub(super) struct Open {
    pause_us: i64,
    /// The end of the whole range.
    to_us: Option<i64>,
    /// A session whose last event is later stays open.
    closed_us: i64,
    earliest_us: i64,
    /// Those of the period before, and those of this one.
    carried: HashMap<Key, (Who, Vec<Entry>)>,
    kept: HashMap<Key, (Who, Vec<Entry>)>,
    memory: MemoryReservation,
    /// The bytes that the report holds.
    pub(super) taken_bytes: usize,
}

fn bytes(events: &[Entry]) -> usize {
    size_of_val(events) + 2 * size_of::<(Key, Who, Vec<Entry>)>()
}

impl Open {
    pub(super) fn new(selection: &Selection, pool: &Arc<dyn MemoryPool>) -> Self {
        Self {
            pause_us: selection.pause_us.unwrap_or(0),
            to_us: selection.range.to_us,
            closed_us: i64::MAX,
            earliest_us: i64::MIN,
            carried: HashMap::default(),
            kept: HashMap::default(),
            memory: MemoryConsumer::new("open sessions").register(pool),
            taken_bytes: 0,
        }
    }

    pub(super) fn begin(&mut self, period: Range) {
        self.carried = std::mem::take(&mut self.kept);
        let starts = self.carried.values().map(|(_, events)| events[0].at_us);
        if self.closed_us < i64::MAX {
            self.earliest_us = starts.chain(period.from_us).min().unwrap_or(i64::MIN);
        }
        let end_us = period.to_us.filter(|_| period.to_us != self.to_us);
        self.closed_us = end_us.map_or(i64::MAX, |end_us| end_us.saturating_sub(self.pause_us));
    }

    /// Shows the sessions of an actor that have ended. Its events of this period must be in order.
    #[inline]
    pub(super) fn show(
        &mut self,
        actor: &mut Timeline,
        take: &mut Take<'_>,
    ) -> Result<(), QueryError> {
        if !self.carried.is_empty()
            && let Some((who, earlier)) = self.carried.remove(&actor.key)
        {
            self.memory.shrink(bytes(&earlier));
            actor.events.splice(..0, earlier);
            actor.who = if who == Who::User { who } else { actor.who };
        }
        let events = &mut actor.events;
        if events
            .last()
            .is_some_and(|last| last.at_us > self.closed_us)
        {
            let is_pause =
                |two: &[Entry]| two[1].at_us.saturating_sub(two[0].at_us) > self.pause_us;
            let start = events.windows(2).rposition(is_pause).map_or(0, |at| at + 1);
            let open = Vec::from_iter(events.drain(start..));
            (self.memory.try_grow(bytes(&open))).map_err(|error| QueryError::of(error, 0))?;
            self.kept.insert(actor.key, (actor.who, open));
        }
        if !actor.events.is_empty() {
            actor.earliest_us = self.earliest_us;
            self.taken_bytes = take(actor)?;
        }
        Ok(())
    }

    /// Shows the sessions that this period has not continued.
    pub(super) fn end(&mut self, take: &mut Take<'_>) -> Result<(), QueryError> {
        for (key, (who, events)) in std::mem::take(&mut self.carried) {
            self.memory.shrink(bytes(&events));
            self.show(&mut Timeline::of(key, who, events), take)?;
        }
        Ok(())
    }
}
