//! The templates of labels and annotations: Go's language with the functions of Prometheus.
//!
//! Values are only inserted. The text of a label is never read as a template.

mod functions;
mod parse;
mod render;
mod tree;
mod value;

pub use render::Environment;
pub(crate) use render::{Failure, Renderer};
pub(crate) use tree::Template;
