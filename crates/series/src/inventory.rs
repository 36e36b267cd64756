//! The descriptions of metrics, and the numbers of their series.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use foldhash::fast::RandomState;
use serde::{Deserialize, Serialize};
use watershed_promql::{Labels, Matcher, NAME};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::metric::{BUCKET, COUNT, SUM};
use crate::{LabelIndex, Metric};

/// The memory of a hash in a set, and of a counted text besides its characters.
const HASH_BYTES: usize = 20;
const ENTRY_BYTES: usize = 96;
/// A label's pairs are counted for this many of its values; one with more has few series for each.
const PAIRS_MAX: usize = 1_000;

/// The description of a metric.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Metadata {
    /// `counter`, `gauge`, `histogram`, `summary` or `unknown`.
    #[serde(rename = "type")]
    pub kind: String,
    /// Its meaning.
    pub help: String,
    /// As it was sent.
    pub unit: String,
    /// As it was sent.
    pub name: String,
    /// Whether its samples are native histograms.
    pub native: bool,
}

impl Metadata {
    /// Remote write 1.0 sends descriptions apart from samples. Joins them, and removes what says nothing.
    pub fn tidy(all: &mut BTreeMap<String, BTreeSet<Self>>) {
        all.retain(|_, descriptions| {
            let is_native = descriptions
                .iter()
                .any(|one| one.native && one.help.is_empty());
            if descriptions.iter().any(|one| !one.help.is_empty()) {
                let described = std::mem::take(descriptions)
                    .into_iter()
                    .filter(|one| !one.help.is_empty());
                descriptions.extend(described.map(|one| Self {
                    native: one.native || is_native,
                    ..one
                }));
            }
            descriptions.retain(|one| one.kind != "unknown" || !one.help.is_empty());
            !descriptions.is_empty()
        });
    }
}

impl Metric {
    /// The name of the family and its description, from `data` and `metric_buckets` of a row.
    #[must_use]
    pub fn metadata(&self, data: &str, buckets: &str) -> (String, Metadata) {
        #[derive(Default, Deserialize)]
        #[serde(default)]
        struct Data {
            kind: String,
            #[serde(rename = "type")]
            declared: String,
            description: String,
        }
        let data: Data = serde_json::from_str(data).unwrap_or_default();
        let native = buckets.contains("\"scale\"") || buckets.contains("\"schema\"");
        let kinds = [
            &*data.declared,
            &self.kind,
            if native { "histogram" } else { "" },
        ];
        let kind = kinds.into_iter().find(|kind| !kind.is_empty());
        let family = self.ratio.as_ref().filter(|_| data.kind != "sum");
        let family: &str = family.unwrap_or(&self.family);
        // Remote write 2.0 describes each of the series.
        let suffixes = [BUCKET, SUM, COUNT].into_iter().filter(|_| {
            self.is_verbatim && !native && matches!(kind, Some("histogram" | "summary"))
        });
        let whole = suffixes
            .filter_map(|suffix| family.strip_suffix(suffix))
            .next();
        let metadata = Metadata {
            kind: kind.unwrap_or("unknown").to_owned(),
            help: data.description,
            unit: self.unit.to_string(),
            name: whole.unwrap_or(&self.name).to_owned(),
            native,
        };
        (whole.unwrap_or(family).to_owned(), metadata)
    }
}

/// A name and a number.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Count {
    /// A metric, a label, or `label=value`.
    pub name: String,
    /// The number.
    pub value: usize,
}

/// The metrics and labels with the most series or values.
#[derive(Debug)]
pub struct Cardinality {
    /// All series.
    pub series: usize,
    /// All distinct pairs of a label and a value.
    pub pairs: usize,
    /// Series by metric.
    pub by_metric: Vec<Count>,
    /// Distinct values by label.
    pub by_label: Vec<Count>,
    /// The total length of the distinct values, by label.
    pub bytes_by_label: Vec<Count>,
    /// Series by label and value.
    pub by_pair: Vec<Count>,
}

#[derive(Debug, Default)]
struct Values {
    hashes: HashSet<u64, RandomState>,
    bytes: usize,
    series: HashMap<Box<str>, usize, RandomState>,
}

/// Counts series by their hashes, so that it takes far less memory than they do.
#[derive(Debug, Default)]
pub struct Census {
    series: HashSet<u64, RandomState>,
    labels: HashMap<Box<str>, Values, RandomState>,
    bytes: usize,
}

/// The hash of a series is the sum of those of its labels, so the shared ones are hashed once.
fn label_hash((name, value): (&str, &str)) -> u64 {
    xxh3_64_with_seed(value.as_bytes(), xxh3_64(name.as_bytes()))
}

