//! SQL over the hot tier and the lake as one table.
//!
//! Each module uses only those that are listed after it:
//!
//! * requests: `analysis`, `live`, `condition`, `history`, `lookup`, `sql`, `metrics`, `computed`,
//!   `persons`, `search`, `distributed`, `engine`
//! * planning: `postgres`, `session`, `spill`, `optimizer`, `scan`
//! * changes to DataFusion: `limits`, `upstream` (its defects), `semantics` (our rules),
//!   `search_text`, `messages`, `functions`
//! * shared by all: `runtime`, `plans`, `encode`, `error`, `optimization`, `progress`, `hot`,
//!   `nodes`, `series_cache`, `frame`
//!
//! Hot rows come through the [`HotTier`] trait; this crate does not know where they are stored.
//!
//! **Invariant:** the tails of the hot tier are read before the lake's snapshots are pinned. Rows
//! below the watermark come from the lake, all others from the hot tier. Both scans return the
//! tenant's rows alone, before any expression of the statement is evaluated.

mod ahead;
pub mod analysis;
mod codec;
mod computed;
mod condition;
mod distributed;
mod encode;
mod engine;
mod error;
mod frame;
mod functions;
mod history;
mod hot;
mod limits;
mod live;
mod lookup;
mod messages;
mod metrics;
mod nodes;
mod optimization;
mod optimizer;
mod persons;
mod plans;
pub mod postgres;
mod progress;
mod runtime;
mod scan;
mod search;
mod search_text;
mod semantics;
mod series_cache;
mod session;
mod spill;
mod sql;
mod states;
mod upstream;
mod usage;

pub use analysis::json_paths::JsonPathsRequest;
pub use analysis::range::time_bounds;
pub use condition::{Condition, Conditions};
pub use engine::{Engine, Limits};
pub use error::{ErrorKind, QueryError, SearchIncomplete};
pub use frame::Frame;
pub use functions::function_names;
pub use history::{History, HistoryStep};
pub use hot::{
    Archived, HotHead, HotPage, HotRange, HotRequest, HotTier, HotTierError, HotTimeBounds,
};
pub use live::{LiveLimits, LiveQuery, Windows};
pub use lookup::Lookup;
pub use metrics::{Charged, Listing, PromQuery};
pub use nodes::{Connection, DistributionCounts, DistributionSettings, Duplex, Errand, Nodes};
pub use optimization::{Optimization, UnknownOptimization};
pub use progress::Progress;
pub use runtime::disk::{SpillSettings, SpillUsage};
pub use runtime::threads::{Threads, request_threads, set_query_niceness};
pub use runtime::width::of_batch as batch_bytes;
pub use search_text::{
    SearchPurpose, SearchTerm, TEMPLATE_FIELD, search_condition, search_field, search_purpose,
    search_terms,
};
pub use series_cache::MetricSettings;
pub use sql::{Description, Encoder, Param, ParquetWriter, Rows, SqlQuery};
pub use usage::UsageSource;
