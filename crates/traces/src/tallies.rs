//! Counts requests by group, by step of time and in bins of durations, in one pass over spans.
//!
//! `GROUP BY` would need three grouping sets for this, at three times the cost.

mod durations;

use std::cmp::Ordering;
use std::collections::HashMap;

use arrow::array::{Array as _, BooleanArray, Float64Array, Int64Array, StringArray};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use durations::Durations;

/// Durations in one bin differ by at most 2%.
const BINS_PER_E: f64 = 51.0;
/// Weights are whole multiples of its inverse, so that their sums do not depend on the order.
const WEIGHT_ONE: u32 = 1 << 20;
/// The places of a list that are tried before a binary search.
const GUESSES: usize = 4;
/// The memory of a group besides its name and its lists.
const GROUP_BYTES: usize = 256;

/// The columns that [`Tallies::add`] reads.
pub struct Requests<'a> {
    /// The name, namespace and environment of each span's group.
    pub group: [&'a StringArray; 3],
    pub step: &'a Int64Array,
    pub duration_ms: &'a Float64Array,
    pub is_failed: &'a BooleanArray,
    /// Null leaves a span out.
    pub weight: &'a Float64Array,
}

/// The figures of some requests. Counts include those that sampling has dropped.
#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
pub struct Figures {
    pub requests: f64,
    pub errors: f64,
    /// The stored spans that the figures come from.
    pub spans: i64,
    /// Requests per minute.
    pub per_minute: f64,
    /// The share of the requests that failed. Null without requests, as are the durations.
    pub error_rate: Option<f64>,
    /// The median duration. Percentiles are accurate to 2%.
    pub p50_ms: Option<f64>,
    pub p95_ms: Option<f64>,
    pub p99_ms: Option<f64>,
    pub max_ms: Option<f64>,
}

/// Some requests.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Tallies {
    pub groups: Vec<([Option<String>; 3], Tally)>,
    /// All groups together, by step.
    pub steps: Vec<(i64, Tally)>,
    /// The position in `groups` of each encoded name.
    #[serde(skip)]
    positions: HashMap<Vec<u8>, usize>,
    #[serde(skip)]
    bytes: usize,
}

/// Both lists are ordered by their numbers.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Tally {
    counts: Vec<(i64, Counts)>,
    bins: Vec<(i64, Bin)>,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Counts {
    requests: u128,
    errors: u128,
    spans: i64,
}

/// Requests of similar duration.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Bin {
    weight: u128,
    spans: i64,
    shortest_ms: f64,
    longest_ms: f64,
}

impl Counts {
    fn add(&mut self, other: Self) {
        self.requests += other.requests;
        self.errors += other.errors;
        self.spans += other.spans;
    }

    /// Requests and errors, with those that sampling has dropped.
    fn weighted(self) -> [f64; 2] {
        [self.requests, self.errors].map(|count| count as f64 / f64::from(WEIGHT_ONE))
    }
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "weights and counts are positive, and the casts saturate"
)]
impl Bin {
    fn new(weight: f64, spans: f64, shortest_ms: f64, longest_ms: f64) -> Self {
        Self {
            weight: (weight * f64::from(WEIGHT_ONE)) as u128,
            spans: spans as i64,
            shortest_ms,
            longest_ms,
        }
    }

    /// With its number, unless it has no finite duration.
    fn numbered(self) -> Option<(i64, Self)> {
        let number = ((self.shortest_ms.abs() + 1e-9).ln() * BINS_PER_E).floor() as i64;
        (self.shortest_ms.is_finite() && self.longest_ms.is_finite()).then_some((number, self))
    }

    fn add(&mut self, other: Self) {
        if self.spans == 0 {
            *self = other;
            return;
        }
        self.weight = self.weight.saturating_add(other.weight);
        self.spans = self.spans.saturating_add(other.spans);
        self.shortest_ms = self.shortest_ms.min(other.shortest_ms);
        self.longest_ms = self.longest_ms.max(other.longest_ms);
    }
}

/// Finds or inserts a number in an ordered list. Most lists have few gaps, which the search uses.
fn entry<'a, T: Default>(list: &'a mut Vec<(i64, T)>, number: i64, bytes: &mut usize) -> &'a mut T {
    let (mut open, mut guess) = (0..list.len(), list.len() / 2);
    // Numbers are distinct, so the wanted one is at most as many places away as it differs.
    for _ in 0..GUESSES {
        if open.is_empty() {
            break;
        }
        let known = list[guess].0;
        let distance = usize::try_from(number.abs_diff(known)).unwrap_or(usize::MAX);
        match known.cmp(&number) {
            Ordering::Equal => return &mut list[guess].1,
            Ordering::Less => {
                open = guess + 1..open.end.min((guess + 1).saturating_add(distance));
                guess = open.end - 1;
            }
            Ordering::Greater => {
                open = open.start.max(guess.saturating_sub(distance))..guess;
                guess = open.start;
            }
        }
    }
    let first = open.start;
    let found = list[open].binary_search_by_key(&number, |(known, _)| *known);
    let at = found.unwrap_or_else(|at| {
        list.insert(first + at, (number, T::default()));
        *bytes += 2 * size_of::<(i64, T)>();
        at
    });
    &mut list[first + at].1
}

