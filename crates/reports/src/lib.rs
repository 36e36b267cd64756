//! The product's reports: services, errors, log patterns, outliers, analytics, people, web vitals and sizes.
//!
//! **Invariant:** a figure has one definition. What one event is, such as a request or an error, is a
//! computed column of the query engine. What is made of many events is here, and the console, MCP,
//! panels and rules all get it from here.
#![expect(
    clippy::missing_errors_doc,
    reason = "every report fails with the `QueryError` of its request or of a statement"
)]

mod analytics;
pub mod calls;
mod draw;
pub mod errors;
mod exact;
mod exceptions;
pub mod health;
pub mod histogram;
pub mod joins;
mod largest;
mod map;
pub mod measures;
pub mod names;
pub mod outliers;
pub mod patterns;
pub mod people;
mod population;
mod reader;
pub mod sample;
mod selection;
pub mod services;
pub mod summaries;
pub mod unmatched;
pub mod vitals;
pub mod whole;

pub use analytics::Analytics;
pub use analytics::facets::{FacetsRequest, FacetsResponse};
pub use analytics::visits::{VisitGroup, VisitsRequest, VisitsResponse};
pub use population::Population;
pub use reader::Reader;
pub use selection::{Selection, time};
