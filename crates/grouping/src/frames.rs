//! The text of frames in the key of a group.

use crate::message::MINIFIED_BYTES_MAX;
use crate::stack::{Frame, Stack, is_hex};

/// The publishers whose frames count, from the raising end.
const OWNERS_MAX: usize = 4;
/// A shorter name of a function never counts.
const NAME_BYTES_MIN: usize = 3;
/// People do not write lines of this length.
const MINIFIED_COLUMN_MIN: u32 = 500;

/// The first `count` frames of each owner, because any may be a library that is in no list.
pub(crate) fn of_each_owner<'f, 'a>(
    frames: impl Iterator<Item = &'f Frame<'a>>,
    count: usize,
) -> Vec<&'f Frame<'a>> {
    let (mut owners, mut chosen) = (Vec::<(&str, usize)>::new(), Vec::new());
    for frame in frames {
        let at = owners.iter().position(|(owner, _)| *owner == frame.owner);
        let at = at.unwrap_or(owners.len());
        if at == OWNERS_MAX {
            break;
        } else if at == owners.len() {
            owners.push((frame.owner, 0));
        }
        owners[at].1 += 1;
        chosen.extend((owners[at].1 <= count).then_some(frame));
    }
    chosen
}

/// Its callers do not count: they may be a framework's, and Safari omits those that end with the call.
pub(crate) fn write_minified(first: &Frame<'_>, key: &mut String) {
    let name = Some(&*first.function).filter(|name| name.len() > MINIFIED_BYTES_MAX);
    key.extend(["\n", name.unwrap_or(""), " ", &file(first.path)]);
}

pub(crate) fn write_frame(frame: &Frame<'_>, with_file: bool, key: &mut String) {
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
pub(crate) fn hash(key: &str) -> u64 {
    key.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

pub(crate) fn function<'f>(frame: &'f Frame<'_>) -> &'f str {
    if frame.function.len() < NAME_BYTES_MIN {
        ""
    } else {
        &frame.function
    }
}

pub(crate) fn is_located(frame: &Frame<'_>) -> bool {
    !function(frame).is_empty() || !frame.code.is_empty()
}

pub(crate) fn is_in_browser(frame: &Frame<'_>) -> bool {
    frame.is_script && frame.path.contains("://") && !frame.path.starts_with("file:")
}

/// Whether names say little about the code: lines are very long, or a browser's frames have the
/// names of a minifier or start in an inline handler such as `onClick`.
pub(crate) fn is_minified(stack: &Stack<'_>) -> bool {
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
pub(crate) fn file(path: &str) -> String {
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
