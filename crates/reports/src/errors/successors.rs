//! Passes the marks of earlier fingerprints on to the groups that their stored events are in now.
//!
//! That happens once for each mark, so a bug that first occurs later is not ignored with another.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Deserialize;
use watershed_query::fingerprint::earlier_values_sql;
use watershed_query::{ErrorKind, Frame, QueryError};
use watershed_schema::sql::Sql;
use watershed_supervision::boxed;

use super::marks::Mark;
use super::{ErrorStatus, LOOKBACK_US, Marks, Statements, is_earlier};
use crate::exceptions::MAY_BE_EXCEPTION;
use crate::selection::between;
use crate::{Reader, Selection};

/// The most frequent groups that a mark passes on to. The others are open.
const SUCCESSORS_MAX: usize = 100;
/// The search of the past gets this fraction of the deadline.
const DEADLINE_SHARE: u32 = 4;

/// After this time a mark is stored unchecked, and the next request looks for its events.
const CHECK_DEADLINE: Duration = Duration::from_secs(1);

/// The events of a group that had the same values in earlier releases.
#[derive(Deserialize)]
struct History {
    fingerprint: String,
    /// Between spaces.
    earlier: String,
    last_us: i64,
}

impl History {
    fn values(&self) -> impl Iterator<Item = &str> {
        (self.earlier.split_whitespace()).chain([self.fingerprint.as_str()])
    }
}

/// The earlier values of the groups in which one of `names` is a current or an earlier value, the most frequent
/// first. The window keeps the names out of the scan, so that its cached states serve every request.
fn histories_sql(names: &BTreeSet<String>, range: &str) -> String {
    format!(
        "SELECT fingerprint, earlier, last_us FROM (SELECT *, bool_or(array_has_any(
             string_to_array(concat(earlier, ' ', fingerprint), ' '), make_array({}))) OVER (PARTITION BY fingerprint) AS is_named
           FROM (SELECT coalesce(error_fingerprint, '') AS fingerprint, coalesce({}, '') AS earlier, count(*) AS n,
               CAST(max(timestamp) AS BIGINT) AS last_us FROM events WHERE {range} AND {MAY_BE_EXCEPTION} GROUP BY 1, 2))
         WHERE is_named ORDER BY n DESC, 1, 2 LIMIT 50000",
        Sql::list(names.iter().map(String::as_str)),
        earlier_values_sql(names),
    )
}

/// The fingerprints of a mark whose events have not been found.
fn unknown<'a>((name, mark): (&'a String, &'a Mark)) -> Vec<&'a String> {
    match (&mark.pending, mark.successors.as_deref()) {
        (Some(pending), _) => Vec::from_iter(pending),
        (None, None | Some([])) => [name].into_iter().chain(&mark.merged_into).collect(),
        (None, Some(all)) => all.iter().chain(&mark.merged_into).collect(),
    }
}

/// The histories, by their current and their earlier values.
struct Found<'a>(BTreeMap<&'a str, Vec<&'a History>>);

impl Found<'_> {
    /// Whether the errors of a value have ended at this time, but those that its group has gained have not.
    fn goes_on(&self, group: &str, value: &str, at_us: i64) -> bool {
        let all = self.0.get(group).into_iter().flatten();
        let mut later = all
            .filter(|one| one.fingerprint == group && one.last_us > at_us)
            .peekable();
        later.peek().is_some() && later.all(|one| !one.earlier.contains(value))
    }

    fn complete(&self, name: &String, old: &Mark) -> Mark {
        let (mut mark, mut pending) = (old.clone(), Vec::new());
        let mut successors = old.successors.clone().unwrap_or_default();
        for value in unknown((name, old)) {
            let Some(histories) = self.0.get(value.as_str()) else {
                pending.push(value.clone());
                continue;
            };
            let mut groups = histories.iter().map(|one| &one.fingerprint);
            if old.merged_into.as_ref() == Some(value) {
                mark.merged_into = groups
                    .clone()
                    .find(|group| *group == value)
                    .or(groups.next())
                    .cloned();
                continue;
            }
            successors.retain(|group| group != value);
            let has_earlier = histories.iter().any(|one| one.earlier.contains(value));
            for group in groups.take(SUCCESSORS_MAX) {
                // A bug that was resolved for one browser has not returned if it never stopped in another.
                if old.status == ErrorStatus::Resolved
                    && has_earlier
                    && self.goes_on(group, value, old.at_us)
                {
                    mark.status = if group == name {
                        ErrorStatus::Open
                    } else {
                        mark.status
                    };
                } else if successors.len() < SUCCESSORS_MAX && !successors.contains(group) {
                    successors.push(group.clone());
                }
            }
        }
        (mark.successors, mark.pending) = (Some(successors), Some(pending));
        mark
    }
}

