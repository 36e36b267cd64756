//! The columns that hold credentials.
//!
//! The names are those of Django, Rails with Devise, Laravel, Auth.js and Supabase, and of their usual
//! extensions. They are compared in lower case and without separators, so `sessionToken` is `session_token`.

/// The ends of names whose values are credentials, also as numbers.
const CODES: [&str; 12] = [
    "password",
    "passwd",
    "pwd",
    "passphrase",
    "passcode",
    "otp",
    "otpcode",
    "authcode",
    "authorizationcode",
    "verificationcode",
    "recoverycodes",
    "backupcodes",
];

/// The same for names whose numbers are measures, such as `cost_per_token`.
const TEXTS: [&str; 21] = [
    "token",
    "secret",
    "secrets",
    "passwords",
    "cookie",
    "cookies",
    "credential",
    "credentials",
    "jwt",
    "apikey",
    "accesskey",
    "secretkey",
    "privatekey",
    "sessionkey",
    "tokenkey",
    "hmackey",
    "signingkey",
    "encryptionkey",
    "sessiondata",
    "codeverifier",
    "codechallenge",
];

/// Words that may follow such an end, as in `password_digest` and `email_change_token_new`.
const QUALIFIERS: [&str; 16] = [
    "hash",
    "hashed",
    "digest",
    "checksum",
    "salt",
    "iv",
    "encrypted",
    "ciphertext",
    "plain",
    "plaintext",
    "value",
    "confirmation",
    "new",
    "old",
    "current",
    "previous",
];
const QUALIFIERS_MAX: usize = 3;

/// Tables whose credentials have ordinary names. The empty name is the table's key.
const OF_TABLES: [(&[&str], &[&str]); 9] = [
    (
        &["session", "sessions"],
        &["", "id", "sid", "sessionid", "payload", "data", "sess"],
    ),
    (&["djangosession"], &[""]),
    (&["authtokentoken"], &["", "key"]),
    (&["otptotptotpdevice", "accountemailconfirmation"], &["key"]),
    (&["oauth2providergrant"], &["code"]),
    (&["users"], &["tokens"]),
    (&["account", "accounts"], &["sessionstate"]),
    (&["refreshtokens"], &["parent"]),
    (&["instances"], &["rawbaseconfig"]),
];

/// The form of a value, as far as it decides whether that is a credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// A boolean, null or an empty text, which is never one.
    Flag,
    /// A number.
    Number,
    /// A UUID. Under an ordinary name it is an id.
    Uuid,
    /// Any other text, a list or an object.
    Other,
}

impl Shape {
    /// The shape of the value with which this JSON begins.
    pub(super) fn of(json: &[u8]) -> Self {
        let is_uuid = |text: &[u8]| {
            let mut parts = text.split(|byte| *byte == b'-');
            parts.clone().map(<[u8]>::len).eq([8, 4, 4, 4, 12])
                && parts.all(|part| part.iter().all(u8::is_ascii_hexdigit))
        };
        match json {
            [] | [b't' | b'f' | b'n', ..] | [b'"', b'"', ..] => Self::Flag,
            [b'-' | b'0'..=b'9', ..] => Self::Number,
            [b'"', rest @ ..] if rest.get(36) == Some(&b'"') && is_uuid(&rest[..36]) => Self::Uuid,
            _ => Self::Other,
        }
    }
}

/// The values that are credentials under a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Secrecy {
    None,
    Others,
    Texts,
    All,
}

impl Secrecy {
    /// `table` is empty for the members of a JSON value.
    pub(super) fn of(table: &str, name: &str) -> Self {
        let whole = squashed(name);
        let mut end = whole.trim_end_matches(|last: char| last.is_ascii_digit());
        for _ in 0..=QUALIFIERS_MAX {
            if CODES.iter().any(|word| end.ends_with(word)) {
                return Self::All;
            } else if end == "authorization" || TEXTS.iter().any(|word| end.ends_with(word)) {
                return Self::Texts;
            }
            match QUALIFIERS.iter().find_map(|word| end.strip_suffix(word)) {
                Some(shorter) => end = shorter,
                None => break,
            }
        }
        let table = squashed(table);
        let has = |(tables, names): &(&[&str], &[&str])| {
            tables.contains(&&*table) && names.contains(&&*whole)
        };
        if OF_TABLES.iter().any(has) {
            Self::Others
        } else {
            Self::None
        }
    }

    pub(super) fn hides(self, shape: Shape) -> bool {
        match shape {
            Shape::Flag => false,
            Shape::Number => self == Self::All,
            Shape::Uuid => matches!(self, Self::All | Self::Texts),
            Shape::Other => self != Self::None,
        }
    }
}

/// Whether a column's values of this shape are hidden. `kept` has the `keep_columns` of the tenant's policy.
#[must_use]
pub fn is_hidden(table: &str, column: &str, shape: Shape, kept: &[String]) -> bool {
    Secrecy::of(table, column).hides(shape) && !is_kept(table, column, kept)
}

pub(super) fn is_kept(table: &str, column: &str, kept: &[String]) -> bool {
    kept.iter().any(|name| {
        let own = name.strip_prefix(table).and_then(|it| it.strip_prefix('.'));
        name == column || own == Some(column)
    })
}

fn squashed(name: &str) -> String {
    watershed_work::spend(name.len());
    let plain = name.chars().filter(char::is_ascii_alphanumeric);
    plain.map(|one| one.to_ascii_lowercase()).collect()
}
