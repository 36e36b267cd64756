//! The work of a query on rows: scans of both tiers, functions, operators, and their limits.
//!
//! Only `watershed-query` uses this crate. It plans statements from these parts, and exports the types
//! that others need. Each module uses only those that are listed after it:
//!
//! * readers without a plan: `metrics`, `history`, `timelines`
//! * operators: `states`, `spill`, `optimizer`, `scan`
//! * changes to DataFusion: `codec`, `persons`, `packs`, `limits`, `upstream` (its defects),
//!   `messages`, `functions`
//! * shared by all: `runtime`, `plans`, `encode`, `error`, `optimization`, `progress`, `hot`,
//!   `series_cache`, `frame`
#![expect(
    clippy::missing_errors_doc,
    reason = "these parts of a query fail with the errors that `watershed-query` describes"
)]

pub mod codec;
pub mod encode;
pub mod error;
pub mod frame;
pub mod functions;
pub mod history;
pub mod hot;
pub mod limits;
pub mod messages;
pub mod metrics;
pub mod optimization;
pub mod optimizer;
pub mod packs;
pub mod persons;
pub mod plans;
pub mod progress;
pub mod runtime;
pub mod scan;
pub mod series_cache;
pub mod spill;
pub mod states;
pub mod timelines;
pub mod upstream;

use error::{QueryError, SearchIncomplete};
use frame::Frame;
use hot::{HotHead, HotPage, HotRange, HotRequest, HotTier, HotTierError};
use optimization::Optimization;
use progress::Progress;
