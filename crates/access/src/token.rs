//! The text of a key: `ws_` or `wsp_`, a 12-character id, `_`, 43 random characters (256 bits) and
//! a 6-character CRC-32 of all that, in base62.
//!
//! The prefix and the checksum let secret scanners recognise a key, and let a node refuse a
//! mistyped one without consulting the cluster. The secret is random, so SHA-256 is enough: a slow
//! hash would cost CPU on every request and protect nothing.

use std::borrow::Cow;
use std::io::{self, Write};

use aws_lc_rs::{constant_time, digest, rand};
use parking_lot::RwLock;

const ALPHABET: &[u8; 62] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
pub(crate) const ID_CHARS: usize = 12;
const SECRET_CHARS: usize = 43;
const CHECKSUM_CHARS: usize = 6;

/// Admin keys, which have no recognisable form. The log belongs to the process, so this does too.
static ADMIN_KEYS: RwLock<Vec<String>> = RwLock::new(Vec::new());

pub(crate) type Hash = digest::Digest;

pub(crate) struct NewKey {
    pub(crate) id: String,
    pub(crate) text: String,
}

pub(crate) fn generate(is_public: bool) -> NewKey {
    let prefix = if is_public { "wsp" } else { "ws" };
    let id = random(ID_CHARS);
    let mut text = format!("{prefix}_{id}_{}", random(SECRET_CHARS));
    text.extend(checksum(text.as_bytes()).map(char::from));
    NewKey { id, text }
}

/// Discards the values 62 and 63, so that all characters are equally likely.
fn random(chars: usize) -> String {
    let block = || {
        let mut bytes = [0_u8; 64];
        rand::fill(&mut bytes).expect("invariant: the system has a random source");
        bytes
    };
    std::iter::repeat_with(block)
        .flatten()
        .filter_map(|byte| ALPHABET.get(usize::from(byte % 64)))
        .map(|byte| char::from(*byte))
        .take(chars)
        .collect()
}

fn checksum(text: &[u8]) -> [u8; CHECKSUM_CHARS] {
    let mut rest = crc32fast::hash(text) as usize;
    let mut digits = [0; CHECKSUM_CHARS];
    for digit in digits.iter_mut().rev() {
        *digit = ALPHABET[rest % ALPHABET.len()];
        rest /= ALPHABET.len();
    }
    digits
}

/// Splits text that starts like a key into the id and everything after its underscore.
fn split(text: &str) -> Option<(&str, &str)> {
    let rest = text
        .strip_prefix("ws_")
        .or_else(|| text.strip_prefix("wsp_"))?;
    let (id, rest) = rest.split_at_checked(ID_CHARS)?;
    let is_id = id.bytes().all(|byte| byte.is_ascii_alphanumeric());
    is_id.then_some((id, rest.strip_prefix('_')?))
}

/// Returns the id of a well-formed key.
pub(crate) fn id_of(text: &str) -> Option<&str> {
    let (id, rest) = split(text)?;
    let (checked, sum) = text.as_bytes().split_last_chunk()?;
    (rest.len() == SECRET_CHARS + CHECKSUM_CHARS && checksum(checked) == *sum).then_some(id)
}

pub(crate) fn hash(text: &str) -> Hash {
    digest::digest(&digest::SHA256, text.as_bytes())
}

/// Compares in constant time.
pub(crate) fn matches(hash: &Hash, stored: &[u8]) -> bool {
    constant_time::verify_slices_are_equal(hash.as_ref(), stored).is_ok()
}

/// Makes [`redact`] hide an admin key, also in lower case, as SQL writes names, and inside nested
/// quoted strings.
pub(crate) fn hide(admin_key: &str) {
    const NESTING_MAX: usize = 4;
    let escape = |text: &String| Some(text.replace('\\', r"\\").replace('"', r#"\""#));
    let mut hidden = ADMIN_KEYS.write();
    for key in [admin_key.to_owned(), admin_key.to_ascii_lowercase()] {
        hidden.extend(std::iter::successors(Some(key), escape).take(NESTING_MAX));
    }
    // The longest first: a shorter form may be part of it.
    hidden.sort_by(|a, b| (b.len(), b).cmp(&(a.len(), a)));
    hidden.dedup();
}

/// Hides the admin key and the secret part of every stored key in a text.
#[must_use]
pub fn redact(text: &str) -> Cow<'_, str> {
    let mut text = redact_stored(text);
    // Only whole keys: hiding a prefix would confirm a guess character by character.
    for key in ADMIN_KEYS.read().iter() {
        if text.contains(key) {
            text = Cow::Owned(text.replace(key, "***"));
        }
    }
    text
}

/// Also finds a truncated or mistyped key.
fn redact_stored(text: &str) -> Cow<'_, str> {
    const HIDDEN_CHARS_MIN: usize = 16;
    let (mut redacted, mut copied) = (String::new(), 0);
    for (at, _) in text.match_indices("ws") {
        let Some((_, rest)) = split(&text[at..]) else {
            continue;
        };
        let chars = rest.bytes().take_while(u8::is_ascii_alphanumeric).count();
        let start = text.len() - rest.len();
        if chars >= HIDDEN_CHARS_MIN {
            redacted.push_str(&text[copied..start]);
            redacted.push_str("***");
            copied = start + chars;
        }
    }
    match copied {
        0 => Cow::Borrowed(text),
        _ => Cow::Owned(redacted + &text[copied..]),
    }
}

/// A log writer that hides keys. Each write must be a whole line.
pub struct Redacting<W>(pub W);

impl<W: Write> Write for Redacting<W> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.0
            .write_all(redact(&String::from_utf8_lossy(line)).as_bytes())?;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksum_is_crc32_in_base62() {
        // The standard check value 0xCBF43926.
        assert_eq!(&checksum(b"123456789"), b"3jZRME");
    }

    #[test]
    fn any_typo_or_truncation_is_detected() {
        for is_public in [false, true] {
            let NewKey { id, text } = generate(is_public);
            assert_eq!(id_of(&text), Some(id.as_str()));
            for at in 0..text.len() {
                let mut typo = text.clone();
                typo.replace_range(at..=at, if &text[at..=at] == "x" { "y" } else { "x" });
                assert_eq!((id_of(&typo), id_of(&text[..at])), (None, None));
            }
        }
    }

    #[test]
    fn secret_is_redacted_in_any_surroundings() {
        let mut random = fastrand::Rng::with_seed(1);
        let key = generate(false).text;
        let pieces = [
            "ws",
            "ws_",
            "wsp_",
            "_",
            "é",
            " ",
            "0123456789ab",
            &key,
            &key[..40],
        ];
        for _ in 0..5_000 {
            let text: String = (0..random.usize(..8))
                .map(|_| pieces[random.usize(..pieces.len())])
                .collect();
            assert!(!redact(&text).contains(&key[16..32]), "{text}");
            assert_eq!(id_of(&text).is_some(), text == key);
        }
        assert_eq!(
            redact(&format!("a {key}.")),
            format!("a {}***.", &key[..16])
        );
    }
}