impl Tally {
    fn total(&self) -> Counts {
        let mut total = Counts::default();
        self.counts
            .iter()
            .for_each(|(_, counts)| total.add(*counts));
        total
    }

    /// The requests and the errors of a step.
    #[must_use]
    pub fn of_step(&self, step: i64) -> [f64; 2] {
        let found = self.counts.binary_search_by_key(&step, |(step, _)| *step);
        found.map_or([0.0; 2], |at| self.counts[at].1.weighted())
    }

    /// The figures of all steps, which cover this time.
    #[must_use]
    pub fn figures(&self, over_us: i64) -> Figures {
        let total = self.total();
        let [requests, errors] = total.weighted();
        Figures {
            requests,
            errors,
            spans: total.spans,
            per_minute: requests * 60e6 / over_us.max(1) as f64,
            error_rate: (requests > 0.0).then(|| errors / requests),
            p50_ms: self.percentile(50.0),
            p95_ms: self.percentile(95.0),
            p99_ms: self.percentile(99.0),
            max_ms: self.bins.last().map(|(_, bin)| bin.longest_ms),
        }
    }

    /// The nearest rank. The spans of a bin are taken to be evenly spaced.
    fn percentile(&self, percent: f64) -> Option<f64> {
        let all = (self.bins.iter()).fold(0_u128, |sum, (_, bin)| sum.saturating_add(bin.weight));
        let mut rest = all as f64 * percent / 100.0;
        for (_, bin) in &self.bins {
            let weight = bin.weight as f64;
            if rest <= weight {
                let rank = (rest * bin.spans as f64 / weight).ceil() - 1.0;
                let share = (rank / bin.spans.saturating_sub(1).max(1) as f64).clamp(0.0, 1.0);
                return Some(bin.shortest_ms + share * (bin.longest_ms - bin.shortest_ms));
            }
            rest -= weight;
        }
        self.bins.last().map(|(_, bin)| bin.longest_ms)
    }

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

/// NaN for null.
fn number(numbers: &Float64Array, row: usize) -> f64 {
    if numbers.is_valid(row) {
        numbers.value(row)
    } else {
        f64::NAN
    }
}

impl Tallies {
    /// Counts requests.
    pub fn add(&mut self, spans: &Requests<'_>) {
        let mut key = Vec::new();
        for row in (0..spans.step.len()).filter(|row| spans.weight.is_valid(*row)) {
            let ms = number(spans.duration_ms, row);
            let bin = Bin::new(spans.weight.value(row), 1.0, ms, ms);
            let is_failed = spans.is_failed.is_valid(row) && spans.is_failed.value(row);
            let counts = Counts {
                requests: bin.weight,
                errors: if is_failed { bin.weight } else { 0 },
                spans: 1,
            };
            let (step, bin) = (spans.step.value(row), bin.numbered());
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

    /// The same requests in steps that are `factor` times as long.
    #[must_use]
    pub fn coarser(mut self, factor: i64) -> Self {
        let joined = |counts: &[(i64, Counts)]| {
            Vec::from_iter(counts.iter().map(|(step, counts)| (step / factor, *counts)))
        };
        let bytes = &mut self.bytes;
        for (_, tally) in &mut self.groups {
            let counts = joined(&std::mem::take(&mut tally.counts));
            tally.add(&counts, &[], bytes);
        }
        for (step, tally) in std::mem::take(&mut self.steps) {
            entry(&mut self.steps, step / factor, bytes).add(
                &joined(&tally.counts),
                &tally.bins,
                bytes,
            );
        }
        self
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
    use std::collections::BTreeMap;

    #[test]
    fn entry_agrees_with_a_map() {
        for spread in [7, 101, 1_009, 100_003] {
            let (mut list, mut map) = (Vec::new(), BTreeMap::<i64, u32>::new());
            let numbers = (0..900).map(|n| n * n * n % spread - 50);
            for number in numbers.chain([i64::MIN, i64::MAX, 0]) {
                *super::entry::<u32>(&mut list, number, &mut 0) += 1;
                *map.entry(number).or_default() += 1;
            }
            assert_eq!(list, Vec::from_iter(map));
        }
    }
}
