//! Removes credentials and the client's address. The runtime removes credentials from the items of
//! `tail()` by the same rules, but not from the events of `tailStream()`.

use crate::redact::card::is_checked;

/// The stored value of a header, as JSON.
pub(crate) const REMOVED: &str = "\"[removed]\"";

/// Parts of the names of headers with credentials.
const SECRET_PARTS: [&str; 7] = [
    "auth", "cookie", "jwt", "key", "password", "secret", "token",
];
const ADDRESS_HEADERS: [&str; 7] = [
    "cf-connecting-ip",
    "cf-connecting-ipv6",
    "cf-pseudo-ipv4",
    "forwarded",
    "true-client-ip",
    "x-forwarded-for",
    "x-real-ip",
];

pub(crate) fn is_secret_header(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    SECRET_PARTS.iter().any(|part| name.contains(part)) || ADDRESS_HEADERS.contains(&&*name)
}

/// A URL, or a part of one, with `REDACTED` for each word that looks like a key or a card number.
pub(crate) fn url(text: &str) -> String {
    let is_boundary =
        |character: char| !character.is_ascii_alphanumeric() && !"+-_".contains(character);
    let mut kept = String::with_capacity(text.len());
    for piece in text.split_inclusive(is_boundary) {
        let (word, boundary) = piece.split_at(piece.trim_end_matches(is_boundary).len());
        kept.push_str(if is_secret_word(word) {
            "REDACTED"
        } else {
            word
        });
        kept.push_str(boundary);
    }
    kept
}

fn is_secret_word(word: &str) -> bool {
    let count = |is_counted: fn(&u8) -> bool| word.bytes().filter(is_counted).count();
    let (all, digits) = (count(u8::is_ascii_alphanumeric), count(u8::is_ascii_digit));
    let is_hex = all >= 32 && count(u8::is_ascii_hexdigit) == all;
    let is_base64 = word.len() >= 21
        && digits
            .min(count(u8::is_ascii_uppercase))
            .min(count(u8::is_ascii_lowercase))
            >= 2;
    let values = || {
        Vec::from_iter(
            word.bytes()
                .filter(u8::is_ascii_digit)
                .map(|digit| digit - b'0'),
        )
    };
    is_hex || is_base64 || digits == all && (13..=19).contains(&digits) && is_checked(&values())
}
