//! SQL over the hot tier and the lake as one table.
//!
//! A statement passes through `syntax` (parser, complexity), `guard` (read-only), `rewrite`
//! (corrections of DataFusion) and `session` (planning), and runs in `isolation`. Hot rows come
//! through the [`HotTier`] trait; this crate does not know where they are stored.
//!
//! **Invariant:** the tails of the hot tier are read before the lake's snapshots are pinned. Rows
//! below the watermark come from the lake, all others from the hot tier. Both scans return the
//! tenant's rows alone, before any expression of the statement is evaluated.

mod analytics;
mod condition;
mod dictionaries;
mod distinct;
mod engine;
mod error;
mod events;
mod explain;
mod functions;
mod guard;
mod history;
mod hot;
mod hot_scan;
mod isolation;
mod lake_counts;
mod lake_files;
mod lake_rows;
mod lake_scan;
mod live;
mod lookup;
mod origin;
mod params;
mod parquet_writer;
mod predicates;
mod progress;
mod remote;
mod rewrite;
mod row_hashes;
mod search;
mod session;
mod shard_scan;
mod single_phase;
mod sql;
mod syntax;
mod table;
mod time_buckets;
mod time_travel;
mod time_units;

pub use analytics::facets::{FacetsRequest, FacetsResponse};
pub use analytics::paths::PathsRequest;
pub use condition::Condition;
pub use engine::{Engine, Limits};
pub use error::SearchIncomplete;
pub use error::{ErrorKind, QueryError};
pub use functions::function_names;
pub use history::{History, HistoryStep};
pub use hot::{HotHead, HotPage, HotRange, HotRequest, HotTier, HotTierError, HotTimeBounds};
pub use live::{LiveLimits, LiveQuery, Windows};
pub use lookup::Lookup;
pub use params::Param;
pub use parquet_writer::ParquetWriter;
pub use progress::Progress;
pub use sql::{Encoder, Rows, SqlQuery};
