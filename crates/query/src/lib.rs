//! SQL over the hot tier and the lake as one table.
//!
//! This crate works once for each statement or batch, so it is compiled for size. The work on rows is
//! in `watershed-execution`. Each module uses only those that are listed after it:
//!
//! * requests: `analysis`, `live`, `condition`, `history`, `lookup`, `sql`, `metrics`, `computed`, `fingerprint`,
//!   `search`, `distributed`, `engine`
//! * planning: `postgres`, `session`
//! * changes to DataFusion: `upstream` (its defects), `semantics` (our rules), `search_text`
//! * shared by all: `walk`, `nodes`, and the modules of `watershed-execution`
//!
//! Hot rows come through the [`HotTier`] trait; this crate does not know where they are stored.
//!
//! **Invariant:** the tails of the hot tier are read before the lake's snapshots are pinned. Rows
//! below the watermark come from the lake, all others from the hot tier. Both scans return the
//! tenant's rows alone, before any expression of the statement is evaluated.

mod ahead;
pub mod analysis;
mod computed;
mod condition;
mod distributed;
mod engine;
pub mod fingerprint;
mod history;
mod keys_first;
mod live;
mod lookup;
mod metrics;
mod nodes;
pub mod postgres;
mod search;
mod search_text;
mod semantics;
mod session;
mod sql;
mod tree;
mod upstream;
mod usage;
mod walk;

use watershed_execution::{
    codec, encode, error, frame, functions, hot, limits, messages, optimization, optimizer, packs,
    persons, plans, progress, runtime, scan, series_cache, spill, states, timelines,
};

pub use ahead::{Settled, WorkAhead};
pub use analysis::json_paths::JsonPathsRequest;
pub use analysis::range::time_bounds;
pub use condition::{Condition, Conditions, Operand};
pub use engine::{Engine, Limits, Watch};
pub use error::{ErrorKind, QueryError, SearchIncomplete};
pub use frame::Frame;
pub use functions::function_names;
pub use hot::{
    Archived, HotHead, HotPage, HotRange, HotRequest, HotTier, HotTierError, HotTimeBounds,
};
pub use live::{LiveLimits, LiveQuery, Windows};
pub use lookup::Lookup;
pub use nodes::{Connection, DistributionCounts, DistributionSettings, Duplex, Errand, Nodes};
pub use optimization::{Optimization, UnknownOptimization};
pub use optimizer::fence::SUMMARY;
pub use progress::Progress;
pub use runtime::disk::{SpillSettings, SpillUsage};
pub use runtime::threads::{Threads, request_threads, set_query_niceness};
pub use runtime::width::of_batch as batch_bytes;
pub use scan::subset::{SampleSize, Subset, TracePart};
pub use search_text::{
    SearchPurpose, SearchTerm, SearchValue, TEMPLATE_FIELD, search_condition, search_field,
    search_purpose, search_terms, stored_condition,
};
pub use series_cache::MetricSettings;
pub use sql::{Description, Encoder, Param, ParquetWriter, Rows, SqlQuery};
pub use usage::UsageSource;
pub use watershed_execution::history::{History, HistoryStep};
pub use watershed_execution::messages::closest;
pub use watershed_execution::metrics::{Charged, Listing, PromQuery};
