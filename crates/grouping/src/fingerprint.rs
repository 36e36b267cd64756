//! The identity of an exception across releases, hosts and the events that report it.

use std::collections::{BTreeSet, HashSet};

use serde_json::Value;

use crate::frames::{
    file, hash, is_located, is_minified, of_each_owner, write_frame, write_minified,
};
use crate::raised::{Change, Language, Raised};
use crate::stack::{Frame, is_exception, sentry};
use crate::template::write_masked;
use crate::{Rules, chain, engines, installed, message};

/// The attribute with which a sender chooses the group.
pub const FINGERPRINT_ATTRIBUTE: &str = "error.fingerprint";
/// The type under which a captured message is grouped.
pub const MESSAGE_TYPE: &str = "message";
/// The frames of one publisher that count, from the raising end.
const FRAMES_MAX: usize = 6;
/// The last bits of a fingerprint follow from the others and from [`CHECKED_SINCE`].
const CHECK_BITS: u32 = 20;
const CHECKED_SINCE: &str = "0.1.4";

/// Returns 16 hexadecimal digits, or `None` if the fields describe no exception. An absent field is empty.
#[must_use]
pub fn fingerprint(kind: &str, message: &str, stack: &str) -> Option<String> {
    by_rules(Rules::Current, kind, message, stack).map(|(name, _)| name)
}

/// Whether an exception has the fingerprint that release 0.1.4 gave it only in another browser.
#[must_use]
pub fn has_joined(kind: &str, message: &str, stack: &str) -> bool {
    by_rules(Rules::Current, kind, message, stack)
        .is_some_and(|(_, change)| change == Change::Joined)
}

pub(crate) fn by_rules(
    rules: Rules,
    kind: &str,
    message: &str,
    stack: &str,
) -> Option<(String, Change)> {
    if !is_exception(kind, message, stack) {
        return None;
    }
    let stack = sentry::in_own_format(stack);
    let all = chain::read(rules, kind, message, &stack);
    // SDKs list causes and the members of a group in different orders, and libraries add wrappers.
    let mut keys = BTreeSet::from_iter(all.iter().filter_map(|one| key(one, rules)));
    if keys.is_empty() {
        let mut key = format!("{}\n", all[0].kind);
        write_masked(message, rules, &mut key);
        keys.insert(key);
    }
    let change = all.iter().map(|one| one.change).max()?;
    Some((named(&Vec::from_iter(keys).join("\n\n")), change))
}

/// The group that a sender has chosen with a text, or with a list of texts in JSON. Each variable,
/// such as `{{ default }}`, means `own`: as a constant it would join unrelated errors.
#[must_use]
pub fn chosen_fingerprint(own: String, sent: &str) -> String {
    let list = sent
        .starts_with('[')
        .then(|| serde_json::from_str::<Vec<Value>>(sent).ok());
    let text = |part: Value| match part {
        Value::Null => String::new(),
        Value::String(text) => text,
        other => other.to_string(),
    };
    let all = list.flatten().unwrap_or_else(|| vec![sent.into()]);
    let parts = Vec::from_iter(all.into_iter().map(text).filter(|part| !part.is_empty()));
    let is_variable =
        |part: &&String| part.starts_with("{{") && part.find("}}") == Some(part.len() - 2);
    let texts = Vec::from_iter(
        parts
            .iter()
            .filter(|part| !is_variable(part))
            .map(String::as_str),
    );
    if texts.is_empty() {
        return own;
    }
    let has_own = parts.iter().any(|part| part.contains("{{"));
    named(&format!(
        "{}\0{}",
        if has_own { &own } else { "" },
        texts.join("\0")
    ))
}

pub(crate) fn is_checked(value: u64) -> bool {
    value == checked(value >> CHECK_BITS)
}

fn named(key: &str) -> String {
    let hash = hash(key);
    format!("{:016x}", checked((hash ^ (hash << 32)) >> CHECK_BITS))
}

fn checked(start: u64) -> u64 {
    start << CHECK_BITS | hash(&format!("{start} {CHECKED_SINCE}")) >> (64 - CHECK_BITS)
}

/// `None` without a frame of the application.
fn key(raised: &Raised<'_>, rules: Rules) -> Option<String> {
    let Raised {
        stack,
        language,
        kind,
        message,
        ..
    } = raised;
    let (first, mut key) = (stack.own().next()?, (*kind).to_owned());
    if *language == Language::Script && is_minified(stack) {
        write_minified(first, &mut key);
        key.push('\n');
        message::write(message, true, rules, &mut key);
        return Some(key);
    }
    // The depth of a recursion does not count.
    let mut seen = HashSet::new();
    let frames = stack
        .own()
        .filter(|frame| seen.insert((&frame.function, frame.path, frame.code, frame.number)));
    let frames = of_each_owner(frames, FRAMES_MAX);
    for frame in &frames {
        write_frame(frame, !stack.has_optional_paths, &mut key);
        key.push_str(frame.number);
    }
    key.push('\n');
    // The message tells apart the failures of one function, unless its code does.
    let is_whole = |frame: &&Frame<'_>| !frame.code.is_empty() && !frame.code.ends_with('(');
    let is_of_engine = matches!(*kind, "TypeError" | "ReferenceError") && first.is_script;
    match language {
        _ if matches!(*kind, MESSAGE_TYPE | "NullPointerException") => {
            write_masked(message, rules, &mut key);
        }
        // The package may be a library, which raises many errors in one place.
        _ if raised.is_installed => message::write_subject(message, rules, &mut key),
        Language::Python if frames.iter().all(is_whole) => {}
        _ if is_of_engine && !first.code.is_empty() && !first.code.contains("throw") => {}
        _ if is_of_engine && message::quotes_code(message)
            || *language == Language::Go
            || !is_located(first)
            || first.is_ambiguous =>
        {
            message::write(message, first.is_script, rules, &mut key);
        }
        _ => message::write_subject(message, rules, &mut key),
    }
    Some(key)
}

/// The innermost frame of the application, or else of a library, as in `charge (payments.py)`.
#[must_use]
pub fn culprit(stack: &str) -> Option<String> {
    let stack = sentry::in_own_format(stack);
    let mut all = chain::split(&stack);
    installed::adopt(&mut all);
    all.iter_mut().for_each(engines::remove_frames);
    let is_raiser = |one: &&Raised<'_>| !one.is_group() && one.stack.own().next().is_some();
    let frame = all
        .iter()
        .find(is_raiser)
        .unwrap_or(&all[0])
        .stack
        .culprit(&stack)?;
    Some(
        match (frame.function.trim_start_matches('.'), file(frame.path)) {
            ("", file) => file,
            (function, file) if file.is_empty() => function.to_owned(),
            (function, file) => format!("{function} ({file})"),
        },
    )
}
