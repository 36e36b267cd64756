//! Splits texts into words and hashes them. Stored indexes depend on every detail of both.
//!
//! A row is indexed with the words of each text that a condition can derive from it: the text
//! itself, its lower case, the strings of a JSON document, and the text that lists show.

use std::borrow::Cow;

use watershed_schema::{Column, prefix_of_id};

use crate::shown::{self, unescaped};

const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;
/// The bit in which ASCII letters of different case differ, in each byte.
const CASE_BITS: u64 = 0x2020_2020_2020_2020;

/// Whether a character is part of a word.
#[must_use]
pub fn is_in_word(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

/// The text after a terminal's colour code such as `[1;31m`, given the text after the escape character.
#[must_use]
pub fn after_colour_code(text: &str) -> Option<&str> {
    let parameters = text.strip_prefix('[')?;
    let rest = parameters.trim_start_matches(|one: char| one.is_ascii_digit() || one == ';');
    rest.strip_prefix(['m', 'M'])
}

/// Hashes the first `length` bytes, ignoring the case of ASCII letters.
#[inline]
pub(super) fn hash(mut bytes: &[u8], mut length: usize) -> u64 {
    let mut hash = (length as u64).wrapping_mul(MULTIPLIER);
    while length > 8 {
        hash = mix(hash ^ (load(bytes) | CASE_BITS));
        (bytes, length) = (&bytes[8..], length - 8);
    }
    let kept = u64::MAX.unbounded_shr(64 - 8 * u32::try_from(length).unwrap_or(8));
    mix(mix(hash ^ (load(bytes) & kept | CASE_BITS)))
}

/// The first eight bytes, padded with zeros.
#[inline]
pub(super) fn load(bytes: &[u8]) -> u64 {
    match bytes.first_chunk() {
        Some(eight) => u64::from_le_bytes(*eight),
        None => (bytes.iter().rev()).fold(0, |all, byte| all << 8 | u64::from(*byte)),
    }
}

#[inline]
#[expect(clippy::cast_possible_truncation, reason = "both halves are used")]
fn mix(value: u64) -> u64 {
    let product = u128::from(value) * u128::from(MULTIPLIER);
    product as u64 ^ (product >> 64) as u64
}

/// The one word of an id. The generated ids of a request share it.
pub(super) fn of_id(id: &str) -> u64 {
    let word = prefix_of_id(id).unwrap_or(id);
    hash(word.as_bytes(), word.len())
}

/// The two words of a whole value. With one, a lookup of hundreds of values would meet false
/// matches in every segment.
pub(super) fn of_key(value: &str) -> [u64; 2] {
    let whole = hash(value.as_bytes(), value.len());
    [mix(whole), mix(whole.rotate_left(29))]
}

/// Reports the hash of each word that a row with this text is indexed with. It may repeat some, and
/// leave out those that `last` has too.
pub(super) fn of_row(text: &str, last: &str, found: &mut impl FnMut(u64)) {
    with_colour_codes(text, last, found);
    if text.trim_ascii_start().starts_with(['{', '[']) && text.contains('\\') {
        with_colour_codes(&unescaped(text), "", found);
    }
}

/// Reports the words that a value has only as lists show it.
pub(super) fn as_shown(column: Column, text: &str, found: &mut impl FnMut(u64)) {
    match column {
        Column::HttpPath => {
            if let Cow::Owned(path) = shown::path(text) {
                with_colour_codes(&path, "", found);
            }
        }
        // Without a colour code or wrapped JSON, `of_row` has them all.
        Column::LogMessage
            if text.contains('\x1b')
                || text.contains('\\')
                    && [r"\\", r"\u001", r"\u005"]
                        .iter()
                        .any(|it| text.contains(it)) =>
        {
            shown::each_of_line(text, |line| in_both_cases(line, "", found));
        }
        _ => {}
    }
}

/// The `m` at the end of a colour code would hide the word that follows it.
fn with_colour_codes(text: &str, last: &str, found: &mut impl FnMut(u64)) {
    in_both_cases(text, last, found);
    if !text.contains('\x1b') {
        return;
    }
    // The lower case of `Σ` depends on the characters before it.
    for text in [text, &text.to_lowercase()] {
        for rest in text.split('\x1b').skip(1).filter_map(after_colour_code) {
            in_both_cases(rest, "", found);
        }
    }
}

fn in_both_cases(text: &str, last: &str, found: &mut impl FnMut(u64)) {
    for part in changed(text.as_bytes(), last.as_bytes()) {
        ascii_runs(part, |rest, length| found(hash(rest, length)));
    }
    if text.is_ascii() {
        return;
    }
    other_words(text).for_each(|word| found(hash(word.as_bytes(), word.len())));
    // The lower case of `İ` and of the Kelvin sign has ASCII letters.
    let lower = text.to_lowercase();
    if !lower.eq_ignore_ascii_case(text) {
        ascii_runs(lower.as_bytes(), |rest, length| found(hash(rest, length)));
        other_words(&lower).for_each(|word| found(hash(word.as_bytes(), word.len())));
    }
    // For `ILIKE`, the long s is an `s`.
    if lower.contains('ſ') {
        let folded = lower.replace('ſ', "s");
        ascii_runs(folded.as_bytes(), |rest, length| found(hash(rest, length)));
    }
}

/// The parts of `text` with the ASCII runs that `last` may lack: from each run that differs to the
/// next comma. Consecutive documents mostly have the same keys, and many of the same values.
fn changed<'a>(mut text: &'a [u8], mut last: &[u8]) -> impl Iterator<Item = &'a [u8]> {
    std::iter::from_fn(move || {
        if text.is_empty() {
            return None;
        }
        let eights = text.as_chunks::<8>().0.iter().zip(last.as_chunks::<8>().0);
        let mut same = 8 * eights.take_while(|(a, b)| a == b).count();
        same += (text[same..].iter().zip(&last[same..]))
            .take_while(|(a, b)| a == b)
            .count();
        let comma = |of: &[u8]| memchr::memchr(b',', &of[same..]).map(|at| same + at + 1);
        let (end, last_end) = comma(text)
            .zip(comma(last))
            .unwrap_or((text.len(), last.len()));
        let before = text[..same].iter().rposition(|byte| !is_in_run(*byte));
        let part = &text[before.map_or(0, |at| at + 1)..end];
        (text, last) = (&text[end..], &last[last_end..]);
        Some(part)
    })
}