impl Reader {
    /// The histories of the groups that have or had one of these values.
    async fn histories(
        &self,
        names: &BTreeSet<String>,
        range: &str,
    ) -> Result<Vec<History>, QueryError> {
        let mut all: Vec<History> = self.of_groups().select(histories_sql(names, range)).await?;
        all.retain(|one| !one.fingerprint.is_empty());
        Ok(all)
    }

    /// Each group that rules see in a frame, with each of these values that its events there had in an earlier release.
    #[boxed]
    pub async fn earlier_names(
        &self,
        names: &BTreeSet<String>,
        frame: &Frame,
    ) -> Result<BTreeSet<(String, String)>, QueryError> {
        let all = self
            .histories(names, &frame.seen_sql(frame.from_us + 1, frame.to_us))
            .await?;
        let pairs = all.iter().flat_map(|one| {
            let named = one.values().filter(|value| names.contains(*value));
            named.map(|value| (one.fingerprint.clone(), value.to_owned()))
        });
        Ok(pairs.collect())
    }

    /// Those of the groups of these fingerprints that recent events have, as far as that is quick to tell.
    #[boxed]
    pub async fn current_groups(&self, marks: &Marks, names: &[&str]) -> BTreeSet<String> {
        let to_us = chrono::Utc::now().timestamp_micros();
        let (search, from_us) = (String::new(), to_us - LOOKBACK_US);
        let (selection, none) = (
            Selection {
                search,
                from_us,
                to_us,
            },
            Marks::default(),
        );
        let names = names.iter().flat_map(|name| [*name, marks.group(name)]);
        let names = Vec::from_iter(names.filter(|name| !is_earlier(name)));
        let sql = Statements::new(&selection, &none, self.engine.placeholders()).ok();
        let sql = sql
            .filter(|_| !names.is_empty())
            .map(|sql| sql.extreme("min", &names, from_us, to_us));
        let mut brief = self.of_groups();
        brief.engine = brief.engine.with_deadline(CHECK_DEADLINE);
        brief
            .figures(sql)
            .await
            .unwrap_or_default()
            .into_keys()
            .collect()
    }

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
        let open = marks.stored.iter().filter(|one| !unknown(*one).is_empty());
        let open = Vec::from_iter(open);
        if open.is_empty() {
            return Ok(BTreeMap::new());
        }
        let (mut from_us, mut to_us) = (selection.from_us, selection.to_us);
        for (_, mark) in open.iter().filter(|(_, mark)| mark.pending.is_none()) {
            from_us = from_us.min(mark.at_us.saturating_sub(LOOKBACK_US).max(0));
            to_us = to_us.max(chrono::Utc::now().timestamp_micros());
        }
        let names = BTreeSet::from_iter(open.iter().copied().flat_map(unknown).cloned());
        let mut brief = self.clone();
        brief.engine = brief
            .engine
            .with_deadline(self.engine.deadlines()[0] / DEADLINE_SHARE);
        let (all, is_complete) = match brief.histories(&names, &between(from_us, to_us)).await {
            Err(error) if error.kind() == ErrorKind::DeadlineExceeded => {
                let range = between(selection.from_us, selection.to_us);
                (self.histories(&names, &range).await?, false)
            }
            all => (all?, true),
        };
        let mut found = Found(BTreeMap::new());
        for one in &all {
            for value in BTreeSet::from_iter(one.values()) {
                found.0.entry(value).or_default().push(one);
            }
        }
        let completed = |(name, old): (&String, &Mark)| {
            let mark = found.complete(name, old);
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
