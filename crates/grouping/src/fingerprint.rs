//! The identity of an exception across releases, hosts and the events that report it.

use crate::message::{self, MINIFIED_BYTES_MAX};
use crate::stack::{Frame, Stack, is_hex};
use crate::template::write_template;

/// The frames of one publisher that count, from the raising end.
const FRAMES_MAX: usize = 3;
/// The publishers whose frames count, from the raising end.
const OWNERS_MAX: usize = 4;
/// A shorter name of a function never counts.
const NAME_BYTES_MIN: usize = 3;
/// People do not write lines of this length.
const MINIFIED_COLUMN_MIN: u32 = 500;

/// Returns 16 hexadecimal digits, or `None` if the fields describe no exception. An absent field is empty.
#[must_use]
pub fn fingerprint(kind: &str, message: &str, stack: &str) -> Option<String> {
    let (mut key, stack) = start(kind, message, stack, Stack::of)?;
    let Some(first) = stack.own().next() else {
        key.push('\n');
        write_template(message, &mut key);
        return Some(hash(&key));
    };
    let is_minified = first.code.is_empty() && is_minified(&stack);
    if is_minified {
        // The callers may be a framework's, and Safari omits those that end with the call.
        let name = Some(&*first.function).filter(|name| name.len() > MINIFIED_BYTES_MAX);
        key.extend(["\n", name.unwrap_or(""), " ", &file(first.path)]);
    } else {
        // Any owner may be a library that is in no list, so the frames of each count.
        let mut owners = Vec::<(&str, usize)>::new();
        for frame in stack.own() {
            let at = owners.iter().position(|(owner, _)| *owner == frame.owner);
            let at = at.unwrap_or(owners.len());
            if at == OWNERS_MAX {
                break;
            } else if at == owners.len() {
                owners.push((frame.owner, 0));
            }
            owners[at].1 += 1;
            if owners[at].1 <= frames_max(&stack) {
                write_frame(frame, !stack.has_optional_paths, &mut key);
            }
        }
    }
    if is_minified || !is_located(first) || first.is_ambiguous || stack.starts_at_handler {
        key.push('\n');
        message::write(message, is_minified || is_in_browser(first), &mut key);
    }
    Some(hash(&key))
}

/// The fingerprint of release 0.1.2, under which a status may be stored.
#[must_use]
pub fn former_fingerprint(kind: &str, message: &str, stack: &str) -> Option<String> {
    let (mut key, stack) = start(kind, message, stack, Stack::former)?;
    for frame in stack.own().take(frames_max(&stack)) {
        write_frame(frame, true, &mut key);
    }
    if !stack.own().next().is_some_and(is_located) {
        key.push('\n');
        write_template(message, &mut key);
    }
    Some(hash(&key))
}

/// The innermost frame of the application, or else of a library, as in `charge (payments.py)`.
#[must_use]
pub fn culprit(stack: &str) -> Option<String> {
    let read = Stack::of(stack);
    let frame = read.culprit(stack)?;
    Some(match (&*frame.function, file(frame.path)) {
        ("", file) => file,
        (function, file) if file.is_empty() => function.to_owned(),
        (function, file) => format!("{function} ({file})"),
    })
}

/// A type without its module or package. `None` for a status, such as `500`.
#[must_use]
pub fn short_type(kind: &str) -> Option<&str> {
    let name = kind.rsplit(['.', ':', '\\']).next();
    name.filter(|_| !is_status(kind))
}

fn is_status(kind: &str) -> bool {
    kind == "_OTHER" || kind.bytes().all(|byte| byte.is_ascii_digit())
}

/// The type, with which a key starts, and the stack trace.
fn start<'a>(
    kind: &str,
    message: &str,
    stack: &'a str,
    read: fn(&'a str) -> Stack<'a>,
) -> Option<(String, Stack<'a>)> {
    if stack.is_empty() && (is_status(kind) || message.is_empty()) {
        return None;
    }
    let stack = read(stack);
    let named = stack.kind.filter(|_| stack.is_cause || is_status(kind));
    let key = short_type(named.unwrap_or(kind)).unwrap_or("").to_owned();
    Some((key, stack))
}

fn frames_max(stack: &Stack<'_>) -> usize {
    if stack.ends_at_handler { 1 } else { FRAMES_MAX }
}

fn write_frame(frame: &Frame<'_>, with_file: bool, key: &mut String) {
    key.push('\n');
    // Compilers number names such as `lambda$pay$0` and `{closure#1}`.
    let is_generated = frame.function.contains(['$', '#']);
    // Rust puts the hash of a crate in brackets.
    let name = function(frame)
        .split(['[', ']'])
        .step_by(2)
        .flat_map(str::chars);
    key.extend(name.filter(|character| !character.is_ascii_digit() || !is_generated));
    key.push(' ');
    key.extend(with_file.then(|| file(frame.path)));
    key.push(' ');
    key.extend(frame.code.split_whitespace());
}

/// FNV-1a.
fn hash(key: &str) -> String {
    let hash = key.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    format!("{hash:016x}")
}

fn function<'f>(frame: &'f Frame<'_>) -> &'f str {
    if frame.function.len() < NAME_BYTES_MIN {
        ""
    } else {
        &frame.function
    }
}

fn is_located(frame: &Frame<'_>) -> bool {
    !function(frame).is_empty() || !frame.code.is_empty()
}

fn is_in_browser(frame: &Frame<'_>) -> bool {
    frame.is_script && frame.path.contains("://") && !frame.path.starts_with("file:")
}

/// Whether names say little about the code: lines are very long, or a browser's frames have the
/// names of a minifier or start in an inline handler such as `onClick`.
fn is_minified(stack: &Stack<'_>) -> bool {
    stack.own().enumerate().any(|(at, frame)| {
        let column = frame.position.split(':').nth(2).map(str::parse::<u32>);
        let has_such_name = match frame.function.as_bytes() {
            [] => false,
            [b'o', b'n', b'A'..=b'Z', ..] => at == 0,
            name @ [_, _, _] => !name.iter().all(u8::is_ascii_lowercase),
            name => name.len() < NAME_BYTES_MIN,
        };
        matches!(column, Some(Ok(MINIFIED_COLUMN_MIN..))) || (has_such_name && is_in_browser(frame))
    })
}

/// The base name without the hash of a bundle. Empty for the URL of a page, which varies for one script.
fn file(path: &str) -> String {
    let name = path.split(['?', '#']).next().unwrap_or(path);
    let name = name.rsplit(['/', '\\']).next().unwrap_or(name);
    let (stem, extension) = name.rsplit_once('.').unwrap_or((name, ""));
    if !["js", "mjs", "cjs"].contains(&extension) {
        let is_page = path.starts_with("http") && !["ts", "tsx", "jsx", "vue"].contains(&extension);
        return if is_page { "" } else { name }.to_owned();
    }
    // Rollup and esbuild append eight characters, which can include `-`.
    let stem = match stem.split_at_checked(stem.len().saturating_sub(9)) {
        Some((start, end))
            if !start.is_empty()
                && end.starts_with(['-', '.'])
                && end.contains(|c: char| c.is_ascii_uppercase() || c.is_ascii_digit()) =>
        {
            start
        }
        _ => stem,
    };
    let is_version = |part: &str| is_hex(part) && (part.len() >= 6 || part.parse::<u32>().is_ok());
    let parts = stem.split(['.', '-']).filter(|part| !is_version(part));
    format!("{}.{extension}", Vec::from_iter(parts).join("-"))
}
