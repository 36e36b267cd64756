//! Counts the actors of each feature on both sides, and ranks the features.

use std::cmp::Reverse;

use datafusion::common::{HashMap, HashSet};
use watershed_schema::{key_hash, proto};

use super::sample::Sample;
use super::subjects::Subject;
use crate::analytics::statistics::{Fisher, difference, share, wilson};
use crate::draw::rounded;

/// The chance that any feature is called significant although none is.
const SIGNIFICANCE: f64 = 0.05;
/// An estimate of the memory of a feature without its label.
const FEATURE_BYTES: usize = 256;

/// Of features with equal evidence, the earlier kind ranks first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Kind {
    /// An error with a type.
    Exception,
    Failure,
    Slow,
    Release,
    Property,
    Context,
    Trait,
}

impl Kind {
    fn as_str(self) -> &'static str {
        match self {
            Self::Exception | Self::Failure => "error",
            Self::Slow => "slow",
            Self::Release => "release",
            Self::Property => "property",
            Self::Context => "context",
            Self::Trait => "trait",
        }
    }
}

struct Counts {
    number: u32,
    label: String,
    /// For each side, the actors that represent only themselves, and the drawn ones.
    actors: [[usize; 2]; 2],
    trace_id: Option<String>,
}

/// A kind and the hash of a label.
type Key = (Kind, u64);

#[derive(Default)]
pub(super) struct Features {
    counts: HashMap<Key, Counts>,
    counts_bytes: usize,
    /// By their hash, the values that only one actor has so far. Most are ids or addresses, and stay here.
    singles: HashMap<u64, Holder>,
    holders: Holders,
    /// The memory of the last label.
    label: String,
}

#[derive(Clone, Copy)]
struct Holder {
    number: u32,
    has_left: bool,
    is_drawn: bool,
}

/// The features that each actor has, by their numbers.
#[derive(Default)]
struct Holders {
    features: u32,
    /// A bit for each of the first features, which tend to be the frequent ones.
    first: Vec<u128>,
    others: HashSet<(u32, u32)>,
}

impl Holders {
    fn add(&mut self, feature: &mut Counts, actor: Holder) {
        let bits = &mut self.first[actor.number as usize];
        let is_new = match 1_u128.checked_shl(feature.number) {
            Some(bit) => std::mem::replace(bits, *bits | bit) & bit == 0,
            None => self.others.insert((feature.number, actor.number)),
        };
        feature.actors[usize::from(!actor.has_left)][usize::from(actor.is_drawn)] +=
            usize::from(is_new);
    }
}

/// A feature that is more frequent among those who left.
struct Tested {
    /// Lower is stronger.
    evidence: f64,
    kind: Kind,
    feature: proto::DropoffFeature,
}

impl Features {
    pub(super) fn new(actors: usize) -> Self {
        let mut features = Self::default();
        features.holders.first = vec![0; actors];
        features
    }

    pub(super) fn bytes(&self) -> usize {
        self.counts_bytes
            + self.singles.allocation_size()
            + self.holders.others.allocation_size()
            + size_of_val(&self.holders.first[..])
    }

    /// Frees the memory of who has the features so far. Later ones must be of other kinds.
    pub(super) fn close_kinds(&mut self) {
        Self {
            singles: self.singles,
            holders: self.holders,
            ..
        } = Self::new(self.holders.first.len());
    }

    /// Notes that an actor has the feature whose label has these parts. Returns the bytes that this adds.
    pub(super) fn add(
        &mut self,
        subject: Subject,
        kind: Kind,
        label: &[&str],
        trace_id: Option<&str>,
    ) -> usize {
        let (
            before,
            Subject {
                number,
                has_left,
                is_drawn,
                ..
            },
        ) = (self.bytes(), subject);
        let holder = Holder {
            number,
            has_left,
            is_drawn,
        };
        self.label.clear();
        self.label.extend(label.iter().copied());
        let (key, mut first) = ((kind, key_hash(&self.label)), None);
        if kind >= Kind::Property && !self.counts.contains_key(&key) {
            first = self.singles.insert(key.1, holder);
            if first.is_none_or(|first| first.number == number) {
                return self.bytes() - before;
            }
        }
        let counts = self.counts.entry(key).or_insert_with(|| {
            self.counts_bytes += FEATURE_BYTES + self.label.len();
            self.holders.features += 1;
            Counts {
                number: self.holders.features - 1,
                label: self.label.clone(),
                actors: [[0; 2]; 2],
                trace_id: None,
            }
        });
        for holder in first.into_iter().chain([holder]) {
            self.holders.add(counts, holder);
        }
        // The least id, so that the order of the scan does not show.
        if let Some(id) = trace_id.filter(|_| subject.has_left)
            && counts.trace_id.as_deref().is_none_or(|known| id < known)
        {
            counts.trace_id = Some(id.to_owned());
        }
        self.bytes() - before
    }

    /// The features that are more frequent among the actors that left, by their evidence.
    pub(super) fn ranked(self, sample: &Sample, limit: usize) -> Vec<proto::DropoffFeature> {
        let p_max = SIGNIFICANCE / self.counts.len() as f64;
        let (fisher, mut tested) = (Fisher::new(sample.sizes[0] + sample.sizes[1]), Vec::new());
        for (
            (kind, _),
            Counts {
                label,
                actors,
                trace_id,
                ..
            },
        ) in self.counts
        {
            let [estimates, squares] = [1, 2].map(|power| {
                [0, 1].map(|side| {
                    actors[side][0] as f64
                        + actors[side][1] as f64 * sample.weights[side].powi(power)
                })
            });
            let counts = estimates.map(|estimate| rounded(estimate) as u64);
            let [left_share, continued_share] =
                [0, 1].map(|side| share(counts[side], sample.sizes[side] as u64));
            if left_share <= continued_share {
                continue;
            }
            // The tests take Kish's effective sample size.
            let weight = (squares[0] + squares[1]) / (estimates[0] + estimates[1]);
            let actors = counts.map(|count| rounded(count as f64 / weight));
            let sizes = sample.sizes.map(|size| rounded(size as f64 / weight));
            let [left, continued] =
                [0, 1].map(|side| wilson(actors[side] as u64, sizes[side] as u64));
            let ln_p = fisher.ln_p(sizes, actors);
            // A real difference grows with the actors, and chance does not.
            let beyond_chance = (ln_p - 2.0 * p_max.ln()).min(0.0);
            let evidence = ln_p + beyond_chance * (weight - 1.0);
            let feature = proto::DropoffFeature {
                kind: kind.as_str().to_owned(),
                label,
                left: counts[0],
                left_share,
                continued: counts[1],
                continued_share,
                difference: difference(left, continued),
                p_value: ln_p.exp(),
                significant: ln_p.exp() < p_max,
                trace_id,
            };
            tested.push(Tested {
                evidence,
                kind,
                feature,
            });
        }
        let among_equals = |one: &Tested| {
            (
                Reverse(one.feature.left),
                one.kind,
                one.feature.trace_id.is_none(),
            )
        };
        tested.sort_by(|one, other| {
            (one.evidence.total_cmp(&other.evidence))
                .then(among_equals(one).cmp(&among_equals(other)))
                .then_with(|| one.feature.label.cmp(&other.feature.label))
        });
        tested
            .into_iter()
            .take(limit)
            .map(|one| one.feature)
            .collect()
    }
}
