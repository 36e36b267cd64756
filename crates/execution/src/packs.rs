//! Packs: events reduced to their actor, their place in time and a few texts, in about ten bytes each.
//! `docs/internals/decisions/timelines.md` gives the reasons.
//!
//! A pack is the state of an [`aggregate`], so it is cached like any other. Only the build that wrote one
//! reads it. It has the distinct rows of its texts, called kinds, and a run of events for each actor.

pub mod aggregate;
mod writer;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, StringArray};
use arrow::buffer::{Buffer, NullBuffer, OffsetBuffer};
use datafusion::common::{Result, internal_datafusion_err};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::functions::id_key::KEY_BYTES;
pub use crate::functions::id_key::Key;

/// A run begins with its key, and two bytes for its length and its [`Who`].
pub(crate) const HEAD_BYTES: usize = KEY_BYTES + 2;
/// An actor with more events has several runs.
const RUN_EVENTS_MAX: usize = 1_024;
/// Each field is read as eight bytes, so this many follow the last.
pub(crate) const PADDING: [u8; 8] = [0; 8];
/// The length of a text that is null.
const NULL: u32 = u32::MAX;

/// The keys of a JSON object with their values. Any other text has none.
pub(crate) fn members(json: &str) -> BTreeMap<Cow<'_, str>, &RawValue> {
    serde_json::from_str(json).unwrap_or_default()
}

/// The id that a key was made of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Who {
    User,
    /// An anonymous id, which may have an owner.
    Device,
    /// The events have no id.
    Unknown,
}

/// The start of a run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Head {
    pub(crate) key: Key,
    pub(crate) who: Who,
    pub(crate) events: usize,
}

impl Head {
    #[inline]
    pub(crate) fn read(bytes: &[u8]) -> Self {
        let bytes = &bytes[..HEAD_BYTES];
        let rest = u16::from_le_bytes([bytes[KEY_BYTES], bytes[KEY_BYTES + 1]]);
        Self {
            key: Key(std::array::from_fn(|at| bytes[at])),
            who: [Who::User, Who::Device, Who::Unknown, Who::Unknown][usize::from(rest & 3)],
            events: usize::from(rest >> 2),
        }
    }

    #[inline]
    pub(crate) fn write(self, out: &mut Vec<u8>) {
        let rest = (self.events << 2 | self.who as usize).to_le_bytes();
        out.extend_from_slice(&self.key.0);
        out.extend_from_slice(&rest[..2]);
    }
}

/// An event of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Event {
    pub(crate) at_us: i64,
    pub(crate) seq: i64,
    pub(crate) shard: i32,
    pub(crate) kind: u32,
}

/// A number as its distance from the least, in as few bytes as the greatest needs.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Field {
    least: i64,
    mask: u64,
    bytes: usize,
}

/// The layout of the events of one pack.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Format {
    /// The time, the position, the shard and the kind.
    fields: [Field; 4],
    /// Most senders give whole milliseconds.
    unit_us: i64,
    pub(crate) event_bytes: usize,
}

impl Format {
    /// Appends the first event of these bytes, with another kind that is not above its own.
    #[inline]
    pub(crate) fn copy(&self, bytes: &[u8], kind: u32, out: &mut Vec<u8>) {
        let kind_bytes = self.fields[3].bytes;
        out.extend_from_slice(&bytes[..self.event_bytes - kind_bytes]);
        out.extend_from_slice(&kind.to_le_bytes()[..kind_bytes]);
    }

    /// The first event of these bytes, which have [`PADDING`].
    #[inline]
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the numbers were written from these types"
    )]
    pub(crate) fn read(&self, bytes: &[u8]) -> Event {
        let mut start = 0;
        let mut next = |field: &Field| {
            let word = bytes[start..].first_chunk().unwrap_or(&PADDING);
            start += field.bytes;
            (field.least).wrapping_add_unsigned(u64::from_le_bytes(*word) & field.mask)
        };
        let [time, seq, shard, kind] = &self.fields;
        Event {
            at_us: next(time) * self.unit_us,
            seq: next(seq),
            shard: next(shard) as i32,
            kind: next(kind) as u32,
        }
    }
}

/// The events of some rows.
#[derive(Debug, Serialize, Deserialize)]
pub struct Pack<'a> {
    pub(crate) format: Format,
    /// For each column of the kinds, the lengths of its texts and their bytes.
    #[serde(borrow)]
    texts: Vec<(&'a [u8], &'a [u8])>,
    runs: &'a [u8],
}

impl<'a> Pack<'a> {
    /// The packs of a state, each of which follows its length.
    pub fn all(mut state: &'a [u8]) -> impl Iterator<Item = Result<Self>> {
        std::iter::from_fn(move || {
            let (length, rest) = state.split_first_chunk()?;
            let (own, rest) = rest.split_at(usize::from_le_bytes(*length));
            state = rest;
            Some(bincode::deserialize(own).map_err(|error| internal_datafusion_err!("{error}")))
        })
    }

    /// The texts of its kinds, as columns.
    pub fn kinds(&self) -> Result<Vec<ArrayRef>> {
        let column = |(lengths, bytes): &(&[u8], &[u8])| {
            let lengths = (lengths.as_chunks().0.iter()).map(|one| u32::from_le_bytes(*one));
            let nulls = NullBuffer::from_iter(lengths.clone().map(|length| length != NULL));
            let lengths = lengths.map(|length| if length == NULL { 0 } else { length as usize });
            let (offsets, bytes) = (OffsetBuffer::from_lengths(lengths), Buffer::from(*bytes));
            Ok(Arc::new(StringArray::try_new(offsets, bytes, Some(nulls))?) as ArrayRef)
        };
        self.texts.iter().map(column).collect()
    }

    /// The head of each run, and the bytes from its first event on.
    pub(crate) fn runs(&self) -> impl Iterator<Item = (Head, &'a [u8])> {
        let (mut rest, event_bytes) = (self.runs, self.format.event_bytes);
        std::iter::from_fn(move || {
            let head = (rest.len() > PADDING.len()).then(|| Head::read(rest))?;
            let events = &rest[HEAD_BYTES..];
            rest = &events[head.events * event_bytes..];
            Some((head, events))
        })
    }
}
