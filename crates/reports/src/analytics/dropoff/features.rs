//! Counts the actors of each feature on both sides, and ranks the features.

use std::cmp::Reverse;

use datafusion::common::{HashMap, HashSet};
use watershed_schema::proto;

use super::subjects::Subject;
use crate::analytics::statistics::{Fisher, difference, share, wilson};
use crate::draw::scaled;

/// The chance that any feature is called significant although none is.
const SIGNIFICANCE: f64 = 0.05;
/// Estimates of the memory of a feature without its label, and of one actor that has it.
const FEATURE_BYTES: usize = 256;
const HOLDER_BYTES: usize = 24;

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
    /// Errors and slow requests are rare, and may last a minute, so they are counted for all actors.
    fn is_sampled(self) -> bool {
        self >= Self::Release
    }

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
    /// The actors that left, and those that went on.
    actors: [usize; 2],
    trace_id: Option<String>,
}

#[derive(Default)]
pub(super) struct Features {
    counts: HashMap<(Kind, String), Counts>,
    /// Numbers of a feature and of an actor.
    holders: HashSet<(u32, u32)>,
    /// The memory of the last label.
    label: String,
}

/// A feature that is more frequent among those who left.
struct Tested {
    /// Lower is stronger.
    evidence: f64,
    kind: Kind,
    feature: proto::DropoffFeature,
}

impl Features {
    /// Notes that an actor has the feature whose label has these parts. Returns the bytes that this adds.
    pub(super) fn add(
        &mut self,
        subject: Subject,
        kind: Kind,
        label: &[&str],
        trace_id: Option<&str>,
    ) -> usize {
        if kind.is_sampled() && !subject.is_sampled {
            return 0;
        }
        let number =
            u32::try_from(self.counts.len()).expect("invariant: more do not fit into memory");
        let mut bytes = 0;
        let mut key = (kind, std::mem::take(&mut self.label));
        key.1.clear();
        key.1.extend(label.iter().copied());
        let counts = match self.counts.get_mut(&key) {
            Some(counts) => counts,
            None => {
                bytes += FEATURE_BYTES + key.1.len();
                self.counts.entry(key.clone()).or_insert(Counts {
                    number,
                    actors: [0; 2],
                    trace_id: None,
                })
            }
        };
        self.label = key.1;
        if self.holders.insert((counts.number, subject.number)) {
            counts.actors[usize::from(!subject.has_left)] += 1;
            bytes += HOLDER_BYTES;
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
    pub(super) fn ranked(
        self,
        all: [usize; 2],
        sampled: [usize; 2],
        limit: usize,
    ) -> Vec<proto::DropoffFeature> {
        let mut features = Vec::from_iter(self.counts);
        // A value that only one actor has is an id or an address.
        features.retain(|((kind, _), counts)| {
            *kind < Kind::Property || counts.actors[0] + counts.actors[1] > 1
        });
        let p_max = SIGNIFICANCE / features.len() as f64;
        let (populations, mut tested) = (
            [all, sampled].map(|sizes| (sizes, Fisher::new(sizes))),
            Vec::new(),
        );
        for (
            (kind, label),
            Counts {
                actors, trace_id, ..
            },
        ) in features
        {
            let (sizes, fisher) = &populations[usize::from(kind.is_sampled())];
            let sides = [0, 1].map(|side| (actors[side] as u64, sizes[side] as u64));
            let [left_share, continued_share] = sides.map(|(actors, size)| share(actors, size));
            if left_share <= continued_share {
                continue;
            }
            let read = [0, 1].map(|side| sizes[side].max(1) as f64 / all[side].max(1) as f64);
            let [left, continued] = sides.map(|(actors, size)| wilson(actors, size));
            let ln_p = fisher.ln_p(actors);
            // A real difference grows with the actors, and chance does not.
            let beyond_chance = (ln_p - 2.0 * p_max.ln()).min(0.0);
            let evidence = ln_p + beyond_chance * (1.0 / read[0].max(read[1]) - 1.0);
            let feature = proto::DropoffFeature {
                kind: kind.as_str().to_owned(),
                label,
                left: scaled(sides[0].0, read[0]),
                left_share,
                continued: scaled(sides[1].0, read[1]),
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
