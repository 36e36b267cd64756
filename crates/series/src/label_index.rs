//! Stored series with a dictionary of their labels. A matcher is tested once for each distinct value,
//! and only the series that it selects are put together.

use std::collections::HashMap;
use std::hash::Hash;
use std::ops::Range;
use std::sync::OnceLock;

use foldhash::fast::RandomState;
use serde::{Deserialize, Serialize};
use watershed_promql::{Label, Labels, Matcher, NAME};

use crate::{Stored, names};

/// The memory of a label besides its characters.
const LABEL_BYTES: usize = size_of::<Label>() + 48;

/// Some series, by their position.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct LabelIndex {
    series: Vec<Entry>,
    /// The distinct labels.
    labels: Vec<Label>,
    /// Positions in `labels`. Each series and each resource has a range of them.
    lists: Vec<u32>,
    /// The distinct series that remain without labels and resources.
    kinds: Vec<Stored>,
    resources: Vec<Resource>,
    /// The memory of the labels, kinds and resources.
    shared_bytes: usize,
}

#[derive(Debug, Serialize, Deserialize)]
struct Entry {
    key: u128,
    kind: u32,
    resource: u32,
    labels: Range<u32>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Resource {
    sender: u64,
    labels: Option<Range<u32>>,
    #[serde(skip)]
    target: OnceLock<Labels>,
}

type Positions<K> = HashMap<K, u32, RandomState>;

fn narrow(count: usize) -> u32 {
    u32::try_from(count).expect("invariant: more labels do not fit into memory")
}

/// The position of a key among the distinct ones. Calls `add` for a new one.
fn position<K: Eq + Hash>(known: &mut Positions<K>, key: K, add: impl FnOnce()) -> u32 {
    let next = narrow(known.len());
    *known.entry(key).or_insert_with(|| {
        add();
        next
    })
}

impl LabelIndex {
    /// Takes series with their keys.
    #[must_use]
    pub fn new(series: &[(u128, &Stored)]) -> Self {
        let (mut index, mut known) = (Self::default(), Positions::default());
        let (mut kinds, mut resources) = (Positions::default(), Positions::default());
        for &(key, stored) in series {
            let Stored {
                metric,
                family,
                shape,
                labels,
                layout,
                is_delta,
                is_total,
                is_of_sdk,
                replica,
                sender,
                target,
                bytes: _,
            } = stored;
            let bounds = Vec::from_iter(layout.iter().map(|bound| bound.to_bits()));
            let flags = [is_delta, is_total, is_of_sdk];
            let kind = (metric, family, shape, bounds, flags, replica);
            let kind = position(&mut kinds, kind, || {
                index.shared_bytes += size_of::<Stored>() + metric.bytes();
                index.shared_bytes +=
                    size_of_val(&**layout) + replica.as_deref().map_or(0, str::len);
                index.kinds.push(Stored {
                    labels: Labels::default(),
                    target: None,
                    ..stored.clone()
                });
            });
            let resource = position(&mut resources, (sender, target), || {
                let labels = target.as_ref().map(|all| index.add_list(all, &mut known));
                let count = labels.as_ref().map_or(0, Range::len);
                index.shared_bytes += size_of::<Resource>() + count * size_of::<Label>();
                index.resources.push(Resource {
                    sender: *sender,
                    labels,
                    target: OnceLock::new(),
                });
            });
            let labels = index.add_list(labels, &mut known);
            index.series.push(Entry {
                key,
                kind,
                resource,
                labels,
            });
        }
        index.series.shrink_to_fit();
        index.lists.shrink_to_fit();
        index
    }

    fn add_list<'a>(&mut self, labels: &'a Labels, known: &mut Positions<&'a Label>) -> Range<u32> {
        let start = narrow(self.lists.len());
        for label in labels.iter() {
            let at = position(known, label, || {
                self.shared_bytes += LABEL_BYTES + label.0.len() + label.1.len();
                self.labels.push(label.clone());
            });
            self.lists.push(at);
        }
        start..narrow(self.lists.len())
    }

    fn list(&self, range: &Range<u32>) -> &[u32] {
        &self.lists[range.start as usize..range.end as usize]
    }

    fn labels_of(&self, range: &Range<u32>) -> Labels {
        let list = self.list(range).iter();
        list.map(|at| self.labels[*at as usize].clone()).collect()
    }

