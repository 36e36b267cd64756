//! Counts requests by group, by step of time and in bins of durations, in one pass over spans.
//!
//! `GROUP BY` would need three grouping sets for this, at three times the cost.

use std::collections::HashMap;

use arrow::array::{Array as _, BooleanArray, Float64Array, Int64Array, StringArray};
use serde::{Deserialize, Serialize};

use crate::scope::kind_and_weight;

/// Durations in one bin differ by at most 2%.
const BINS_PER_E: f64 = 51.0;
/// Weights are whole multiples of its inverse, so that their sums do not depend on the order.
const WEIGHT_ONE: u32 = 1 << 20;
/// The memory of a group besides its name and its lists.
const GROUP_BYTES: usize = 256;

/// The columns that [`Tallies::add`] reads.
pub struct Spans<'a> {
    /// The name, namespace and environment of each span's group.
    pub group: [&'a StringArray; 3],
    pub step: &'a Int64Array,
    pub duration_ms: &'a Float64Array,
    pub is_failed: &'a BooleanArray,
    pub is_root: &'a BooleanArray,
    pub data: &'a StringArray,
}

/// The requests among some spans.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Tallies {
    pub(crate) groups: Vec<([Option<String>; 3], Tally)>,
    /// All groups together, by step.
    pub(crate) steps: Vec<(i64, Tally)>,
    /// The position in `groups` of each encoded name.
    #[serde(skip)]
    positions: HashMap<Vec<u8>, usize>,
    #[serde(skip)]
    bytes: usize,
}

/// Both lists are ordered by their numbers.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Tally {
    pub(crate) counts: Vec<(i64, Counts)>,
    pub(crate) bins: Vec<(i64, Bin)>,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Counts {
    requests: u128,
    errors: u128,
    pub(crate) spans: i64,
}

/// Requests of similar duration.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Bin {
    pub(crate) weight: u128,
    pub(crate) spans: i64,
    pub(crate) shortest_ms: f64,
    pub(crate) longest_ms: f64,
}

impl Counts {
    pub(crate) fn add(&mut self, other: Self) {
        self.requests += other.requests;
        self.errors += other.errors;
        self.spans += other.spans;
    }

    /// Requests and errors, with those that sampling has dropped.
    pub(crate) fn weighted(self) -> [f64; 2] {
        [self.requests, self.errors].map(|count| count as f64 / f64::from(WEIGHT_ONE))
    }
}

impl Bin {
    fn add(&mut self, other: Self) {
        if self.spans == 0 {
            *self = other;
            return;
        }
        self.weight += other.weight;
        self.spans += other.spans;
        self.shortest_ms = self.shortest_ms.min(other.shortest_ms);
        self.longest_ms = self.longest_ms.max(other.longest_ms);
    }
}

/// Finds or inserts a number in an ordered list. Most lists have few gaps, which the search uses.
fn entry<'a, T: Default>(list: &'a mut Vec<(i64, T)>, number: i64, bytes: &mut usize) -> &'a mut T {
    let middle = list.get(list.len() / 2).map_or(0, |(middle, _)| *middle);
    let distance = isize::try_from(number.saturating_sub(middle)).unwrap_or(isize::MAX);
    let guess = (list.len() / 2).saturating_add_signed(distance);
    let found = match list.get(guess) {
        Some((known, _)) if *known == number => Ok(guess),
        _ => list.binary_search_by_key(&number, |(known, _)| *known),
    };
    let at = found.unwrap_or_else(|at| {
        list.insert(at, (number, T::default()));
        *bytes += 2 * size_of::<(i64, T)>();
        at
    });
    &mut list[at].1
}

impl Tally {
    fn add(&mut self, counts: &[(i64, Counts)], bins: &[(i64, Bin)], bytes: &mut usize) {
        for (step, counts) in counts {
            entry(&mut self.counts, *step, bytes).add(*counts);
        }
        for (number, bin) in bins {
            entry(&mut self.bins, *number, bytes).add(*bin);
        }
    }
}

