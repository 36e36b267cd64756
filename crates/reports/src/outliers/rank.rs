//! Scores a field by how much its values differ between two samples.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::Serialize;
use watershed_panels::term;
use watershed_schema::proto::Estimate;
use watershed_schema::{Column, Kind};

use crate::analytics::statistics::{self, Proportion};
use crate::sample::{Counts, Sample};

/// A numeric field with more distinct values is compared by the ranges that start at these quantiles.
const DISTINCT_NUMBERS_MAX: usize = 20;
const EDGES_PERCENT: [usize; 5] = [0, 25, 50, 75, 95];
/// A field explains a selection only if a few of its values do.
const VALUES_MAX: usize = 5;
/// Fields that fewer events of both samples have are left out.
const PRESENCE_MIN: f64 = 0.02;
/// The start of Linux's ephemeral ports. Other systems start higher.
const RANDOM_PORT_MIN: u16 = 32_768;

/// A field, and its values in both samples.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "OutlierField")]
pub struct Difference {
    pub field: String,
    /// Whether it is a field of the spans below the events, in any service.
    pub is_of_descendants: bool,
    /// From 0 to 1: the share of the selection that its top values have in excess of the others.
    pub score: f64,
    /// Up to five: the one that is most in excess, and then the most frequent.
    pub values: Vec<Share>,
    /// The excess of the first value, with its 95 % interval.
    pub difference: Option<Estimate>,
    /// Whether chance does not explain that excess, given the number of values that were compared.
    pub is_significant: bool,
    #[serde(skip)]
    pub(super) ln_p: f64,
    /// The values that more than one event has.
    #[serde(skip)]
    pub(super) tests: usize,
}

/// A value or a range of a field.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "OutlierValue")]
pub struct Share {
    /// Null for the events without the field.
    pub value: Option<String>,
    /// A search for it; null if the value was too long.
    pub search: Option<String>,
    /// The share of the selected events that have it.
    pub selected: f64,
    /// The share of the other events.
    pub others: f64,
}

/// For each side, the number of events that have a field, if an event can have several values of it.
pub(super) type Present = [BTreeMap<String, usize>; 2];

/// `worths` are the parts of an independent event that an event of each side is worth.
pub(super) fn all(
    samples: &[Sample; 2],
    present: Option<&Present>,
    worths: [f64; 2],
    is_compared: impl Fn(&str) -> bool,
) -> Vec<Difference> {
    let fields = BTreeSet::from_iter(samples.iter().flat_map(|sample| sample.fields.keys()));
    let (none, events) = (
        Counts::new(),
        samples.each_ref().map(|sample| sample.events.max(1) as f64),
    );
    let difference = |field: &String| {
        let counts = samples
            .each_ref()
            .map(|sample| sample.fields.get(field).unwrap_or(&none));
        let having = [0, 1].map(|side| match present {
            Some(present) => present[side].get(field).copied().unwrap_or(0),
            None => counts[side].values().sum(),
        });
        let share = |(value, search, counts): Entry| Share {
            value,
            search,
            selected: counts[0] as f64 / events[0],
            others: counts[1] as f64 / events[1],
        };
        let is_rare = (0..2).all(|side| (having[side] as f64) < PRESENCE_MIN * events[side]);
        if is_rare || is_random_port(field, counts) {
            return None;
        }
        let absent = [0, 1].map(|side| samples[side].events.saturating_sub(having[side]));
        let entries = ranges(field, counts).unwrap_or_else(|| values(field, counts));
        let entries = entries
            .into_iter()
            .chain([(None, Some(term(field, None)), absent)]);
        let entries = Vec::from_iter(entries.filter(|entry| entry.2 != [0, 0]));
        let tests = entries.iter().filter(|(.., [a, b])| a + b > 1).count();
        let mut values = Vec::from_iter(entries.into_iter().map(share));
        // One standard error is taken off each value, so that ids score nothing.
        let excess = |one: &Share| {
            one.selected - one.others - (one.selected / events[0] + one.others / events[1]).sqrt()
        };
        values.sort_by(|one, other| excess(other).total_cmp(&excess(one)));
        let score: f64 = values
            .iter()
            .take(VALUES_MAX)
            .map(|one| excess(one).max(0.0))
            .sum();
        let size = |one: &Share| one.selected.max(one.others / 2.0);
        (values.get_mut(1..)?).sort_by(|one, other| size(other).total_cmp(&size(one)));
        values.truncate(VALUES_MAX);
        let shares = [values[0].selected, values[0].others];
        let [selected, others] = [0, 1].map(|side| Proportion {
            value: shares[side],
            size: samples[side].events as f64 * worths[side],
        });
        let is_shared = selected.value * events[0] > 1.5;
        Some(Difference {
            field: field.clone(),
            is_of_descendants: present.is_some(),
            score: score.min(1.0),
            values,
            difference: statistics::difference(selected.wilson(), others.wilson()),
            is_significant: false,
            ln_p: if is_shared {
                statistics::ln_p_of_excess(selected, others)
            } else {
                0.0
            },
            tests,
        })
    };
    let fields = fields.into_iter().filter(|field| is_compared(field));
    watershed_memory::request::compute(|| fields.filter_map(difference).collect())
}