/// The words that are not all ASCII. They depend on the version of Unicode.
pub(super) fn other_words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character| !is_in_word(character))
        .filter(|word| !word.is_ascii())
}

/// Reports each maximal run of ASCII letters, digits and `_`: the text from its start on, and its
/// length.
#[inline]
pub(super) fn ascii_runs(bytes: &[u8], mut found: impl FnMut(&[u8], usize)) {
    let (whole, rest) = bytes.as_chunks::<64>();
    // Its padding ends the last run.
    let mut last = [0; 64];
    last[..rest.len()].copy_from_slice(rest);
    // `carry` is 1 if the run from `start` continues into the next chunk.
    let (mut start, mut carry) = (0, 0);
    for (number, chunk) in whole.iter().chain([&last]).enumerate() {
        let inside = word_bytes(chunk);
        let after_word = inside << 1 | carry;
        let (mut starts, mut ends) = (inside & !after_word, !inside & after_word);
        let take = |bits: &mut u64| {
            let at = number * 64 + bits.trailing_zeros() as usize;
            *bits &= *bits - 1;
            at
        };
        if carry == 1 && ends != 0 {
            found(&bytes[start..], take(&mut ends) - start);
        }
        while ends != 0 {
            start = take(&mut starts);
            found(&bytes[start..], take(&mut ends) - start);
        }
        if starts != 0 {
            start = take(&mut starts);
        }
        carry = inside >> 63;
    }
}

#[inline]
fn is_in_run(byte: u8) -> bool {
    ((byte | 0x20).wrapping_sub(b'a') < 26) | (byte.wrapping_sub(b'0') < 10) | (byte == b'_')
}

