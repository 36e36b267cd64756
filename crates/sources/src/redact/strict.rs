//! Further rules for sources whose senders rely on the server to remove secrets.
//!
//! The words are those of <https://docs.sentry.io/security-legal-pii/scrubbing/server-side-scrubbing/>.
//! Sentry also empties each text that has one of them. Here a text loses only the value that follows.

use regex::Regex;

use super::InvalidRules;
use super::rules::invalid;
use super::text::Replacement;

/// A member disappears if its name contains one of these.
pub(super) const WORDS: [&str; 12] = [
    "password",
    "secret",
    "passwd",
    "api_key",
    "apikey",
    "auth",
    "credentials",
    "mysql_pwd",
    "privatekey",
    "private_key",
    "token",
    "bearer",
];

pub(super) fn words() -> Result<Regex, InvalidRules> {
    let pattern = format!("(?i-u){}", WORDS.join("|"));
    Regex::new(&pattern).map_err(|error| invalid(&pattern, &error))
}

/// Names that have such a word but no secret: the files of source maps, and a language model's counts of tokens.
pub(super) fn is_exempt(name: &str) -> bool {
    let is_of_model = name.starts_with("gen_ai.") || name.starts_with("ai.");
    name.contains(['/', '\\']) || is_of_model && name.contains("token")
}

/// The end of a name in a text. Most words must end it, so that `author_id=5` and `TokenError: 'x'` stay.
fn name() -> String {
    let words = WORDS.join("|");
    format!(r"(?i-u:(?:passw(?:or)?d|secret)[\w-]{{0,40}}|{words})\]?")
}

/// For `password: 'a b'`, as languages print an object. The text may be cut off.
pub(super) fn quoted_values() -> Result<Replacement, InvalidRules> {
    let value = r#"'(?:[^'\\\n]|\\.)*'?|"(?:[^"\\\n]|\\.)*"?"#;
    let pattern = format!(r#"({}['"]? ?(?:=>|[:=]) ?)(?:{value})"#, name());
    Replacement::new(&pattern, r#"$1"""#)
}

/// For `new_password=a` and `password: a`. It follows the rules for URLs, and keeps what they left.
pub(super) fn bare_values() -> Result<Replacement, InvalidRules> {
    let value = r#"[^&;,"'\s=>:#)][^&;,"\s]*"#;
    let pattern = format!("({}=|(?i-u:passw(?:or)?d): ){value}", name());
    Replacement::new(&pattern, "$1")
}