    /// The number of series.
    #[must_use]
    pub fn count(&self) -> usize {
        self.series.len()
    }

    /// The memory that it takes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        size_of::<Self>()
            + self.shared_bytes
            + size_of_val(&self.series[..])
            + size_of_val(&self.lists[..])
    }

    /// The key of a series.
    #[must_use]
    pub fn key(&self, at: usize) -> u128 {
        self.series[at].key
    }

    /// [`Stored::sender`] and [`Stored::target`] of a series.
    #[must_use]
    pub fn resource(&self, at: usize) -> (u64, Option<&Labels>) {
        let Resource {
            sender,
            labels,
            target,
        } = &self.resources[self.series[at].resource as usize];
        let labels = labels.as_ref();
        (
            *sender,
            labels.map(|range| target.get_or_init(|| self.labels_of(range))),
        )
    }

    /// Puts a series together.
    #[must_use]
    pub fn stored(&self, at: usize) -> Stored {
        let (entry, (sender, target)) = (&self.series[at], self.resource(at));
        let own_bytes = size_of::<Stored>() + entry.labels.len() * size_of::<Label>();
        Stored {
            labels: self.labels_of(&entry.labels),
            sender,
            target: target.cloned(),
            bytes: own_bytes + self.shared_bytes / self.count(),
            ..self.kinds[entry.kind as usize].clone()
        }
    }

    /// Keeps the series that pass [`Stored::may_match`].
    pub fn select(&self, series: &mut Vec<usize>, matchers: &[Matcher]) {
        let is_named = Vec::from_iter(self.kinds.iter().map(|kind| kind.may_be_named(matchers)));
        series.retain(|at| is_named[self.series[*at].kind as usize]);
        for matcher in matchers.iter().filter(|matcher| matcher.name() != NAME) {
            if series.is_empty() {
                return;
            }
            let test = |wanted: &str| {
                let test =
                    |(name, value): &Label| (**name == *wanted).then(|| matcher.matches(value));
                Vec::from_iter(self.labels.iter().map(test))
            };
            let (exact, if_absent) = (test(matcher.name()), matcher.matches(""));
            let translated = names::label(matcher.name());
            let translated = (translated != matcher.name()).then(|| test(&translated));
            series.retain(|at| {
                let entry = &self.series[*at];
                let (kind, list) = (&self.kinds[entry.kind as usize], self.list(&entry.labels));
                let find =
                    |results: &[Option<bool>]| list.iter().find_map(|at| results[*at as usize]);
                let translated = translated.as_deref().filter(|_| !kind.metric.is_verbatim);
                let found = find(&exact).or_else(|| find(translated?));
                found.unwrap_or(if_absent) || !kind.is_decided_by(matcher)
            });
        }
    }

    pub(crate) fn labels(&self) -> &[Label] {
        &self.labels
    }

    /// The positions of a series' labels in [`Self::labels`].
    pub(crate) fn positions(&self, at: usize) -> impl Iterator<Item = usize> {
        self.list(&self.series[at].labels)
            .iter()
            .map(|at| *at as usize)
    }

    /// The number of a series' kind, and that series without its labels.
    pub(crate) fn kind(&self, at: usize) -> (u32, &Stored) {
        let kind = self.series[at].kind;
        (kind, &self.kinds[kind as usize])
    }

    /// The distinct labels of series that the matchers have selected, and series without labels that
    /// have their names, bounds and quantiles.
    #[must_use]
    pub fn distinct(&self, series: &[usize], matchers: &[Matcher]) -> (Vec<&Label>, Vec<&Stored>) {
        let (mut labels, mut kinds) = (vec![None; self.labels.len()], Vec::new());
        let mut has_series = vec![None; self.kinds.len()];
        for entry in series.iter().map(|at| &self.series[*at]) {
            let kind = &self.kinds[entry.kind as usize];
            let is_listed = has_series[entry.kind as usize].get_or_insert_with(|| {
                kinds.push(kind);
                kind.series(matchers).next().is_some()
            });
            if *is_listed {
                for &at in self.list(&entry.labels) {
                    labels[at as usize] = Some(&self.labels[at as usize]);
                }
            }
        }
        (labels.into_iter().flatten().collect(), kinds)
    }
}
