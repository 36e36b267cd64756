//! Passes the marks of earlier fingerprints on to the groups that their stored events are in now.
//!
//! That happens once for each mark, so a bug that first occurs later is not ignored with another.

use std::collections::BTreeMap;

use serde::Deserialize;
use watershed_grouping::is_earlier;
use watershed_query::{ErrorKind, QueryError};
use watershed_supervision::boxed;

use super::marks::Mark;
use super::{LOOKBACK_US, Marks, sql};
use crate::{Reader, Selection};

/// The most frequent groups that a mark passes on to. The others are open.
const SUCCESSORS_MAX: usize = 100;
/// The search of the past gets this fraction of the deadline.
const DEADLINE_SHARE: u32 = 4;

#[derive(Deserialize)]
struct Row {
    fingerprint: String,
    earlier: String,
}

/// The earlier fingerprints of a mark whose events have not been found.
fn unknown<'a>((name, mark): (&'a String, &'a Mark)) -> impl Iterator<Item = &'a str> {
    let own = mark
        .successors
        .as_ref()
        .is_none_or(Vec::is_empty)
        .then_some(name);
    let names = own.into_iter().chain(&mark.merged_into).map(String::as_str);
    names.filter(|name| is_earlier(name))
}

impl Reader {
    /// Completes the marks, and returns those that have changed, which the caller stores.
    ///
    /// The first search starts 30 days before a mark. If that finds nothing, later ones read only their selection's range.
    /// If it takes too long, the marks are completed for this range and not returned. The states of the files that it has
    /// read stay, so the next request continues it.
    #[boxed]
    pub async fn find_successors(
        &self,
        selection: &Selection,
        marks: &mut Marks,
    ) -> Result<BTreeMap<String, Mark>, QueryError> {
        let open = marks
            .stored
            .iter()
            .filter(|one| unknown(*one).next().is_some());
        let open = Vec::from_iter(open);
        if open.is_empty() {
            return Ok(BTreeMap::new());
        }
        let (mut from_us, mut to_us) = (selection.from_us, selection.to_us);
        for (_, mark) in open.iter().filter(|(_, mark)| mark.successors.is_none()) {
            from_us = from_us.min(mark.at_us.saturating_sub(LOOKBACK_US).max(0));
            to_us = to_us.max(chrono::Utc::now().timestamp_micros());
        }
        let names = Vec::from_iter(open.iter().copied().flat_map(unknown));
        let mut brief = self.clone();
        brief.engine = brief
            .engine
            .with_deadline(self.engine.deadlines()[0] / DEADLINE_SHARE);
        let (rows, is_complete): (Vec<Row>, _) =
            match brief.select(sql::successors(&names, from_us, to_us)).await {
                Err(error) if error.kind() == ErrorKind::DeadlineExceeded => {
                    let sql = sql::successors(&names, selection.from_us, selection.to_us);
                    (self.select(sql).await?, false)
                }
                rows => (rows?, true),
            };
        let mut found = BTreeMap::<&str, Vec<String>>::new();
        for row in rows.iter().filter(|row| !row.fingerprint.is_empty()) {
            for name in row.earlier.split_whitespace() {
                let all = found.entry(name).or_default();
                if all.len() < SUCCESSORS_MAX && !all.contains(&row.fingerprint) {
                    all.push(row.fingerprint.clone());
                }
            }
        }
        let completed = |(name, old): (&String, &Mark)| {
            let mut mark = old.clone();
            if mark.successors.as_ref().is_none_or(Vec::is_empty) {
                mark.successors = Some(found.get(name.as_str()).cloned().unwrap_or_default());
            }
            if let Some(all) = old.merged_into.as_deref().and_then(|into| found.get(into)) {
                mark.merged_into = all.first().cloned();
            }
            (mark != *old).then(|| (name.clone(), mark))
        };
        let changed = BTreeMap::from_iter(open.into_iter().filter_map(completed));
        marks.extend(changed.clone());
        Ok(if is_complete {
            changed
        } else {
            BTreeMap::new()
        })
    }
}
