//! Groups exceptions by their stack traces, and log messages and statements by their templates.
//!
//! **Invariant:** every result depends only on the arguments. Fingerprints are a released interface: a
//! new rule applies only under a new variant of `Rules`, and leaves the keys of other errors as they
//! are. The values of [`earlier_fingerprint`] never change.

mod chain;
mod earlier;
mod engines;
mod failures;
mod fingerprint;
mod frames;
mod installed;
mod json_line;
mod message;
mod patterns;
mod raised;
mod stack;
mod statement;
mod template;
mod traceback;
mod unspaced;

pub use earlier::{EARLIER_RELEASES, earlier_fingerprint, fingerprints_in, is_earlier, may_be_of};
pub use failures::{Failures, REPORT_GAP_US, Report};
pub use fingerprint::{
    FINGERPRINT_ATTRIBUTE, MESSAGE_TYPE, chosen_fingerprint, culprit, fingerprint, has_joined,
};
pub use patterns::{Pattern, patterns};
pub use stack::{CODE_PREFIX, frame_mark, is_library_path, short_type, without_mark};
pub use statement::write_statement_template;
pub use template::{write_earlier_template, write_template};
pub use traceback::{Traceback, traceback};

/// The rules of a release since 0.1.4. Those before it are in `earlier.rs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rules {
    Of014,
    Current,
}
