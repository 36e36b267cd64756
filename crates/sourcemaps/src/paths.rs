//! The paths and URLs of scripts.

use std::borrow::Cow;

/// Without the escapes of a URL.
#[must_use]
pub fn decoded(path: &str) -> Cow<'_, str> {
    percent_encoding::percent_decode_str(path).decode_utf8_lossy()
}

/// Without the query and the fragment.
#[must_use]
pub fn without_query(url: &str) -> &str {
    url.split(['?', '#']).next().unwrap_or(url)
}

/// The decoded name of a file, and then those of its folders.
pub(crate) fn parts(path: &str) -> impl Iterator<Item = Cow<'_, str>> {
    path.rsplit(['/', '\\']).map(decoded)
}

pub(crate) fn name(path: &str) -> Cow<'_, str> {
    parts(path).next().unwrap_or_default()
}

/// Whether the name of a file has a hash of its content, as bundlers write them.
pub(crate) fn has_hash(name: &str) -> bool {
    // A capital at the start of a name is no evidence.
    let is_hash = |text: &str, skipped: usize| {
        let digits = text.bytes().filter(u8::is_ascii_digit).count();
        let is_hex = text.bytes().all(|byte| byte.is_ascii_hexdigit());
        match text.len() {
            5..8 => is_hex && digits > 0,
            8 => is_hex || digits > 0 || text.chars().skip(skipped).any(char::is_uppercase),
            9.. => is_hex || digits > 2 || text.starts_with(char::is_numeric),
            _ => false,
        }
    };
    name.split('.').any(|part| {
        // A hash can contain these separators too.
        let mut starts = part.rmatch_indices(['-', '_']).take(8);
        is_hash(part, 1) || starts.any(|(at, _)| is_hash(&part[at + 1..], 0))
    })
}
