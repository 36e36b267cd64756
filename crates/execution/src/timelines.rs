//! Brings the runs of [packs](crate::packs) together by actor, and returns the events of each.
//!
//! Runs are copied, still packed, into one of 256 parts by their actor's key. The parts spill when they
//! exceed half of the query's memory, and each is then decoded by itself.

mod parts;

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::execution::memory_pool::MemoryPool;

use crate::QueryError;
use crate::functions::arena::narrow;
use crate::packs::{Format, HEAD_BYTES, Head, Key, PADDING, Pack, Who};
use crate::persons::Links;
use crate::runtime::check_cancelled;
use parts::Parts;

/// The parts of all keys.
pub const PARTS: usize = 256;
/// A stored run has the number of its pack after its head.
const START_BYTES: usize = HEAD_BYTES + size_of::<u32>();

/// The use of the events of one kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    #[default]
    Unwanted,
    Lake,
    Hot,
    /// They describe their actor, and do not count as its events.
    Note,
}

/// The meaning of one kind of a pack to its reader.
#[derive(Clone, Copy, Debug, Default)]
pub struct Kind {
    pub role: Role,
    pub steps: u32,
    pub label: u32,
    pub mark: u32,
}

/// An event of a timeline.
#[derive(Clone, Copy, Debug)]
pub struct Entry {
    pub at_us: i64,
    pub seq: i64,
    pub shard: i32,
    /// A bit for each step that it meets.
    pub steps: u32,
    /// The numbers of its texts; 0 is none.
    pub label: u32,
    pub mark: u32,
}

impl Entry {
    /// The order of the events of an actor.
    #[must_use]
    #[inline]
    pub fn place(&self) -> (i64, i32, i64) {
        (self.at_us, self.shard, self.seq)
    }
}

/// All events of one actor, or some events without one.
#[derive(Debug)]
pub struct Timeline {
    pub key: Key,
    /// A person is a user if one of the events names the user.
    pub who: Who,
    pub events: Vec<Entry>,
    pub notes: Vec<Entry>,
    /// The number of its events that are in the hot tier.
    pub hot: u64,
    /// Neither this timeline nor a later one has an event before this time.
    pub earliest_us: i64,
}

/// The events of a pack that a reader wants.
#[derive(Clone, Debug)]
pub struct Wanted {
    pub times_us: RangeInclusive<i64>,
    /// Whether one event of each run that names a user is enough.
    pub is_roll_call: bool,
}

impl Wanted {
    /// All events within inclusive bounds.
    #[must_use]
    pub fn within(from_us: Option<i64>, to_us: Option<i64>) -> Self {
        Self {
            times_us: from_us.unwrap_or(i64::MIN)..=to_us.unwrap_or(i64::MAX),
            is_roll_call: false,
        }
    }
}

/// Decodes the runs of one pack.
struct Origin {
    format: Format,
    kinds: Vec<Kind>,
    times_us: RangeInclusive<i64>,
}

/// The timelines of one query.
pub struct Timelines {
    /// The first [`PARTS`] are by actor. The others have the anonymous ids whose owners are not known yet.
    parts: Parts,
    origins: Vec<Origin>,
    /// Without them, [`Timelines::resolve`] must follow.
    links: Option<Arc<Links>>,
    has_unknown: bool,
    unknown_runs: u64,
    next_part: usize,
}

impl Timelines {
    /// Events without an actor are left out, unless it `has_unknown`.
    pub fn new(pool: &Arc<dyn MemoryPool>, links: Option<Arc<Links>>, has_unknown: bool) -> Self {
        Self {
            parts: Parts::new(pool, 2 * PARTS),
            origins: Vec::new(),
            links,
            has_unknown,
            unknown_runs: 0,
            next_part: 0,
        }
    }

    /// Adds the wanted events of a pack.
    pub fn add(&mut self, pack: &Pack<'_>, kinds: Vec<Kind>, wanted: &Wanted) -> Result<()> {
        if kinds.iter().all(|kind| kind.role == Role::Unwanted) {
            return Ok(());
        }
        let (format, number) = (pack.format, narrow(self.origins.len()));
        let (kinds, numbers) = without_unwanted(kinds);
        let (mut persons, mut kept) = (Vec::new(), Vec::new());
        if let Some(links) = self.links.as_ref().filter(|_| !wanted.is_roll_call) {
            let devices = pack.runs().filter(|(head, _)| head.who == Who::Device);
            persons.extend(devices.map(|(head, _)| head.key));
            links.replace(&mut persons);
        }
        let mut persons = persons.into_iter();
        for (mut head, mut events) in pack.runs() {
            let mut first_part = 0;
            match head.who {
                Who::User if wanted.is_roll_call => head.events = 1,
                Who::User => {}
                _ if wanted.is_roll_call => continue,
                Who::Device => match persons.next() {
                    Some(person) => head.key = person,
                    None => first_part = PARTS,
                },
                Who::Unknown if !self.has_unknown => continue,
                Who::Unknown => {
                    self.unknown_runs += 1;
                    head.key = Key::of_bytes(&(!self.unknown_runs).to_le_bytes());
                }
            }
            if let Some(numbers) = &numbers {
                kept.clear();
                for at in 0..std::mem::take(&mut head.events) {
                    let event = &events[at * format.event_bytes..];
                    if let Some(kind) = numbers[format.read(event).kind as usize] {
                        format.copy(event, kind, &mut kept);
                        head.events += 1;
                    }
                }
                events = &kept;
            }
            if head.events > 0 {
                let events = &events[..head.events * format.event_bytes];
                let out =
                    (self.parts).space(first_part + head.key.part(), START_BYTES + events.len());
                head.write(out);
                out.extend_from_slice(&number.to_le_bytes());
                out.extend_from_slice(events);
            }
        }
        self.parts.other_bytes += 2 * size_of::<Origin>() + size_of_val(&kinds[..]);
        self.origins.push(Origin {
            format,
            kinds,
            times_us: wanted.times_us.clone(),
        });
        self.parts.fit(0)
    }