/// A bit for each byte that is in a run. The first loop becomes vector code.
#[inline]
fn word_bytes(chunk: &[u8; 64]) -> u64 {
    /// Moves the lowest bit of each byte into the highest byte.
    const GATHER: u64 = 0x0102_0408_1020_4080;
    let mut flags = [0; 64];
    for (flag, byte) in flags.iter_mut().zip(chunk) {
        *flag = is_in_run(*byte).into();
    }
    let eights = flags.as_chunks::<8>().0.iter().rev();
    eights.fold(0, |bits, eight| {
        bits << 8 | u64::from_le_bytes(*eight).wrapping_mul(GATHER) >> 56
    })
}

#[cfg(test)]
mod tests {
    use watershed_schema::Column;

    use super::*;

    /// A change here makes the indexes of stored files hide rows.
    #[test]
    fn word_hash_is_stable() {
        let of = |word: &str| hash(word.as_bytes(), word.len());
        assert_eq!(
            ["", "a", "Time_out", "0123456789abcdefX", "größe"].map(of),
            [
                0x5363_c206_06cb_d04d,
                0x270a_7111_db8d_8437,
                0x631d_d03d_4968_1507,
                0x1c46_3a85_99a1_2301,
                0xb3cf_39d0_92fc_d936
            ]
        );
        assert_eq!(hash(b"TIME_OUT and more", 8), of("time_out"));
        assert_eq!(of_key("a"), [0xac68_c499_8632_4f34, 0xaad1_45c0_a142_a040]);
    }

    #[test]
    fn row_has_the_words_of_every_derived_text() {
        const PARTS: &str = r#"a B 7 _ İ K Σ ς É 日 — . ' \n \" \\ \/ \u0041 \u03a3 \uD835\uDC9C u00e9 \u001b[1;31m"#;
        let parts = Vec::from_iter(PARTS.split(' '));
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..3_000 {
            let raw: String = (0..5).map(|_| parts[random.usize(..parts.len())]).collect();
            let value: String = serde_json::from_str(&format!(r#""{raw}""#)).unwrap();
            let (document, mut row) = (format!(r#" ["\ud800\\","{raw}"]"#), Vec::new());
            of_row(&document, "", &mut |hash| row.push(hash));
            for text in [value.to_lowercase(), value, document.to_lowercase()] {
                let plain = text.replace("\x1b[1;31m", " ");
                for word in (text + " " + &plain).split(|one| !is_in_word(one)) {
                    let words = crate::WordCondition::has_words(Column::Attributes, word).words();
                    let is_found = words.iter().all(|word| row.contains(&word.hash));
                    assert!(is_found, "{word} in {document}");
                }
            }
        }
    }

    #[test]
    fn row_leaves_out_only_words_of_the_last() {
        let mut random = fastrand::Rng::with_seed(1);
        let words = |text: &str, last: &str| {
            let mut words = std::collections::BTreeSet::new();
            of_row(text, last, &mut |hash| words.extend([hash]));
            words
        };
        let mut last = String::new();
        for _ in 0..5_000 {
            let mut text = last.clone();
            for _ in 0..random.u8(1..4) {
                let from = random.usize(..=text.len());
                let to = text.len().min(from + random.usize(..=text.len() / 8));
                let new = ["", "a", "b", "cd", " ", ",", ",e,"][random.usize(..7)];
                text.replace_range(from..to, new);
            }
            let (all, before) = (words(&text, ""), words(&last, ""));
            assert_eq!(
                &words(&text, &last) | &before,
                &all | &before,
                "{last} {text}"
            );
            last = text;
        }
    }

    #[test]
    fn ascii_runs_agree_with_splitting() {
        let mut random = fastrand::Rng::with_seed(1);
        for round in 0..2_000 {
            let rarity = random.choice([2, 8, 100]).unwrap();
            let character = |_| match random.u8(..rarity) {
                0 => char::from(random.u8(..)),
                _ => random.alphanumeric(),
            };
            let text: String = (0..round % 200).map(character).collect();
            let mut runs = Vec::new();
            ascii_runs(text.as_bytes(), |rest, length| {
                runs.push(rest[..length].to_vec());
            });
            let parts = text.split(|one: char| !one.is_ascii() || !is_in_word(one));
            let parts = parts.filter(|part| !part.is_empty()).map(str::as_bytes);
            assert_eq!(runs, Vec::from_iter(parts), "{text:?}");
        }
    }
}
