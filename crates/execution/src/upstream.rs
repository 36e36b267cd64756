//! Corrections of defects in DataFusion that work on rows. The others are in `query::upstream`.

pub mod aggregate_shortcuts;
pub(crate) mod percentile_groups;
pub(crate) mod scalar_shortcuts;
pub mod window_frames;