    /// Gives the anonymous ids of these parts to their persons. The links must have all of their owners.
    pub fn resolve(&mut self, parts: Range<usize>, links: &Links) -> Result<()> {
        for part in parts {
            check_cancelled()?;
            for chunk in self.parts.take(PARTS + part)? {
                for (mut head, run) in runs(&self.origins, &chunk) {
                    head.key = links.person(head.key);
                    let end =
                        START_BYTES + head.events * origin(&self.origins, run).format.event_bytes;
                    let out = self.parts.space(head.key.part(), end);
                    head.write(out);
                    out.extend_from_slice(&run[HEAD_BYTES..end]);
                }
            }
            self.parts.fit(0)?;
        }
        Ok(())
    }

    /// Shows the timelines of the next part, with their events in any order. Returns false after the last.
    pub fn next(
        &mut self,
        take: &mut dyn FnMut(&mut Timeline) -> Result<(), QueryError>,
    ) -> Result<bool, QueryError> {
        if self.next_part == PARTS {
            return Ok(false);
        }
        let failed = |error| QueryError::of(error, 0);
        check_cancelled().map_err(failed)?;
        let chunks = self.parts.take(self.next_part).map_err(failed)?;
        self.next_part += 1;
        let (mut all, mut order) = (Vec::new(), Vec::new());
        for (head, run) in chunks.iter().flat_map(|chunk| runs(&self.origins, chunk)) {
            order.push(head.key.number() << 32 | u128::from(narrow(all.len())));
            all.push(run);
        }
        order.sort_unstable();
        let held = chunks.iter().map(Vec::capacity).sum::<usize>() + 2 * size_of_val(&order[..]);
        self.parts.fit(held).map_err(failed)?;
        let mut timeline = Timeline::of(Key::default(), Who::Unknown, Vec::new());
        let mut entries_max = 0;
        for own in order.chunk_by(|one, next| one >> 32 == next >> 32) {
            let own = own
                .iter()
                .map(|place| all[(place & u128::from(u32::MAX)) as usize]);
            let entries: usize = own.clone().map(|run| Head::read(run).events).sum();
            if entries > entries_max {
                entries_max = entries.next_power_of_two();
                (self.parts.fit(held + entries_max * size_of::<Entry>())).map_err(failed)?;
            }
            timeline.events.clear();
            timeline.notes.clear();
            (timeline.who, timeline.hot) = (Who::Unknown, 0);
            own.for_each(|run| timeline.add(origin(&self.origins, run), run));
            if !(timeline.events.is_empty() && timeline.notes.is_empty()) {
                take(&mut timeline)?;
            }
        }
        Ok(true)
    }
}

impl Timeline {
    /// One without notes.
    #[must_use]
    pub fn of(key: Key, who: Who, events: Vec<Entry>) -> Self {
        Self {
            key,
            who,
            events,
            notes: Vec::new(),
            hot: 0,
            earliest_us: i64::MIN,
        }
    }

    /// Puts the events in the order of time.
    pub fn sort(&mut self) {
        self.events.sort_unstable_by_key(Entry::place);
    }

    #[inline]
    fn add(&mut self, origin: &Origin, run: &[u8]) {
        let (head, format) = (Head::read(run), &origin.format);
        self.key = head.key;
        if self.who != Who::User {
            self.who = head.who;
        }
        for at in 0..head.events {
            let event = format.read(&run[START_BYTES + at * format.event_bytes..]);
            let kind = origin.kinds[event.kind as usize];
            if kind.role == Role::Unwanted || !origin.times_us.contains(&event.at_us) {
                continue;
            }
            self.hot += u64::from(kind.role == Role::Hot);
            let all = match kind.role {
                Role::Note => &mut self.notes,
                _ => &mut self.events,
            };
            all.push(Entry {
                at_us: event.at_us,
                seq: event.seq,
                shard: event.shard,
                steps: kind.steps,
                label: kind.label,
                mark: kind.mark,
            });
        }
    }
}

/// If a pack has many kinds and most are unwanted, as among traits: the others, and the new number of each.
fn without_unwanted(mut kinds: Vec<Kind>) -> (Vec<Kind>, Option<Vec<Option<u32>>>) {
    const FEW: usize = 16;
    let is_wanted = |kind: &Kind| kind.role != Role::Unwanted;
    if kinds.len() <= FEW + 2 * kinds.iter().filter(|kind| is_wanted(kind)).count() {
        return (kinds, None);
    }
    let mut next = 0..;
    let numbers = kinds
        .iter()
        .map(|kind| is_wanted(kind).then(|| next.next())?);
    let numbers = numbers.collect();
    kinds.retain(is_wanted);
    kinds.shrink_to_fit();
    (kinds, Some(numbers))
}

#[inline]
fn origin<'a>(origins: &'a [Origin], run: &[u8]) -> &'a Origin {
    let number = &run[HEAD_BYTES..START_BYTES];
    &origins[u32::from_le_bytes(std::array::from_fn(|at| number[at])) as usize]
}

/// The head of each run of a chunk, and the bytes from that head on.
fn runs<'a>(origins: &[Origin], mut rest: &'a [u8]) -> impl Iterator<Item = (Head, &'a [u8])> {
    std::iter::from_fn(move || {
        let (head, run) = (
            (rest.len() > PADDING.len()).then(|| Head::read(rest))?,
            rest,
        );
        rest = &run[START_BYTES + head.events * origin(origins, run).format.event_bytes..];
        Some((head, run))
    })
}
