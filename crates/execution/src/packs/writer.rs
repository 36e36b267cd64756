//! Collects rows and writes them as packs.

use std::ops::Range;

use arrow::array::{Array as _, ArrayRef, AsArray as _, StringArray};
use arrow::datatypes::{Int32Type, Int64Type, TimestampMicrosecondType};
use datafusion::common::{HashMap, Result, internal_datafusion_err};
use watershed_schema::Placeholders;

use super::aggregate::Keep;
use super::{Event, Field, Format, Head, Key, NULL, PADDING, Pack, RUN_EVENTS_MAX, Who, members};
use crate::functions::arena::narrow;

/// The arguments before the texts: the user, the anonymous id, the time, the shard and the position.
const PLACE_COLUMNS: usize = 5;
/// A writer that has more is full. It checks that after every few rows.
const BYTES_MAX: usize = 16 << 20;
const CHECKED_ROWS: usize = 64;
/// The same for one that merges packs.
const MERGED_BYTES_MAX: usize = 64 << 20;

#[derive(Debug, Default)]
pub(super) struct Writer {
    numbers: HashMap<(Key, Who), u32>,
    actors: Vec<(Key, Who)>,
    /// By the hash of their texts.
    kinds: HashMap<Key, u32>,
    texts: Vec<(Vec<u8>, Vec<u8>)>,
    /// The memory of the last texts that were hashed.
    joined: Vec<u8>,
    /// By the hash of an object, the place of its kinds in `members`.
    objects: HashMap<Key, Range<usize>>,
    members: Vec<u32>,
    /// Each with the number of its actor.
    events: Vec<(u32, Event)>,
}

fn text(texts: &StringArray, row: usize) -> Option<&str> {
    texts.is_valid(row).then(|| texts.value(row))
}

impl Writer {
    pub(super) fn bytes(&self) -> usize {
        let texts = (self.texts.iter()).map(|(lengths, all)| lengths.capacity() + all.capacity());
        self.numbers.allocation_size()
            + self.kinds.allocation_size()
            + self.objects.allocation_size()
            + self.members.capacity() * size_of::<u32>()
            + self.actors.capacity() * size_of::<(Key, Who)>()
            + self.events.capacity() * size_of::<(u32, Event)>()
            + texts.sum::<usize>()
    }

    /// Adds the rows from `first` on, and returns the next if it is full. Without placeholders, every id counts.
    pub(super) fn add(
        &mut self,
        columns: &[ArrayRef],
        first: usize,
        keep: Keep,
        placeholders: Option<&Placeholders>,
    ) -> Option<usize> {
        let [users, devices] = [0, 1].map(|at| columns[at].as_string::<i32>());
        let times = columns[2].as_primitive::<TimestampMicrosecondType>();
        let shards = columns[3].as_primitive::<Int32Type>();
        let seqs = columns[4].as_primitive::<Int64Type>();
        let texts = columns[PLACE_COLUMNS..].iter().map(|all| all.as_string());
        let (texts, has_members) = (Vec::from_iter(texts), keep == Keep::LastMembers);
        (self.texts).resize_with(texts.len() + usize::from(has_members), Default::default);
        let is_real = |id: &&str| placeholders.is_none_or(|all| !all.contains(id));
        for row in first..times.len() {
            if row % CHECKED_ROWS == 0 && self.bytes() > BYTES_MAX {
                return Some(row);
            }
            if times.is_null(row) {
                continue;
            }
            let user = text(users, row).filter(is_real).map(|id| (id, Who::User));
            let device = || Some((text(devices, row).filter(is_real)?, Who::Device));
            let actor = (user.or_else(device)).map(|(id, who)| (Key::of(id), who));
            let actor = actor.unwrap_or((Key::default(), Who::Unknown));
            let number = self.number(actor);
            let event = Event {
                at_us: times.value(row),
                seq: if seqs.is_valid(row) {
                    seqs.value(row)
                } else {
                    0
                },
                shard: if shards.is_valid(row) {
                    shards.value(row)
                } else {
                    0
                },
                kind: 0,
            };
            if has_members {
                let own = self.members_of(text(texts[0], row).unwrap_or_default());
                let kinds = self.members[own].iter();
                (self.events).extend(kinds.map(|&kind| (number, Event { kind, ..event })));
            } else {
                let kind = self.kind(texts.iter().map(|column| text(column, row)));
                self.events.push((number, Event { kind, ..event }));
            }
        }
        None
    }

