//! A change in the form that both plugins and the snapshot are read into, and its line in a request.
//!
//! The line is a record of wal2json's format 2 with further members, which every release reads.

use std::borrow::Cow;
use std::io::Write as _;

use watershed_schema::payload::quote;

use crate::{Lsn, Settings};

/// The most that is left of a value that had to be cut.
const CUT_BYTES: usize = 1 << 20;
/// The space in a line for all but its values.
const SPARE_BYTES: usize = 512 << 10;

/// A message of a plugin.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Record<'a> {
    Begin(Begin),
    Commit,
    Change(Change<'a>),
    /// The schemas and names of some of the tables that one statement has emptied.
    Truncate(Vec<(Cow<'a, str>, Cow<'a, str>)>),
    /// From `pg_logical_emit_message`.
    Message {
        is_transactional: bool,
        prefix: Cow<'a, str>,
        content: Cow<'a, str>,
    },
    Other,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Begin {
    /// 0 for a snapshot.
    pub(crate) xid: u32,
    pub(crate) commit: Lsn,
    pub(crate) time_us: i64,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Change<'a> {
    /// `I`, `U`, `D`, `T`, or `R` for an existing row.
    pub(crate) action: char,
    pub(crate) schema: Cow<'a, str>,
    pub(crate) table: Cow<'a, str>,
    /// A large value that has not changed is absent.
    pub(crate) new: Vec<Field<'a>>,
    pub(crate) old: Vec<Field<'a>>,
    /// The JSON of the names of its key's columns, if the plugin has them.
    pub(crate) key: Vec<&'a str>,
}

/// A column and its value. All parts are JSON.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Field<'a> {
    pub(crate) name: &'a str,
    pub(crate) kind: &'a str,
    pub(crate) value: Cow<'a, str>,
}

/// A column whose values arrive as text.
#[derive(Clone, Debug)]
pub(crate) struct TextColumn {
    /// As JSON.
    pub(crate) name: String,
    kind: String,
    oid: u32,
}

impl TextColumn {
    pub(crate) fn new(name: &str, kind: &str, oid: u32) -> Self {
        // wal2json leaves out the quotes of a name that needs them.
        let bare = kind.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
        let kind = bare.filter(|bare| !bare.contains('"')).unwrap_or(kind);
        Self {
            name: quoted(name),
            kind: quoted(kind),
            oid,
        }
    }

    /// The value as wal2json writes it, except that NaN and the infinities are texts and not null.
    pub(crate) fn field<'a>(&'a self, text: Option<&'a str>) -> Field<'a> {
        const BOOLEAN: u32 = 16;
        const BYTEA: u32 = 17;
        let value = match (text, self.oid) {
            (None, _) => "null".into(),
            (Some("t"), BOOLEAN) => "true".into(),
            (Some(_), BOOLEAN) => "false".into(),
            (Some(text), BYTEA) => quoted(text.trim_start_matches("\\x")).into(),
            (Some(text), oid)
                if is_number(oid) && text.ends_with(|it: char| it.is_ascii_digit()) =>
            {
                text.into()
            }
            (Some(text), _) => quoted(text).into(),
        };
        Field {
            name: &self.name,
            kind: &self.kind,
            value,
        }
    }
}

/// Whether a type is one of the integers, `oid`, a float or `numeric`.
pub(crate) fn is_number(oid: u32) -> bool {
    matches!(oid, 20 | 21 | 23 | 26 | 700 | 701 | 1700)
}

pub(crate) fn quoted(text: &str) -> String {
    let mut json = String::with_capacity(text.len() + 2);
    quote(text, &mut json);
    json
}

/// The way in which the changes of a table are sent. Names are JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Route {
    /// The members `schema` and `table`.
    pub(crate) target: String,
    /// The member `partition`, if the table is one of its target.
    pub(crate) partition: String,
    /// The ids of the table and of its target.
    pub(crate) oid: u32,
    pub(crate) target_oid: u32,
    pub(crate) excluded: Vec<String>,
    pub(crate) key: Vec<String>,
    /// Whether `key` is that of an index, and replaces the primary key that the plugin names.
    pub(crate) is_key_of_index: bool,
}

