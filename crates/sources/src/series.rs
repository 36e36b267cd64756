//! The series of a metric point, and the ids that follow from it.
//!
//! A series is 64 bits of hash of its resource, then 64 bits of its metric and labels. Only stored
//! values count, and the order of their keys does not. The hash is stored and must never change.

use std::collections::HashMap;

use foldhash::fast::RandomState;
use watershed_schema::wire::{self, Fields, Raw};
use watershed_schema::{Column, EventWriter, GeneratedId, PointTime, payload, write_hex};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// The labels that name the resource of a point from remote write.
pub(crate) const TARGET_LABELS: [&str; 2] = ["instance", "job"];

/// Hashes a set of keys and values. Of a repeated key, the order of the values counts.
#[derive(Default)]
pub(crate) struct Members(Vec<(u64, u64)>);

impl Members {
    #[inline]
    pub(crate) fn add(&mut self, key: &[u8], value: &[u8]) {
        let key = xxh3_64(key);
        self.0.push((key, xxh3_64_with_seed(value, key)));
    }

    /// Returns the hash and starts a new set.
    #[inline]
    pub(crate) fn finish(&mut self, seed: u64) -> u64 {
        self.0.sort_by_key(|(key, _)| *key);
        let members = self.0.drain(..);
        members.fold(seed, |hash, (_, member)| chain(hash, &member.to_le_bytes()))
    }
}

fn chain(hash: u64, part: &[u8]) -> u64 {
    xxh3_64_with_seed(part, hash)
}

/// The last value of a field of a message; empty if there is none.
pub(crate) fn field(message: &[u8], number: u32) -> &[u8] {
    fields(message, number).last().unwrap_or_default()
}

/// The values of a repeated field in a message that is known to be well-formed.
pub(crate) fn fields(message: &[u8], number: u32) -> impl Iterator<Item = &[u8]> {
    let mut fields = Fields::new(message);
    std::iter::from_fn(move || {
        loop {
            if let (field, Raw::Bytes(value)) = fields.next_field().ok()??
                && field == number
            {
                return Some(value);
            }
        }
    })
}

/// The hash of encoded `KeyValue`s. Values count as their JSON, which has one form for each.
pub(crate) fn of_attributes<'a>(attributes: impl Iterator<Item = &'a [u8]>) -> u64 {
    let mut members = Members::default();
    for attribute in attributes {
        let (value, mut json) = (field(attribute, 2), String::new());
        let text = payload::any_value_to_json(value, &mut json).map(|()| json.as_bytes());
        members.add(field(attribute, 1), text.unwrap_or(value));
    }
    members.finish(0)
}

/// The hash of a scope, with [that of its attributes](of_attributes).
pub(crate) fn of_scope(name: &[u8], version: &[u8], attributes: u64) -> u64 {
    chain(chain(attributes, name), version)
}

/// The values that all series of a metric share. Absent ones are empty or 0.
#[derive(Default)]
pub(crate) struct Family<'a> {
    pub(crate) source: &'a str,
    pub(crate) scope: u64,
    pub(crate) name: &'a str,
    pub(crate) unit: &'a str,
    pub(crate) metric_type: &'a str,
    pub(crate) kind: &'a [u8],
    pub(crate) temporality: u64,
}

impl Family<'_> {
    /// The seed of the hash of a point's labels.
    pub(crate) fn hash(&self) -> u64 {
        let texts = [self.source, self.name, self.unit, self.metric_type].map(str::as_bytes);
        let hash = texts.into_iter().chain([self.kind]).fold(self.scope, chain);
        chain(hash, &self.temporality.to_le_bytes())
    }
}

/// The hash of a series.
#[derive(Clone, Copy)]
pub(crate) struct Series(u128);

impl Series {
    pub(crate) fn new(resource: u64, labels: u64) -> Self {
        Self(u128::from(resource) << 64 | u128::from(labels))
    }
}

/// Gives the points of one request their ids and `metric_series`.
#[derive(Default)]
pub(crate) struct Points {
    pub(crate) labels: Members,
    /// By series and time, mixed: a collision only gives an id a suffix that it does not need.
    seen: HashMap<u128, u32, RandomState>,
    text: String,
    /// Makes the ids of deltas differ between requests.
    pub(crate) salt: Option<u32>,
}

/// OTLP's number for the temporality of deltas.
pub(crate) const DELTA: u64 = 1;
/// The largest number after the dot in the id of a point.
const TWINS_MAX: u32 = (1 << 24) - 1;

impl Points {
    /// A point that repeats the series and time of an earlier one gets another id, so both are stored.
    /// So does a delta in another request: two replicas can count the same, and their counts add up.
    pub(crate) fn id(&mut self, series: Series, time: PointTime, is_delta: bool) -> GeneratedId {
        let at = u128::from(time.seconds.cast_unsigned()) << 32 | u128::from(time.nanos);
        let twins = self.seen.entry(series.0 ^ at).or_default();
        *twins += 1;
        let number = match self.salt.filter(|_| is_delta) {
            Some(salt) => 1 + (salt % TWINS_MAX + *twins - 1) % TWINS_MAX,
            None => *twins - 1,
        };
        GeneratedId::point(series.0, time, number)
    }

    pub(crate) fn write_series(&mut self, name: &str, series: Series, row: &mut EventWriter<'_>) {
        let mut digits = [b' '; 33];
        write_hex(&series.0.to_be_bytes(), &mut digits[1..]);
        self.text.clear();
        self.text.push_str(name);
        self.text
            .push_str(wire::text(&digits).expect("invariant: hexadecimal digits"));
        row.str(Column::MetricSeries, &self.text);
    }
}
