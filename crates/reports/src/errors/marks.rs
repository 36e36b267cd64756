//! The statuses and merges of error groups. Each is an object whose name is the fingerprint.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_grouping::is_earlier;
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
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Mark {
    pub(super) status: ErrorStatus,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) merged_into: Option<String>,
    /// Only for nodes of release 0.1.3, which take an object without it for one of 0.1.2.
    #[serde(default)]
    is_current: bool,
    /// For an earlier fingerprint: the groups of its events, once they have been looked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) successors: Option<Vec<String>>,
    /// The fingerprints whose events have not been found yet. `None` until they have been looked for,
    /// unless all were current when the mark was set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) pending: Option<Vec<String>>,
    /// The time of the user's change. It is 0 in an object that has not been changed since.
    #[serde(default)]
    pub(super) at_us: i64,
}

/// An object to store, or with `None` to delete.
pub type Change = (String, Option<Mark>);

/// The marks of a tenant.
#[derive(Debug, Default)]
pub struct Marks {
    pub(super) stored: BTreeMap<String, Mark>,
    /// For each group, the name of the newest mark that applies to it.
    newest: BTreeMap<String, String>,
}

/// Checks the form of a fingerprint in a field of a request.
pub(super) fn check_fingerprint(field: &str, text: &str) -> Result<(), QueryError> {
    if text.len() == 16 && (text.bytes()).all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f')) {
        return Ok(());
    }
    let message = format!("\"{text:.40}\" is not 16 hexadecimal digits in lower case");
    Err(QueryError::invalid(field, message))
}

impl Marks {
    /// Takes the stored objects, each with the microsecond of its last change.
    pub fn new<'a>(objects: impl Iterator<Item = (&'a str, &'a [u8], i64)>) -> Self {
        let mut marks = Self::default();
        marks.extend(objects.filter_map(|(name, value, at_us)| {
            let mark: Mark = serde_json::from_slice(value).ok()?;
            let at_us = if mark.at_us == 0 { at_us } else { mark.at_us };
            Some((name.to_owned(), Mark { at_us, ..mark }))
        }));
        marks
    }

    pub(super) fn extend(&mut self, marks: impl IntoIterator<Item = (String, Mark)>) {
        self.stored.extend(marks);
        let mut all = Vec::from_iter(&self.stored);
        all.sort_by_key(|(_, mark)| mark.at_us);
        let pairs = all.into_iter().flat_map(|(name, mark)| {
            let groups = mark.successors.iter().flatten().chain([name]);
            let groups = groups.filter(|group| Some(*group) != mark.merged_into.as_ref());
            groups.map(|group| (group.clone(), name.clone()))
        });
        self.newest.clear();
        self.newest.extend(pairs);
    }

    /// The group that has the events of a fingerprint. Two merges at once can form a cycle, whose smallest member wins.
    pub(super) fn group<'a>(&'a self, fingerprint: &'a str) -> &'a str {
        let mut chain = vec![fingerprint];
        while let Some(next) = self
            .of(chain[chain.len() - 1])
            .and_then(|mark| mark.merged_into.as_deref())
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
        let pairs = self.marked().map(|name| (name, self.group(name)));
        pairs.filter(|(name, group)| name != group)
    }

    /// The groups that have a mark.
    pub(super) fn marked(&self) -> impl Iterator<Item = &str> {
        let has_passed_on = |name: &str| {
            let successors = self
                .stored
                .get(name)
                .and_then(|mark| mark.successors.as_ref());
            successors.is_some_and(|all| !all.is_empty() && all.iter().all(|one| one != name))
        };
        let names = self.newest.keys().map(String::as_str);
        names.filter(move |name| !is_earlier(name) && !has_passed_on(name))
    }

    pub(super) fn of(&self, group: &str) -> Option<&Mark> {
        self.stored.get(self.newest.get(group)?)
    }

    /// `current` are fingerprints that events are known to have now.
    fn change(
        &self,
        name: &str,
        status: ErrorStatus,
        merged_into: Option<String>,
        current: &BTreeSet<String>,
    ) -> Change {
        let is_known =
            current.contains(name) && merged_into.iter().all(|into| current.contains(into));
        let may_apply = |(other, mark): (&String, &Mark)| {
            let has_it = mark.successors.iter().flatten().any(|one| one == name);
            other != name && (has_it || mark.pending.is_none() || !is_known)
        };
        // Without an object, the group would keep the mark of another name.
        let is_needed = status != ErrorStatus::Open
            || merged_into.is_some()
            || is_earlier(name)
            || self.stored.iter().any(may_apply);
        // The groups that have left it keep sharing its mark.
        let successors = self
            .stored
            .get(name)
            .and_then(|mark| mark.successors.clone());
        let mark = Mark {
            status,
            merged_into,
            is_current: true,
            successors: successors.filter(|_| is_known),
            pending: is_known.then(Vec::new),
            at_us: 0,
        };
        (name.to_owned(), is_needed.then_some(mark))
    }

    /// Resolves, ignores or reopens the group of a fingerprint.
    pub fn set(
        &self,
        fingerprint: &str,
        status: ErrorStatus,
        current: &BTreeSet<String>,
    ) -> Result<Change, QueryError> {
        check_fingerprint("fingerprint", fingerprint)?;
        if status == ErrorStatus::Regressed {
            let message = "\"regressed\" is not one of open, resolved, ignored";
            return Err(QueryError::invalid("status", message));
        }
        Ok(self.change(self.group(fingerprint), status, None, current))
    }

    /// Merges a group into another, or with `None` makes it an open group of its own.
    pub fn merge(
        &self,
        fingerprint: &str,
        into: Option<&str>,
        current: &BTreeSet<String>,
    ) -> Result<Change, QueryError> {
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
        Ok(self.change(
            fingerprint,
            ErrorStatus::Open,
            group.map(str::to_owned),
            current,
        ))
    }
}
