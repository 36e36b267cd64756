//! Collects rows and writes them as packs.

use arrow::array::{Array as _, ArrayRef, AsArray as _, StringArray};
use arrow::datatypes::{Int32Type, Int64Type, TimestampMicrosecondType};
use datafusion::common::{HashMap, Result, internal_datafusion_err};
use watershed_schema::Placeholders;

use super::aggregate::Keep;
use super::{Event, Field, Format, Head, Key, NULL, PADDING, Pack, RUN_EVENTS_MAX, Who};
use crate::functions::arena::narrow;

/// The arguments before the texts: the user, the anonymous id, the time, the shard and the position.
const PLACE_COLUMNS: usize = 5;

#[derive(Debug, Default)]
pub(super) struct Writer {
    numbers: HashMap<(Key, Who), u32>,
    actors: Vec<(Key, Who)>,
    /// By the hash of their texts.
    kinds: HashMap<Key, u32>,
    texts: Vec<(Vec<u8>, Vec<u8>)>,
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
            + self.actors.capacity() * size_of::<(Key, Who)>()
            + self.events.capacity() * size_of::<(u32, Event)>()
            + texts.sum::<usize>()
    }

    /// Without placeholders, every id counts.
    pub(super) fn add(&mut self, columns: &[ArrayRef], placeholders: Option<&Placeholders>) {
        let [users, devices] = [0, 1].map(|at| columns[at].as_string::<i32>());
        let times = columns[2].as_primitive::<TimestampMicrosecondType>();
        let shards = columns[3].as_primitive::<Int32Type>();
        let seqs = columns[4].as_primitive::<Int64Type>();
        let texts = columns[PLACE_COLUMNS..].iter().map(|all| all.as_string());
        let (texts, mut joined) = (Vec::from_iter(texts), Vec::new());
        self.texts.resize_with(texts.len(), Default::default);
        let is_real = |id: &&str| placeholders.is_none_or(|all| !all.contains(id));
        for row in (0..times.len()).filter(|row| times.is_valid(*row)) {
            let user = text(users, row).filter(is_real).map(|id| (id, Who::User));
            let device = || Some((text(devices, row).filter(is_real)?, Who::Device));
            let actor = (user.or_else(device)).map(|(id, who)| (Key::of(id), who));
            let actor = actor.unwrap_or((Key::default(), Who::Unknown));
            let number = *self.numbers.entry(actor).or_insert_with(|| {
                self.actors.push(actor);
                narrow(self.actors.len() - 1)
            });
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
                kind: self.kind(&texts, row, &mut joined),
            };
            self.events.push((number, event));
        }
    }

    fn kind(&mut self, texts: &[&StringArray], row: usize, joined: &mut Vec<u8>) -> u32 {
        let write = |column, lengths: &mut Vec<u8>| {
            let own = text(column, row);
            lengths.extend_from_slice(&own.map_or(NULL, |own| narrow(own.len())).to_le_bytes());
            own.unwrap_or_default().as_bytes()
        };
        joined.clear();
        for column in texts {
            let bytes = write(column, joined);
            joined.extend_from_slice(bytes);
        }
        let next = narrow(self.kinds.len());
        *self.kinds.entry(Key::of_bytes(joined)).or_insert_with(|| {
            for (column, (lengths, all)) in texts.iter().zip(&mut self.texts) {
                all.extend_from_slice(write(column, lengths));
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
            Keep::Last => events.sort_unstable_by_key(|(actor, one)| {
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
            writer.add(&columns, Some(&placeholders));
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
