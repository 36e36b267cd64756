//! Counts the actors of each feature on both sides.

use datafusion::common::{HashMap, HashSet};
use watershed_schema::key_hash;

use super::subjects::Place;

/// An estimate of the memory of a feature without its label.
const FEATURE_BYTES: usize = 320;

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
    pub(super) fn as_str(self) -> &'static str {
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

/// A feature. Pairs are for those who left, and those who went on.
pub(super) struct Counted {
    pub(super) kind: Kind,
    pub(super) label: String,
    pub(super) actors: [u64; 2],
    pub(super) weighted: [f64; 2],
    /// The weighted calls that could have had it, or the actors that any release of its service served.
    pub(super) occasions: Option<[f64; 2]>,
    pub(super) trace_id: Option<String>,
    pub(super) followed_us: Option<i64>,
}

impl Counted {
    pub(super) fn new(kind: Kind, label: String) -> Self {
        Self {
            kind,
            label,
            actors: [0; 2],
            weighted: [0.0; 2],
            occasions: None,
            trace_id: None,
            followed_us: None,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        FEATURE_BYTES + self.label.len()
    }

    /// Counts an actor that has not been counted.
    pub(super) fn add(&mut self, actor: Place) {
        self.actors[usize::from(!actor.has_left)] += 1;
        actor.add_to(&mut self.weighted);
    }

    /// Keeps the least trace of those who left, so that the order of the scan does not show.
    pub(super) fn offer_trace(&mut self, actor: Place, trace_id: Option<&str>) {
        if let Some(id) = trace_id.filter(|_| actor.has_left)
            && self.trace_id.as_deref().is_none_or(|known| id < known)
        {
            self.trace_id = Some(id.to_owned());
        }
    }
}

/// Features that an actor may show several times, and has once.
#[derive(Default)]
pub(super) struct Features {
    /// By their numbers.
    pub(super) all: Vec<Counted>,
    all_bytes: usize,
    /// By the kind and the hash of the label.
    numbers: HashMap<(Kind, u64), u32>,
    /// By their hash, the values that only one actor has so far. Most are ids or addresses, and stay here.
    singles: HashMap<u64, Place>,
    /// For each actor, a bit for each of the first features, which tend to be the frequent ones.
    first: Vec<u128>,
    /// The numbers of the other features, each with an actor that has it.
    others: HashSet<(u32, u32)>,
    /// The memory of the last label.
    label: String,
}

impl Features {
    pub(super) fn new(actors: usize) -> Self {
        Self {
            first: vec![0; actors],
            ..Self::default()
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.all_bytes
            + self.singles.allocation_size()
            + self.others.allocation_size()
            + size_of_val(&self.first[..])
    }

    /// Notes that an actor has the feature whose label has these parts, and returns its number.
    pub(super) fn add(&mut self, actor: Place, kind: Kind, label: &[&str]) -> Option<usize> {
        self.label.clear();
        self.label.extend(label.iter().copied());
        let (key, mut first) = ((kind, key_hash(&self.label)), None);
        if kind >= Kind::Property && !self.numbers.contains_key(&key) {
            first = self.singles.insert(key.1, actor);
            first.filter(|first| first.number != actor.number)?;
        }
        let number = *self.numbers.entry(key).or_insert_with(|| {
            let feature = Counted::new(kind, self.label.clone());
            self.all_bytes += feature.bytes();
            self.all.push(feature);
            u32::try_from(self.all.len() - 1).expect("invariant: the features fit into memory")
        });
        for actor in first.into_iter().chain([actor]) {
            let bits = &mut self.first[actor.number as usize];
            let is_new = match 1_u128.checked_shl(number) {
                Some(bit) => std::mem::replace(bits, *bits | bit) & bit == 0,
                None => self.others.insert((number, actor.number)),
            };
            if is_new {
                self.all[number as usize].add(actor);
            }
        }
        Some(number as usize)
    }
}