    /// Adds the events of a pack, and returns whether it is full.
    pub(super) fn merge(&mut self, pack: &Pack<'_>) -> Result<bool> {
        let columns = pack.kinds()?;
        self.texts.resize_with(columns.len(), Default::default);
        let own = |row| columns.iter().map(move |all| text(all.as_string(), row));
        let kinds = Vec::from_iter((0..columns[0].len()).map(|row| self.kind(own(row))));
        for (head, bytes) in pack.runs() {
            let number = self.number((head.key, head.who));
            for at in 0..head.events {
                let event = pack.format.read(&bytes[at * pack.format.event_bytes..]);
                let kind = kinds[event.kind as usize];
                self.events.push((number, Event { kind, ..event }));
            }
        }
        Ok(self.bytes() > MERGED_BYTES_MAX)
    }

    fn number(&mut self, actor: (Key, Who)) -> u32 {
        *self.numbers.entry(actor).or_insert_with(|| {
            self.actors.push(actor);
            narrow(self.actors.len() - 1)
        })
    }

    fn members_of(&mut self, json: &str) -> Range<usize> {
        let (hash, start) = (Key::of(json), self.members.len());
        if let Some(known) = self.objects.get(&hash) {
            return known.clone();
        }
        for (key, value) in members(json) {
            let kind = self.kind([Some(&*key), Some(value.get())].into_iter());
            self.members.push(kind);
        }
        self.objects.insert(hash, start..self.members.len());
        start..self.members.len()
    }

    fn kind<'a>(&mut self, texts: impl Iterator<Item = Option<&'a str>> + Clone) -> u32 {
        let write = |own: Option<&'a str>, lengths: &mut Vec<u8>| {
            lengths.extend_from_slice(&own.map_or(NULL, |own| narrow(own.len())).to_le_bytes());
            own.unwrap_or_default().as_bytes()
        };
        self.joined.clear();
        for own in texts.clone() {
            let bytes = write(own, &mut self.joined);
            self.joined.extend_from_slice(bytes);
        }
        let (hash, next) = (Key::of_bytes(&self.joined), narrow(self.kinds.len()));
        *self.kinds.entry(hash).or_insert_with(|| {
            for (own, (lengths, all)) in texts.zip(&mut self.texts) {
                all.extend_from_slice(write(own, lengths));
            }
            next
        })
    }

    /// Appends the pack to a state, unless it has no event.
    pub(super) fn finish(mut self, keep: Keep, state: &mut Vec<u8>) -> Result<()> {
        let (events, time) = (&mut self.events, |one: &Event| (one.at_us, one.seq));
        match keep {
            Keep::All => events.sort_unstable_by_key(|(actor, one)| (*actor, one.at_us)),
            Keep::First => {
                events.sort_unstable_by_key(|(actor, one)| (*actor, one.kind, time(one)));
            }
            Keep::LastMembers => events.sort_unstable_by_key(|(actor, one)| {
                (*actor, one.kind, std::cmp::Reverse(time(one)))
            }),
        }
        if keep != Keep::All {
            events.dedup_by_key(|(actor, one)| (*actor, one.kind));
        }
        if events.is_empty() {
            return Ok(());
        }
        let format = Format::of(events);
        let mut runs = Vec::with_capacity(events.len() * format.event_bytes);
        for own in events.chunk_by(|one, next| one.0 == next.0) {
            let (key, who) = self.actors[own[0].0 as usize];
            for run in own.chunks(RUN_EVENTS_MAX) {
                let events = run.len();
                Head { key, who, events }.write(&mut runs);
                run.iter().for_each(|(_, one)| format.write(one, &mut runs));
            }
        }
        runs.extend(PADDING);
        let texts = self
            .texts
            .iter()
            .map(|(lengths, all)| (&lengths[..], &all[..]));
        let pack = Pack {
            format,
            texts: texts.collect(),
            runs: &runs,
        };
        let bytes =
            bincode::serialize(&pack).map_err(|error| internal_datafusion_err!("{error}"))?;
        state.extend(bytes.len().to_le_bytes());
        state.extend(bytes);
        Ok(())
    }
}

