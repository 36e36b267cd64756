//! Groups exceptions by their stack traces, and log messages by their templates.
//!
//! **Invariant:** every result depends only on the arguments. Fingerprints name stored statuses, so
//! a change to them reopens resolved errors. [`former_fingerprint`] shares code with them, and its
//! values never change.

mod fingerprint;
mod json_line;
mod message;
mod patterns;
mod stack;
mod template;

pub use fingerprint::{culprit, fingerprint, former_fingerprint, short_type};
pub use patterns::{Pattern, patterns};
pub use stack::{CODE_PREFIX, frame_mark, is_library_path, without_mark};
pub use template::write_template;
