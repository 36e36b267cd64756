//! The fast paths that can be switched off. `docs/internals/optimizations.md` describes them.
//!
//! Each asks `runtime::applies` as its last condition, and has a general path with the same result.

use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

macro_rules! optimizations {
    ($($(#[$doc:meta])* $variant:ident = $name:literal,)*) => {
        /// A fast path of the query engine.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Optimization {
            $($(#[$doc])* $variant,)*
        }

        impl Optimization {
            /// All of them.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// The name in settings.
            #[must_use]
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }
        }
    };
}

optimizations! {
    /// `ORDER BY timestamp LIMIT n` reads only the newest or oldest data.
    Search = "search",
    /// Traces and sessions are read without planning a query.
    DirectLookup = "direct_lookup",
    /// The few keys of one side of a join are looked up in the other.
    KeysFirst = "keys_first",
    /// Blocks of lake files are skipped by the words that they contain.
    WordIndex = "word_index",
    /// Hot batches and rows are skipped by `id` and `actor_id` before they become columns.
    HotIds = "hot_ids",
    /// Hot events are counted from the headers of their batches.
    HeaderCounts = "header_counts",
    /// Files of one tenant are counted from the manifests.
    ManifestCounts = "manifest_counts",
    /// The times of a file within one bucket are not read.
    TimeBuckets = "time_buckets",
    /// Aggregates keep their partial results for the files of the lake.
    CachedStates = "cached_states",
    /// A text column with one value in a file is not read.
    FileConstants = "file_constants",
    /// An expression of a dictionary-encoded column is computed once for each value.
    Dictionaries = "dictionaries",
    /// The timelines of persons are read from the packs of settled files.
    PreparedPacks = "prepared_packs",
    /// JSON paths, log templates and the kinds of spans are read from the columns that files derive.
    DerivedColumns = "derived_columns",
    /// `count(DISTINCT …)` uses one set of hashes for all partitions.
    SharedDistinct = "shared_distinct",
    /// Funnels are aggregated in one phase.
    SinglePhase = "single_phase",
    /// `ILIKE '%text%'` is a substring search.
    SubstringSearch = "substring_search",
    /// A query spills to disk only after it has run out of memory.
    InMemory = "in_memory",
    /// Large scans run on several nodes.
    Distribution = "distribution",
}

pub const COUNT: usize = Optimization::ALL.len();

/// A name that no optimization has.
#[derive(Clone, Debug, thiserror::Error)]
#[error("no optimization {0:?}: the names are {names}", names = list(Optimization::ALL))]
pub struct UnknownOptimization(String);

impl FromStr for Optimization {
    type Err = UnknownOptimization;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        let found = Self::ALL.iter().find(|known| known.as_str() == name);
        found
            .copied()
            .ok_or_else(|| UnknownOptimization(name.to_owned()))
    }
}

/// The names, joined by commas.
pub fn list(optimizations: &[Optimization]) -> String {
    Vec::from_iter(optimizations.iter().map(|one| one.as_str())).join(", ")
}

/// The optimizations of an engine that are off, and the use of the others. Clones share the counts.
#[derive(Clone, Debug, Default)]
pub struct Switches {
    pub is_off: [bool; COUNT],
    queries: Arc<[AtomicU64; COUNT]>,
}

impl Switches {
    pub fn turn_off(&mut self, optimization: Optimization) {
        self.is_off[optimization as usize] = true;
    }

    pub fn is_on(&self, optimization: Optimization) -> bool {
        !self.is_off[optimization as usize]
    }

    pub(crate) fn count_query(&self, optimization: Optimization) {
        self.queries[optimization as usize].fetch_add(1, Ordering::Relaxed);
    }

    pub fn queries(&self, optimization: Optimization) -> u64 {
        self.queries[optimization as usize].load(Ordering::Relaxed)
    }
}
