//! Chooses the derived columns of a file from a sample of its rows.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};

use serde_json::value::RawValue;
use watershed_grouping::write_template;
use watershed_schema::{Column, Kind};
use xxhash_rust::xxh3::xxh3_64;

use super::writer::outcome;
use super::{COLUMNS_MAX, Content, Derivation, Derived, Outcome, Repeat};
use crate::format::encoding::ALIKE;
use crate::json_path;

const PATH_BYTES_MAX: usize = 128;
/// The paths that are counted, for senders that use ids as keys.
const PATHS_MAX: usize = 8_192;
const DEPTH_MAX: usize = 4;
/// A path is frequent if one row in so many has it.
const RARITY_MAX: usize = 200;
/// Mean lengths: values that repeat, and those that do not, such as measurements.
const REPEATED_BYTES_MAX: usize = 128;
const UNIQUE_BYTES_MAX: usize = 8;
/// With so many rows for each value, a dictionary is small.
const ROWS_PER_VALUE: usize = 32;

/// The columns that others are derived from.
pub(crate) fn columns() -> impl Iterator<Item = Column> {
    let is_json = |column: &Column| matches!(column.kind(), Kind::Json | Kind::Payload);
    let json = Column::ALL.iter().copied().filter(is_json);
    json.chain([Column::LogMessage])
}

/// The results of one function in a sample.
#[derive(Default)]
struct Results {
    rows: usize,
    bytes: usize,
    hashes: HashSet<u64>,
    /// Runs of equal values, and the hash of the last.
    runs: usize,
    last: u64,
}

impl Results {
    fn add(&mut self, value: &str) {
        self.rows += 1;
        self.bytes += value.len();
        let hash = xxh3_64(value.as_bytes());
        self.runs += usize::from(std::mem::replace(&mut self.last, hash) != hash);
        self.hashes.insert(hash);
    }

    fn are_few(&self) -> bool {
        self.hashes.len() * ROWS_PER_VALUE <= self.rows
    }

    /// An id that only the adjacent rows of one trace share does not.
    fn repeat(&self) -> bool {
        self.are_few() || self.hashes.len() * 20 <= self.runs * 19
    }

    /// Unique texts would be stored twice; the word index finds them.
    fn are_cheap(&self) -> bool {
        self.bytes <= self.rows * UNIQUE_BYTES_MAX
            || self.repeat() && self.bytes <= self.rows * REPEATED_BYTES_MAX
    }
}

/// The functions that are worth a column, each with the rows in a thousand that have a value.
#[derive(Default)]
pub(crate) struct Choice {
    all: Vec<(Reverse<usize>, Column, Derivation)>,
    /// The real columns that a path may repeat.
    real: Vec<(Column, Outcome)>,
    repeats: Vec<Repeat>,
}

impl Choice {
    /// Adds the functions of a span's `data`, which every request needs.
    pub(crate) fn add_spans(&mut self) {
        let both = [Derivation::SpanKind, Derivation::SpanWeight];
        self.all
            .extend(both.map(|one| (Reverse(usize::MAX), Column::Data, one)));
    }

    /// Adds a path however rare it is.
    pub(crate) fn add_path(&mut self, column: Column, path: &str) {
        let path = Derivation::Path(path.to_owned());
        self.all
            .retain(|(_, of, one)| (*of, one) != (column, &path));
        self.all.push((Reverse(usize::MAX), column, path));
    }

    /// Adds a real column. It must come before the JSON.
    pub(crate) fn add_real(&mut self, column: Column, sample: &[Option<String>]) {
        let own = Some(outcome(None, sample)).filter(|own| own.0 == Content::Complete);
        self.real.extend(own.map(|own| (column, own)));
    }

