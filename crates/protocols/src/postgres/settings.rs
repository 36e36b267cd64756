//! The settings of a session. A value is accepted only if results then are as PostgreSQL's would be.

use std::collections::BTreeMap;
use std::time::Duration;

use watershed_documents::duration::{self, Place};
use watershed_pgtypes::TimeZone;

use super::failure::{self, Failure};

const VALUE_BYTES_MAX: usize = 256;

enum Rule {
    /// It has no effect on results.
    Free,
    /// Only values that mean what the server does anyway, in lower case.
    OneOf(&'static [&'static str]),
    /// Like `OneOf`, but the setting keeps its value.
    Fixed(&'static [&'static str]),
    SearchPath,
    Timeout,
    Zone,
}

use Rule::{Fixed, Free, OneOf, SearchPath, Timeout, Zone};

/// Nothing is written, so the last two are the same.
const ISOLATION: Rule = OneOf(&[
    "read committed",
    "read uncommitted",
    "repeatable read",
    "serializable",
]);
/// Statements that write are refused in either case.
const READ_ONLY: Rule = Fixed(&["on", "off", "true", "false"]);
const VERSION: &str = concat!("15.0 (Watershed ", env!("CARGO_PKG_VERSION"), ")");
/// The client is sent the first of the settings, and each change of them.
const REPORTED: usize = 11;

#[rustfmt::skip]
const SETTINGS: [(&str, &str, Rule); 28] = [
    ("application_name", "", Free),
    // With SQL_ASCII, PostgreSQL converts nothing either.
    ("client_encoding", "UTF8", Fixed(&["utf8", "utf-8", "'utf-8'", "unicode", "sql_ascii"])),
    ("DateStyle", "ISO, MDY", Fixed(&["iso", "iso, mdy", "iso,mdy", "iso, ymd", "iso, dmy"])),
    ("default_transaction_read_only", "on", READ_ONLY),
    ("integer_datetimes", "on", Fixed(&[])),
    ("IntervalStyle", "postgres", Fixed(&["postgres"])),
    ("is_superuser", "off", Fixed(&[])),
    ("server_encoding", "UTF8", Fixed(&[])),
    ("server_version", VERSION, Fixed(&[])),
    ("standard_conforming_strings", "on", Fixed(&["on", "true"])),
    ("TimeZone", "UTC", Zone),
    ("bytea_output", "hex", Fixed(&["hex"])),
    ("client_min_messages", "notice", Free),
    ("default_table_access_method", "heap", Fixed(&[])),
    ("default_transaction_isolation", "read committed", ISOLATION),
    ("extra_float_digits", "1", OneOf(&["1", "2", "3"])),
    ("idle_in_transaction_session_timeout", "0", Fixed(&["0"])),
    ("jit", "off", Free),
    ("lc_collate", "C", Fixed(&[])),
    ("lc_ctype", "C.UTF-8", Fixed(&[])),
    ("lock_timeout", "0", Free),
    ("max_identifier_length", "63", Fixed(&[])),
    ("max_index_keys", "32", Fixed(&[])),
    ("search_path", "public", SearchPath),
    ("server_version_num", "150000", Fixed(&[])),
    ("statement_timeout", "0", Timeout),
    ("transaction_isolation", "read committed", ISOLATION),
    ("transaction_read_only", "on", READ_ONLY),
];

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Settings {
    changed: BTreeMap<&'static str, String>,
    pub(super) zone: TimeZone,
    pub(super) deadline: Option<Duration>,
}

fn find(name: &str) -> Result<&'static (&'static str, &'static str, Rule), Failure> {
    let found = (SETTINGS.iter()).find(|(known, ..)| known.eq_ignore_ascii_case(name));
    found.ok_or_else(|| {
        let message = format!("no setting {name:.100}; SHOW ALL lists the settings");
        Failure::new(failure::NO_SETTING, message)
    })
}

/// The name of a setting in its usual case.
pub(super) fn canonical(name: &str) -> Result<&'static str, Failure> {
    find(name).map(|(name, ..)| *name)
}

impl Settings {
    pub(super) fn all(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let value = |name, default| self.changed.get(name).map_or(default, String::as_str);
        (SETTINGS.iter()).map(move |(name, default, _)| (*name, value(*name, *default)))
    }

    pub(super) fn get(&self, name: &str) -> &str {
        self.all()
            .find(|(known, _)| *known == name)
            .map_or("", |(_, value)| value)
    }

    pub(super) fn reported(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.all().take(REPORTED)
    }

    /// Gives a setting the value that it has in `initial`.
    pub(super) fn reset(&mut self, name: &str, initial: &Self) -> Result<(), Failure> {
        let (name, default, rule) = find(name)?;
        match rule {
            Fixed(_) => Ok(()),
            _ => self.set(
                name,
                initial.changed.get(name).map_or(default, |value| value),
            ),
        }
    }

    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<(), Failure> {
        let (name, _, rule) = find(name)?;
        let refused = |expected: &str| {
            let message = format!("{name}: {value:.60} is not supported; {expected}");
            Failure::new(failure::INVALID_VALUE, message)
        };
        if value.len() > VALUE_BYTES_MAX {
            return Err(refused(&format!("the limit is {VALUE_BYTES_MAX} bytes")));
        }
        let mut kept = value.to_owned();
        match rule {
            Fixed([]) => return Err(refused("the setting cannot be changed")),
            OneOf(values) | Fixed(values) if !values.contains(&&*value.to_lowercase()) => {
                return Err(refused(&format!("use {}", values.join(" or "))));
            }
            Fixed(_) => return Ok(()),
            Free => {}
            OneOf(_) => kept.make_ascii_lowercase(),
            SearchPath => {
                let mut schemas = value.split(',');
                if !schemas.any(|schema| schema.trim().trim_matches('"') == "public") {
                    return Err(refused("the tables are in the schema public"));
                }
            }
            Timeout => {
                let timeout = match value.parse() {
                    Ok(ms) => Some(Duration::from_millis(ms)),
                    Err(_) => duration::parse(value, Place::Setting),
                };
                let timeout = timeout.ok_or_else(|| refused("use a duration such as 5s"))?;
                self.deadline = (!timeout.is_zero()).then_some(timeout);
            }
            Zone => {
                // A plain number is east of Greenwich, unlike the offset in a name.
                if let Ok(hours) = value.parse::<i8>() {
                    kept = format!("UTC{:+}", -i16::from(hours));
                }
                let zone = TimeZone::from_name(&kept);
                self.zone = zone.ok_or_else(|| refused("use a name such as Europe/Berlin"))?;
            }
        }
        self.changed.insert(name, kept);
        Ok(())
    }
}