impl Event {
    fn numbers(&self, unit_us: i64) -> [i64; 4] {
        let time = if unit_us == 1 {
            self.at_us
        } else {
            self.at_us / 1_000
        };
        [time, self.seq, self.shard.into(), self.kind.into()]
    }
}

impl Format {
    fn of(events: &[(u32, Event)]) -> Self {
        let are_milliseconds = events.iter().all(|(_, one)| one.at_us % 1_000 == 0);
        let unit_us = if are_milliseconds { 1_000 } else { 1 };
        let mut bounds = [(i64::MAX, i64::MIN); 4];
        for (_, one) in events {
            for ((least, greatest), number) in bounds.iter_mut().zip(one.numbers(unit_us)) {
                (*least, *greatest) = (number.min(*least), number.max(*greatest));
            }
        }
        // A reader may give the kinds other numbers.
        bounds[3].0 = 0;
        let fields = bounds.map(|(least, greatest)| {
            let spare_bits = greatest.abs_diff(least).leading_zeros();
            Field {
                least,
                mask: u64::MAX.unbounded_shr(spare_bits),
                bytes: (u64::BITS - spare_bits).div_ceil(8) as usize,
            }
        });
        Self {
            fields,
            unit_us,
            event_bytes: fields.iter().map(|field| field.bytes).sum(),
        }
    }

    fn write(&self, event: &Event, out: &mut Vec<u8>) {
        for (field, number) in self.fields.iter().zip(event.numbers(self.unit_us)) {
            let end = out.len() + field.bytes;
            out.extend_from_slice(&number.abs_diff(field.least).to_le_bytes());
            out.truncate(end);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{Int32Array, Int64Array, TimestampMicrosecondArray};

    use super::*;

    #[test]
    fn pack_has_the_rows_that_were_written() {
        let mut random = fastrand::Rng::with_seed(1);
        let texts = [None, Some(""), Some("a"), Some("guest"), Some("é\0")];
        for _ in 0..100 {
            let (unit, shift) = (random.choice([1, 1_000]).unwrap(), random.u8(..64));
            let rows = Vec::from_iter((0..random.usize(1..5_000) >> random.u8(..12)).map(|_| {
                let ids = [(); 4].map(|()| random.choice(texts).unwrap());
                let [at_us, seq] = [(); 2].map(|()| random.i64(..) >> shift);
                (ids, at_us / unit * unit, random.i32(..) >> (shift / 2), seq)
            }));
            let column = |at: usize| {
                Arc::new(StringArray::from_iter(rows.iter().map(|row| row.0[at]))) as ArrayRef
            };
            let columns: [ArrayRef; 7] = [
                column(0),
                column(1),
                Arc::new(TimestampMicrosecondArray::from_iter_values(
                    rows.iter().map(|row| row.1),
                )),
                Arc::new(Int32Array::from_iter_values(rows.iter().map(|row| row.2))),
                Arc::new(Int64Array::from_iter_values(rows.iter().map(|row| row.3))),
                column(2),
                column(3),
            ];
            let (mut writer, mut state) = (Writer::default(), Vec::new());
            let placeholders = Placeholders::default();
            assert_eq!(
                writer.add(&columns, 0, Keep::All, Some(&placeholders)),
                None
            );
            writer.finish(Keep::All, &mut state).unwrap();

            let mut expected = Vec::from_iter(rows.iter().map(|(ids, at_us, shard, seq)| {
                let [user, device] = [0, 1].map(|at| placeholders.real(ids[at]));
                let who = user.map(|_| Who::User).or(device.map(|_| Who::Device));
                let (key, who) = (user.or(device).map(Key::of), who.unwrap_or(Who::Unknown));
                let place = (at_us, shard, seq);
                format!("{:?}", (key.unwrap_or_default(), who, place, &ids[2..]))
            }));
            let mut found = Vec::new();
            for pack in Pack::all(&state).map(Result::unwrap) {
                let kinds = pack.kinds().unwrap();
                for (head, bytes) in pack.runs() {
                    for at in 0..head.events {
                        let one = pack.format.read(&bytes[at * pack.format.event_bytes..]);
                        let own = [0, 1].map(|at| text(kinds[at].as_string(), one.kind as usize));
                        let place = (one.at_us, one.shard, one.seq);
                        found.push(format!("{:?}", (head.key, head.who, place, own)));
                    }
                }
            }
            expected.sort();
            found.sort();
            assert_eq!(found, expected);
        }
    }
}
