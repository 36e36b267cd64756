//! The statuses and merges of error groups. Each is an object whose name is the fingerprint.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_query::QueryError;

/// The groups of a tenant that are merged into others. Each is a branch in the statements.
const MERGED_MAX: usize = 200;

/// The state of the work on an error. `regressed` means that it occurred after it was resolved; it
/// is computed and cannot be set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ErrorStatus {
    #[default]
    Open,
    Resolved,
    Ignored,
    Regressed,
}

/// The value of an object.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Mark {
    pub(super) status: ErrorStatus,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    merged_into: Option<String>,
    /// False in the objects of release 0.1.2, whose names follow its rules for fingerprints.
    #[serde(default)]
    is_current: bool,
    #[serde(skip)]
    pub(super) at_us: i64,
}

/// An object to store, or with `None` to delete.
pub type Change = (String, Option<Mark>);

/// The marks of a tenant.
#[derive(Debug, Default)]
pub struct Marks(BTreeMap<String, Mark>);

/// Checks the form of a fingerprint in a field of a request.
pub(super) fn check_fingerprint(field: &str, text: &str) -> Result<(), QueryError> {
    if text.len() == 16 && (text.bytes()).all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f')) {
        return Ok(());
    }
    let message = format!("\"{text:.40}\" is not 16 hexadecimal digits in lower case");
    Err(QueryError::invalid(field, message))
}

impl Marks {
    /// Adds a stored object, with the microsecond of its last change.
    pub fn add(&mut self, name: String, value: &[u8], at_us: i64) {
        if let Ok(mark) = serde_json::from_slice(value) {
            self.0.insert(name, Mark { at_us, ..mark });
        }
    }

    pub(super) fn has_former(&self) -> bool {
        self.0.values().any(|mark| !mark.is_current)
    }

    /// The group that has the events of a fingerprint. Two merges at once can form a cycle, whose smallest member wins.
    pub(super) fn group<'a>(&'a self, fingerprint: &'a str) -> &'a str {
        let mut chain = vec![fingerprint];
        while let Some(next) =
            (self.0.get(chain[chain.len() - 1])).and_then(|mark| mark.merged_into.as_deref())
        {
            if let Some(at) = chain.iter().position(|seen| *seen == next) {
                return chain[at..].iter().min().unwrap_or(&next);
            }
            chain.push(next);
        }
        chain[chain.len() - 1]
    }

    /// Each merged fingerprint with its group.
    pub(super) fn merged(&self) -> impl Iterator<Item = (&str, &str)> {
        let merged = self.0.iter().filter(|(_, mark)| mark.merged_into.is_some());
        let pairs = merged.map(|(name, _)| (name.as_str(), self.group(name)));
        pairs.filter(|(name, group)| name != group)
    }

    /// A group's own mark, or else the newest that release 0.1.2 stored for its events.
    pub(super) fn of(&self, group: &str, former: &[Option<String>]) -> Option<&Mark> {
        let inherited = former.iter().flatten().filter_map(|name| self.0.get(name));
        let inherited = inherited.filter(|mark| !mark.is_current);
        (self.0.get(group)).or_else(|| inherited.max_by_key(|mark| mark.at_us))
    }

    fn change(&self, name: &str, status: ErrorStatus, merged_into: Option<String>) -> Change {
        // Without an object, the group could inherit a status.
        let is_needed = status != ErrorStatus::Open || merged_into.is_some() || self.has_former();
        let mark = Mark {
            status,
            merged_into,
            is_current: true,
            at_us: 0,
        };
        (name.to_owned(), is_needed.then_some(mark))
    }

    /// Resolves, ignores or reopens the group of a fingerprint.
    pub fn set(&self, fingerprint: &str, status: ErrorStatus) -> Result<Change, QueryError> {
        check_fingerprint("fingerprint", fingerprint)?;
        if status == ErrorStatus::Regressed {
            let message = "\"regressed\" is not one of open, resolved, ignored";
            return Err(QueryError::invalid("status", message));
        }
        Ok(self.change(self.group(fingerprint), status, None))
    }

    /// Merges a group into another, or with `None` makes it an open group of its own.
    pub fn merge(&self, fingerprint: &str, into: Option<&str>) -> Result<Change, QueryError> {
        check_fingerprint("fingerprint", fingerprint)?;
        into.map_or(Ok(()), |into| check_fingerprint("into", into))?;
        let group = into.map(|into| self.group(into));
        if group == Some(fingerprint) {
            let message = format!("is {fingerprint} itself, or is merged into it");
            return Err(QueryError::invalid("into", message));
        }
        if into.is_some() && self.merged().count() >= MERGED_MAX {
            let message = format!("{MERGED_MAX} groups are merged already, which is the limit");
            return Err(QueryError::invalid("into", message));
        }
        if into.is_none() && self.group(fingerprint) == fingerprint {
            let message = format!("{fingerprint} is not merged into another group");
            return Err(QueryError::invalid("fingerprint", message));
        }
        Ok(self.change(fingerprint, ErrorStatus::Open, group.map(str::to_owned)))
    }
}