impl<'a> Change<'a> {
    /// Writes the start of its line. The caller adds members and closes it.
    pub(crate) fn write(mut self, at: Lsn, route: &'a Route, out: &mut Vec<u8>) {
        for fields in [&mut self.new, &mut self.old] {
            fields.retain(|field| route.excluded.iter().all(|name| name != field.name));
        }
        let cut = self.cut();
        drop(write!(out, r#"{{"action":"{}","lsn":"{at}""#, self.action));
        extend(out, &[&route.target, &route.partition, &cut]);
        for (member, fields) in [("columns", &self.new), ("identity", &self.old)] {
            if !fields.is_empty() {
                write_list(out, member, fields.iter(), true);
            }
        }
        if self.action == 'T' {
            return;
        }
        if route.is_key_of_index || self.key.is_empty() {
            self.key = route.key.iter().map(String::as_str).collect();
        }
        let field = |name: &&str| (self.old.iter().chain(&self.new)).find(|it| it.name == *name);
        // A part of a key would join the histories of several rows.
        let key: Option<Vec<_>> = self.key.iter().map(field).collect();
        write_list(out, "pk", key.into_iter().flatten(), false);
    }

    /// Shortens the largest values of a row that no node would take. Returns the member `cut`, with
    /// their former lengths.
    fn cut(&mut self) -> String {
        let bytes = |limit: usize| -> usize {
            let fields = self.new.iter().chain(&self.old);
            fields.map(|field| field.value.len().min(limit)).sum()
        };
        let space = Settings::RECORD_BYTES_MAX - SPARE_BYTES;
        if bytes(usize::MAX) <= space {
            return String::new();
        }
        let mut limit = CUT_BYTES;
        while bytes(limit) > space {
            limit /= 2;
        }
        let mut lengths = std::collections::BTreeMap::new();
        for field in self.old.iter_mut().chain(&mut self.new) {
            if field.value.len() > limit && field.value.starts_with('"') {
                lengths.insert(field.name, field.value.len() - 2);
                field.value = start_of(&field.value, limit).into();
            }
        }
        let members = lengths
            .iter()
            .map(|(name, bytes)| format!("{name}:{bytes}"));
        format!(r#","cut":{{{}}}"#, Vec::from_iter(members).join(","))
    }
}

/// A JSON string of up to `bytes` that is the start of this one.
fn start_of(string: &str, bytes: usize) -> String {
    let mut end = 1;
    while let Some(next) = string[end..].chars().next() {
        let step = match &string.as_bytes()[end..] {
            [b'\\', b'u', ..] => 6,
            [b'\\', ..] => 2,
            _ => next.len_utf8(),
        };
        if end + step >= bytes.min(string.len()) {
            break;
        }
        end += step;
    }
    [&string[..end], "\""].concat()
}

fn write_list<'a>(
    out: &mut Vec<u8>,
    member: &str,
    fields: impl Iterator<Item = &'a Field<'a>>,
    has_values: bool,
) {
    extend(out, &[",\"", member, "\":["]);
    for (at, field) in fields.enumerate() {
        let comma = if at == 0 { "" } else { "," };
        extend(
            out,
            &[comma, "{\"name\":", field.name, ",\"type\":", field.kind],
        );
        if has_values {
            extend(out, &[",\"value\":", &field.value]);
        }
        out.push(b'}');
    }
    out.push(b']');
}

pub(crate) fn extend(out: &mut Vec<u8>, parts: &[&str]) {
    for part in parts {
        out.extend_from_slice(part.as_bytes());
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(watershed_test_seed::properties(98, 256))]

        #[test]
        fn cut_string_is_json_and_the_start_of_its_text(text in "[a\"\\\\\x01ä😀]{0,12}", bytes in 2..40_usize) {
            let cut = start_of(&quoted(&text), bytes);
            prop_assert!(cut.len() <= bytes && text.starts_with(&serde_json::from_str::<String>(&cut).unwrap()));
        }
    }
}