    pub(crate) fn add(&mut self, column: Column, sample: &[Option<String>]) {
        let (mut texts, mut all) = (Results::default(), BTreeMap::<_, Results>::new());
        for text in sample.iter().flatten() {
            texts.add(text);
            if column == Column::LogMessage {
                let mut template = String::new();
                write_template(text, &mut template);
                let results = all.entry(Derivation::LogTemplate).or_default();
                results.add(&template);
            } else {
                add_members(&mut all, "", text, 1);
                forget_rare(&mut all);
            }
        }
        // Queries parse each document of a dictionary once.
        if texts.are_few() && !ALIKE.contains(&column) {
            return;
        }
        for (one, results) in all {
            let is_cheap = match one {
                Derivation::LogTemplate => results.repeat(),
                _ => results.are_cheap(),
            };
            if !is_cheap || results.rows * RARITY_MAX < sample.len() {
                continue;
            }
            let own =
                (!self.real.is_empty() && !results.are_few()).then(|| outcome(Some(&one), sample));
            match self.real.iter().find(|(_, real)| Some(*real) == own) {
                Some((real, _)) if self.repeats.len() < COLUMNS_MAX.into() => {
                    self.repeats.push(Repeat {
                        of: column,
                        path: one,
                        real: *real,
                    });
                }
                _ => self
                    .all
                    .push((Reverse(results.rows * 1_000 / sample.len()), column, one)),
            }
        }
    }

    /// The most frequent ones.
    pub(crate) fn finish(mut self) -> Derived {
        self.all.sort_by_key(|(share, ..)| *share);
        self.all.truncate(COLUMNS_MAX.into());
        let mut chosen = Vec::from_iter(self.all.into_iter().map(|(_, of, one)| (of, one)));
        chosen.sort_by_key(|(of, _)| of.id());
        Derived {
            stored: chosen,
            repeats: self.repeats,
        }
    }
}

fn forget_rare(all: &mut BTreeMap<Derivation, Results>) {
    if all.len() > PATHS_MAX {
        let mut counts = Vec::from_iter(all.values().map(|results| results.rows));
        let (_, median, _) = counts.select_nth_unstable(all.len() / 2);
        all.retain(|_, results| results.rows > *median);
    }
}

fn add_members(all: &mut BTreeMap<Derivation, Results>, prefix: &str, json: &str, depth: usize) {
    let members: BTreeMap<String, &RawValue> = serde_json::from_str(json).unwrap_or_default();
    for (key, value) in members {
        let (path, value) = (format!("{prefix}{key}"), value.get());
        if path.len() > PATH_BYTES_MAX || !json_path::is_supported(&path) {
            continue;
        }
        if !value.starts_with('{') {
            all.entry(Derivation::Path(path)).or_default().add(value);
        } else if depth < DEPTH_MAX {
            add_members(all, &format!("{path}."), value, depth + 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn chosen(column: Column, document: impl Fn(usize) -> Value) -> Vec<String> {
        let mut choice = Choice::default();
        let sample = (0..1_000).map(|n| Some(document(n).to_string()));
        choice.add(column, &Vec::from_iter(sample));
        let chosen = choice.finish().stored;
        Vec::from_iter(chosen.iter().map(|(of, one)| one.name(*of)))
    }

    #[test]
    fn frequent_paths_with_short_or_repeated_values_are_chosen() {
        let names = chosen(Column::Attributes, |n| {
            json!({
                "plan": format!("a plan with the number {}", n % 3), "user": { "age": n },
                "order": format!("order number {}", n / 4), "query": "long ".repeat(30),
                format!("id{n}"): true, "list": { "0": 1 },
            })
        });
        assert_eq!(
            names,
            ["attributes:path:1:plan", "attributes:path:1:user.age"]
        );
    }

    #[test]
    fn only_the_most_frequent_paths_are_chosen() {
        let names = chosen(Column::Properties, |n| {
            let keys = (0..100).filter(|key| n < 10 * key);
            let members = keys.map(|key| (format!("k{key}"), json!(n)));
            Value::Object(members.collect())
        });
        let expected = (36..100)
            .rev()
            .map(|key| format!("properties:path:1:k{key}"));
        assert_eq!(names, Vec::from_iter(expected));
    }

    #[test]
    fn ids_as_keys_displace_no_frequent_path() {
        let names = chosen(Column::Attributes, |n| {
            let ids = (0..50).map(|key| format!("id{n}-{key}"));
            Value::from_iter(ids.chain(["plan".to_owned()]).map(|key| (key, 1)))
        });
        assert_eq!(names, ["attributes:path:1:plan"]);
    }

    #[test]
    fn column_with_a_dictionary_needs_none() {
        assert_eq!(
            chosen(Column::Context, |n| json!({ "pod": n % 9 })),
            [""; 0]
        );
    }
}
