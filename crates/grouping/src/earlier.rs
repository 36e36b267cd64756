//! The fingerprints of earlier releases, which stored statuses, links and rules have.

use crate::frames::{
    hash, is_in_browser, is_located, is_minified, of_each_owner, write_frame, write_minified,
};
use crate::message;
use crate::stack::{Stack, is_exception, is_status, short_type};
use crate::template::write_masked;

/// The last release with each set of rules, the newest first.
pub const EARLIER_RELEASES: [&str; 2] = ["0.1.3", "0.1.2"];

/// The fingerprint of an exception in one of the [`EARLIER_RELEASES`].
#[must_use]
pub fn earlier_fingerprint(
    release: &str,
    kind: &str,
    message: &str,
    stack: &str,
) -> Option<String> {
    if !is_exception(kind, message, stack) {
        return None;
    }
    let is_oldest = release == "0.1.2";
    let stack = if is_oldest {
        Stack::former(stack)
    } else {
        Stack::of(stack)
    };
    let named = stack.kind.filter(|_| stack.is_cause || is_status(kind));
    let mut key = short_type(named.unwrap_or(kind)).unwrap_or("").to_owned();
    let count = if stack.ends_at_handler { 1 } else { 3 };
    if let Some(first) = stack.own().next().filter(|_| !is_oldest) {
        let is_minified = first.code.is_empty() && is_minified(&stack);
        if is_minified {
            write_minified(first, &mut key);
        } else {
            for frame in of_each_owner(stack.own(), count) {
                write_frame(frame, !stack.has_optional_paths, &mut key);
            }
        }
        if is_minified || !is_located(first) || first.is_ambiguous || stack.starts_at_handler {
            key.push('\n');
            message::write(message, is_minified || is_in_browser(first), &mut key);
        }
    } else {
        for frame in stack.own().take(count) {
            write_frame(frame, true, &mut key);
        }
        if !stack.own().next().is_some_and(is_located) {
            key.push('\n');
            write_masked(message, &mut key);
        }
    }
    Some(format!("{:016x}", hash(&key)))
}