/// The system hands out such ports in turn, so they set apart any events that are close in time.
fn is_random_port(field: &str, counts: [&Counts; 2]) -> bool {
    let mut values = counts.into_iter().flat_map(Counts::keys);
    let is_random = |port: &String| port.parse().is_ok_and(|port: u16| port >= RANDOM_PORT_MIN);
    let is_port = field.to_lowercase().ends_with("port");
    is_port && !field.ends_with("server.port") && values.any(is_random)
}

/// A value, its search, and its events on each side.
type Entry = (Option<String>, Option<String>, [usize; 2]);

fn values(field: &str, counts: [&Counts; 2]) -> Vec<Entry> {
    let entry = |value: &String| {
        let search = (!value.ends_with('…')).then(|| term(field, Some(value)));
        (
            Some(value.clone()),
            search,
            counts.map(|side| side.get(value).copied().unwrap_or(0)),
        )
    };
    let all = BTreeSet::from_iter(counts.iter().flat_map(|side| side.keys()));
    all.into_iter().map(entry).collect()
}

/// `None` unless the field has many different numbers and nothing else.
fn ranges(field: &str, counts: [&Counts; 2]) -> Option<Vec<Entry>> {
    let mut numbers = Vec::new();
    for (side, counts) in counts.into_iter().enumerate() {
        for (text, count) in counts {
            let number = text
                .parse()
                .ok()
                .filter(|number: &f64| number.is_finite())?;
            numbers.extend(std::iter::repeat_n((number, side), *count));
        }
    }
    numbers.sort_by(|one, other| one.0.total_cmp(&other.0));
    let is_text = Column::from_name(field).is_some_and(|column| column.kind() == Kind::Text);
    if is_text || numbers.chunk_by(|one, other| one.0 == other.0).count() <= DISTINCT_NUMBERS_MAX {
        return None;
    }
    let mut edges = EDGES_PERCENT
        .map(|percent| numbers[percent * numbers.len() / 100].0)
        .to_vec();
    edges.dedup();
    let name = term(field, Some("")).replace(":\"\"", ":");
    let entry = |(at, low): (usize, &f64)| {
        let high = edges.get(at + 1);
        let within = numbers
            .iter()
            .filter(|(number, _)| number >= low && high.is_none_or(|high| number < high));
        let counts = [0, 1].map(|side| within.clone().filter(|(_, own)| *own == side).count());
        let (value, search) = match high {
            Some(high) => (
                format!("{} – {}", short(*low), short(*high)),
                format!("{name}>={low} {name}<{high}"),
            ),
            None => (format!("≥ {}", short(*low)), format!("{name}>={low}")),
        };
        (Some(value), Some(search), counts)
    };
    Some(edges.iter().enumerate().map(entry).collect())
}

/// Four significant digits.
fn short(number: f64) -> f64 {
    format!("{number:.3e}").parse().unwrap_or(number)
}
