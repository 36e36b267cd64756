//! Groups exceptions by their stack traces, and log messages by their templates.
//!
//! **Invariant:** every result depends only on the arguments. Fingerprints name stored statuses, so
//! new rules need a new `RULES`, and the present ones in `earlier.rs`. [`earlier_fingerprint`] shares
//! the readers of single exceptions with them, and its values never change.

mod chain;
mod earlier;
mod failures;
mod fingerprint;
mod frames;
mod json_line;
mod message;
mod patterns;
mod stack;
mod template;

pub use earlier::{EARLIER_RELEASES, earlier_fingerprint};
pub use failures::{Failures, REPORT_GAP_US, Report};
pub use fingerprint::{
    FINGERPRINT_ATTRIBUTE, MESSAGE_TYPE, chosen_fingerprint, culprit, fingerprint, is_earlier,
};
pub use patterns::{Pattern, patterns};
pub use stack::{CODE_PREFIX, frame_mark, is_library_path, short_type, without_mark};
pub use template::write_template;
