//! Corrections of defects in DataFusion that work on rows. The others are in `query::upstream`.

pub(crate) mod unions;
pub mod window_frames;