pub(crate) fn text(texts: &StringArray, row: usize) -> Option<&str> {
    texts.is_valid(row).then(|| texts.value(row))
}

/// The weight of a span if it is a request: a server span, a consumer span, or one without a parent.
fn request_weight(data: &str, is_root: bool) -> Option<f64> {
    kind_and_weight(data, |kind| is_root || matches!(kind, 2 | 5)).map(|(_, weight)| weight)
}

impl Tallies {
    /// Counts the requests among the spans.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a weight is 1 to 2^56, and a logarithm is small"
    )]
    pub fn add(&mut self, spans: &Spans<'_>) {
        let mut key = Vec::new();
        let is = |flags: &BooleanArray, row| flags.is_valid(row) && flags.value(row);
        for row in 0..spans.step.len() {
            let data = text(spans.data, row).unwrap_or("{}");
            let Some(weight) = request_weight(data, is(spans.is_root, row)) else {
                continue;
            };
            let weight = (weight * f64::from(WEIGHT_ONE)) as u128;
            let counts = Counts {
                requests: weight,
                errors: if is(spans.is_failed, row) { weight } else { 0 },
                spans: 1,
            };
            let ms = spans.duration_ms.value(row);
            let bin = (spans.duration_ms.is_valid(row) && ms.is_finite()).then(|| {
                let number = ((ms.abs() + 1e-9).ln() * BINS_PER_E).floor() as i64;
                let bin = Bin {
                    weight,
                    spans: 1,
                    shortest_ms: ms,
                    longest_ms: ms,
                };
                (number, bin)
            });
            let step = spans.step.value(row);
            let group = self.position(spans.group.map(|names| text(names, row)), &mut key);
            let (counts, bytes) = ([(step, counts)], &mut self.bytes);
            self.groups[group].1.add(&counts, bin.as_slice(), bytes);
            entry(&mut self.steps, step, bytes).add(&counts, bin.as_slice(), bytes);
        }
    }

    /// Adds the tallies of other spans.
    pub fn merge(&mut self, other: &Self) {
        for (names, tally) in &other.groups {
            let group = self.position(names.each_ref().map(Option::as_deref), &mut Vec::new());
            (self.groups[group].1).add(&tally.counts, &tally.bins, &mut self.bytes);
        }
        for (step, tally) in &other.steps {
            let own = entry(&mut self.steps, *step, &mut self.bytes);
            own.add(&tally.counts, &tally.bins, &mut self.bytes);
        }
    }

    /// The memory in use.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    fn position(&mut self, names: [Option<&str>; 3], key: &mut Vec<u8>) -> usize {
        key.clear();
        for name in names {
            // Neither byte occurs in UTF-8.
            key.extend_from_slice(name.map_or(&[0xfe], str::as_bytes));
            key.push(0xff);
        }
        if let Some(position) = self.positions.get(key) {
            return *position;
        }
        self.bytes += GROUP_BYTES + 2 * key.len();
        self.positions.insert(key.clone(), self.groups.len());
        let names = names.map(|name| name.map(str::to_owned));
        self.groups.push((names, Tally::default()));
        self.groups.len() - 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn start_of_the_data_tells_the_same_as_all_of_it() {
        for kind in ["0", "1", "2", "3", "4", "5", "25", "\"2\""] {
            for rest in ["", r#","a":"path:1""#, r#","trace_state":"ot=th:c""#] {
                for is_root in [false, true] {
                    let is_request = is_root || ["2", "5", "\"2\""].contains(&kind);
                    let weight = is_request.then_some(if rest.contains("ot=") { 4.0 } else { 1.0 });
                    for start in ["", " "] {
                        let data = format!(r#"{{{start}"kind":{kind}{rest}}}"#);
                        assert_eq!(request_weight(&data, is_root), weight, "{data}");
                    }
                }
            }
        }
    }
}
