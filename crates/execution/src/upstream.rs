//! Corrections of defects in DataFusion that work on rows. The others are in `query::upstream`.

pub mod aggregate_shortcuts;
pub mod window_frames;
