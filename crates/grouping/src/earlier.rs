//! The fingerprints of earlier releases, which stored statuses, links and rules have.

use crate::Rules;
use crate::fingerprint::{by_rules, chosen_fingerprint, is_checked};
use crate::frames::{
    hash, is_in_browser, is_located, is_minified, of_each_owner, write_frame, write_minified,
};
use crate::message;
use crate::stack::{Stack, is_exception, is_status, short_type};
use crate::template::write_masked;

/// The last release with each set of rules, the newest first.
pub const EARLIER_RELEASES: [&str; 3] = ["0.1.4", "0.1.3", "0.1.2"];

fn number(text: &str) -> Option<u64> {
    let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    let is_fingerprint = text.len() == 16 && text.bytes().all(is_digit);
    is_fingerprint.then(|| u64::from_str_radix(text, 16).ok())?
}

/// The words of a text that have the form of a fingerprint.
pub fn fingerprints_in(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|one: char| !one.is_ascii_alphanumeric());
    words.filter(|word| number(word).is_some())
}

/// Whether a text has the form of a fingerprint from before 0.1.4, which no event has now. One in a
/// million of them is taken for a later one.
#[must_use]
pub fn is_earlier(text: &str) -> bool {
    number(text).is_some_and(|value| !is_checked(value))
}

/// Whether a fingerprint can be one of this release.
#[must_use]
pub fn may_be_of(release: &str, fingerprint: &str) -> bool {
    is_earlier(fingerprint) != (release == EARLIER_RELEASES[0])
}

/// The fingerprint of an exception in one of the [`EARLIER_RELEASES`]. `sent` is the sender's.
#[must_use]
pub fn earlier_fingerprint(
    release: &str,
    [kind, message, stack]: [&str; 3],
    sent: &str,
) -> Option<String> {
    if release == EARLIER_RELEASES[0] {
        let (own, _) = by_rules(Rules::Of014, kind, message, stack)?;
        return Some(chosen_fingerprint(own, sent));
    } else if !is_exception(kind, message, stack) {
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
            let is_script = is_minified || is_in_browser(first);
            message::write(message, is_script, Rules::Of014, &mut key);
        }
    } else {
        for frame in stack.own().take(count) {
            write_frame(frame, true, &mut key);
        }
        if !stack.own().next().is_some_and(is_located) {
            key.push('\n');
            write_masked(message, Rules::Of014, &mut key);
        }
    }
    Some(format!("{:016x}", hash(&key)))
}
