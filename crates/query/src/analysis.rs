//! The parts from which a report builds a plan over `events`, and the way in which that plan is run.
//!
//! A client's text becomes a literal or, for conditions, an expression, never a part of SQL.
#![expect(
    clippy::missing_errors_doc,
    reason = "all fail with a `QueryError` that names the field of the request"
)]

pub mod field;
pub mod filter;
pub(crate) mod json_paths;
pub mod range;
pub mod run;
pub mod source;
pub mod timelines;

pub use crate::computed::Needs;
pub use crate::computed::row::{is_identity_call, is_product_event};
pub use crate::computed::visits;
pub use crate::functions::arena::Texts;
pub use crate::functions::calendar::{ByTime, Calendar, Grain};
pub use crate::functions::percentile::{Percentile, percentile};
pub use crate::functions::value_counts::{BUCKET_VALUES_MAX, ValueCount, ValueCounts};
pub use crate::functions::window_funnel::attempt::{
    Mode, Moment, Rules, STEPS_MAX, Search, Window,
};
pub use crate::functions::{CohortRule, EXACT_SUM, TIME_BUCKET};
pub use crate::packs::{Key, Who};
pub use crate::runtime::Attempts;
pub use crate::timelines::{Entry, Timeline};
pub use watershed_pgtypes::zone::Zone;

/// Longest path of a field, bytes.
const FIELD_BYTES_MAX: usize = 1_024;
/// Longest condition, bytes.
const FILTER_BYTES_MAX: usize = 16 << 10;
/// Most conditions of one list.
const FILTERS_MAX: usize = 32;
