//! Counts the actors of each feature on both sides, and ranks the features.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};

use watershed_schema::proto;

use super::subjects::Subject;
use crate::analytics::statistics::{Fisher, difference, share, wilson};

/// The chance that any feature is called significant although none is.
const SIGNIFICANCE: f64 = 0.05;
/// Estimates of the memory of a feature without its label, and of one actor that has it.
const FEATURE_BYTES: usize = 256;
const HOLDER_BYTES: usize = 24;

/// Of features with equal evidence, the earlier kind ranks first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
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
    number: usize,
    /// The actors that left, and those that went on.
    actors: [usize; 2],
    trace_id: Option<String>,
}

#[derive(Default)]
pub(super) struct Features {
    counts: BTreeMap<(Kind, String), Counts>,
    /// Numbers of a feature and of an actor.
    holders: HashSet<(usize, u32)>,
}

impl Features {
    /// Notes that an actor has a feature. Returns the bytes that this adds.
    pub(super) fn add(
        &mut self,
        subject: Subject,
        kind: Kind,
        label: String,
        trace_id: Option<&str>,
    ) -> usize {
        let (number, mut bytes) = (self.counts.len(), 0);
        let counts = self
            .counts
            .entry((kind, label))
            .or_insert_with_key(|(_, label)| {
                bytes += FEATURE_BYTES + label.len();
                Counts {
                    number,
                    actors: [0; 2],
                    trace_id: None,
                }
            });
        if self.holders.insert((counts.number, subject.number)) {
            counts.actors[usize::from(!subject.has_left)] += 1;
            bytes += 2 * HOLDER_BYTES;
        }
        // The least id, so that the order of the scan does not show.
        if let Some(id) = trace_id.filter(|_| subject.has_left)
            && counts.trace_id.as_deref().is_none_or(|known| id < known)
        {
            counts.trace_id = Some(id.to_owned());
        }
        bytes
    }

    /// The features that are more frequent among the actors that left, by their evidence.
    pub(super) fn ranked(self, sizes: [usize; 2], limit: usize) -> Vec<proto::DropoffFeature> {
        let mut features = Vec::from_iter(self.counts);
        // A value that only one actor has is an id or an address.
        features.retain(|((kind, _), counts)| {
            *kind < Kind::Property || counts.actors[0] + counts.actors[1] > 1
        });
        let p_max = SIGNIFICANCE / features.len() as f64;
        let share_of =
            |actors: [usize; 2], side: usize| share(actors[side] as u64, sizes[side] as u64);
        let estimate =
            |actors: [usize; 2], side: usize| wilson(actors[side] as u64, sizes[side] as u64);
        features.retain(|(_, counts)| share_of(counts.actors, 0) > share_of(counts.actors, 1));
        let fisher = Fisher::new(sizes);
        let tested = features
            .into_iter()
            .map(|(key, counts)| (fisher.ln_p(counts.actors), key, counts));
        let mut tested = Vec::from_iter(tested);
        let among_equals = |(_, (kind, _), counts): &(f64, (Kind, String), Counts)| {
            (Reverse(counts.actors[0]), *kind, counts.trace_id.is_none())
        };
        tested.sort_by(|one, other| {
            one.0
                .total_cmp(&other.0)
                .then(among_equals(one).cmp(&among_equals(other)))
        });
        let reported =
            |(ln_p, (kind, label), counts): (f64, (Kind, String), Counts)| proto::DropoffFeature {
                kind: kind.as_str().to_owned(),
                label,
                left: counts.actors[0] as u64,
                left_share: share_of(counts.actors, 0),
                continued: counts.actors[1] as u64,
                continued_share: share_of(counts.actors, 1),
                difference: difference(estimate(counts.actors, 0), estimate(counts.actors, 1)),
                p_value: ln_p.exp(),
                significant: ln_p.exp() < p_max,
                trace_id: counts.trace_id,
            };
        tested.into_iter().take(limit).map(reported).collect()
    }
}
