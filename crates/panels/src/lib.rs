//! Panels and dashboards as documents (`docs/reference/dashboards.md`). The crate runs no query and does no I/O.

mod dashboard;
mod links;
mod measure;
mod panel;
mod ready_made;
#[cfg(test)]
mod tests;

pub use dashboard::{Dashboard, PANELS_MAX, SavedSearch, Variable, check_variable, panel_list};
pub use links::{encoded, page_link, term};
pub use measure::{Measure, Threshold};
pub use panel::{Display, Labels, Panel, Query, QueryKind};
pub use ready_made::{READY_MADE, ReadyMade};