fn labels_hash(labels: &Labels) -> u64 {
    labels
        .iter()
        .map(|(name, value)| label_hash((name, value)))
        .fold(0, u64::wrapping_add)
}

impl Census {
    /// Counts a series, unless it was counted before.
    pub fn add(&mut self, labels: &Labels) {
        if self.series.insert(labels_hash(labels)) {
            self.bytes += HASH_BYTES;
            labels
                .iter()
                .for_each(|(name, value)| self.count((name, value), 1));
        }
    }

    /// The same for series of an index that the matchers have selected, without putting them together.
    ///
    /// # Errors
    /// Those of `allow`, which gets the added memory as it grows.
    pub fn add_indexed<E>(
        &mut self,
        index: &LabelIndex,
        mut series: Vec<usize>,
        matchers: &[Matcher],
        mut allow: impl FnMut(usize) -> Result<(), E>,
    ) -> Result<(), E> {
        let hashes = Vec::from_iter(index.labels().map(label_hash));
        let (mut counts, mut allowed) = (vec![0; hashes.len()], self.bytes);
        series.sort_by_key(|at| index.kind_number(*at));
        for alike in series.chunk_by(|a, b| index.kind_number(*a) == index.kind_number(*b)) {
            let hash_of = |at: &usize| {
                index
                    .positions(*at)
                    .map(|label| hashes[label])
                    .fold(0, u64::wrapping_add)
            };
            let mut each = Vec::from_iter(alike.iter().map(|at| (hash_of(at), 0)));
            // A name, with a bound or a quantile.
            for name in index.kind(alike[0]).series(matchers) {
                let (name_hash, before) = (labels_hash(&name), self.series.len());
                for (hash, new) in &mut each {
                    *new += usize::from(self.series.insert(hash.wrapping_add(name_hash)));
                }
                let new = self.series.len() - before;
                self.bytes += new * HASH_BYTES;
                name.iter()
                    .for_each(|(name, value)| self.count((name, value), new));
                allow(self.bytes - std::mem::replace(&mut allowed, self.bytes))?;
            }
            for (at, (_, new)) in alike.iter().zip(each).filter(|(_, (_, new))| *new > 0) {
                index.positions(*at).for_each(|label| counts[label] += new);
            }
        }
        for (label, new) in index.labels().zip(counts) {
            self.count(label, new);
        }
        allow(self.bytes - allowed)
    }

    /// Adds `new` series to those of a label.
    fn count(&mut self, (name, value): (&str, &str), new: usize) {
        if new == 0 {
            return;
        }
        if !self.labels.contains_key(name) {
            self.bytes += size_of::<Values>() + ENTRY_BYTES + name.len();
            self.labels.insert(name.into(), Values::default());
        }
        let Some(values) = self.labels.get_mut(name) else {
            return;
        };
        if let Some(series) = values.series.get_mut(value) {
            *series += new;
        } else if values.hashes.insert(xxh3_64(value.as_bytes())) {
            values.bytes += value.len();
            self.bytes += HASH_BYTES;
            if name == NAME || values.series.len() < PAIRS_MAX {
                self.bytes += ENTRY_BYTES + value.len();
                values.series.insert(value.into(), new);
            }
        }
    }

    /// The memory that it takes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The `limit` largest of each kind.
    #[must_use]
    pub fn finish(&self, limit: usize) -> Cardinality {
        let top = |counts: &mut dyn Iterator<Item = (String, usize)>| {
            let mut counts = Vec::from_iter(counts.map(|(name, value)| (Reverse(value), name)));
            counts.sort_unstable();
            let counts = counts.into_iter().take(limit);
            counts
                .map(|(Reverse(value), name)| Count { name, value })
                .collect()
        };
        let labels = || self.labels.iter();
        let metrics = self
            .labels
            .get(NAME)
            .into_iter()
            .flat_map(|names| &names.series);
        let pairs = labels().flat_map(|(name, values)| {
            (values.series.iter()).map(move |(value, series)| (format!("{name}={value}"), *series))
        });
        Cardinality {
            series: self.series.len(),
            pairs: labels().map(|(_, values)| values.hashes.len()).sum(),
            by_metric: top(&mut metrics.map(|(name, series)| (name.to_string(), *series))),
            by_label: top(
                &mut labels().map(|(name, values)| (name.to_string(), values.hashes.len()))
            ),
            bytes_by_label: top(
                &mut labels().map(|(name, values)| (name.to_string(), values.bytes))
            ),
            by_pair: top(&mut { pairs }),
        }
    }
}
