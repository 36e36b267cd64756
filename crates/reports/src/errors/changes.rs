//! The error groups that are new or have returned, for alert rules.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use watershed_alerts::{ErrorChange, Sample};
use watershed_panels::Labels;
use watershed_query::{Frame, QueryError};
use watershed_schema::sql;
use watershed_schema::sql::Sql;
use watershed_supervision::boxed;

use super::{ErrorStatus, GROUPS_MAX, LOOKBACK_US, Marks, Row, Statements};
use crate::selection::between;
use crate::whole::MARGIN_US;
use crate::{Reader, Selection};

const KNOWN_MAX: usize = 10_000;
const EXAMINED_MAX: usize = 2 * GROUPS_MAX;

/// Fingerprints that occurred before an earlier window, so that the past is searched once for each.
#[derive(Default)]
pub struct KnownErrors(Mutex<BTreeSet<String>>);

impl Reader {
    /// A sample for each such group among the events of a search that rules see in a frame. Its value is
    /// the number of occurrences. The warning says if rare groups were left out.
    #[boxed]
    pub async fn changed_errors(
        &self,
        selection: &Selection,
        frame: &Frame,
        marks: &Marks,
        wanted: ErrorChange,
        known: &KnownErrors,
    ) -> Result<(Vec<Sample>, Option<String>), QueryError> {
        let reader = self.of_groups();
        let ranges = [0, MARGIN_US]
            .map(|margin| frame.seen_sql(selection.from_us - margin, selection.to_us + margin));
        let sql = Statements::within(selection, marks, self.engine.placeholders(), ranges)?;
        let mut rows = reader.error_rows(&sql, None, EXAMINED_MAX + 1).await?;
        let warning = (rows.len() > EXAMINED_MAX).then(|| {
            format!("only the {EXAMINED_MAX} most frequent error groups of the window were examined; narrow the search")
        });
        rows.truncate(EXAMINED_MAX);
        let is_unknown = |row: &&Row| !row.names().any(|name| known.0.lock().contains(name));
        let mut unknown = Vec::from_iter(rows.iter().filter(is_unknown).flat_map(Row::names));
        unknown.retain(|_| wanted != ErrorChange::Returned);
        let older = reader.seen_before(&sql, &unknown, frame).await?;
        let sample = |row: &Row| {
            let name = &row.fingerprint;
            let change = match marks.of(name).map(|mark| (mark.status, mark.at_us)) {
                Some((ErrorStatus::Resolved, at_us)) if row.last_us > at_us => {
                    (wanted != ErrorChange::New).then_some("returned")
                }
                Some((ErrorStatus::Resolved | ErrorStatus::Ignored, _)) => None,
                _ => (wanted != ErrorChange::Returned).then_some("new"),
            }?;
            let is_new =
                unknown.contains(&name.as_str()) && !row.names().any(|name| older.contains(name));
            let summary = [&row.kind, &row.message]
                .into_iter()
                .flatten()
                .map(String::as_str);
            let services = row.services.iter().flatten().map(String::as_str);
            let own = |pairs: [(&str, String); 2]| {
                Labels::from(pairs.map(|(name, value)| (name.to_owned(), value)))
            };
            Some(Sample {
                labels: own([("fingerprint", name.clone()), ("change", change.to_owned())]),
                notes: own([
                    ("summary", Vec::from_iter(summary).join(": ")),
                    ("services", Vec::from_iter(services).join(", ")),
                ]),
                value: row.count as f64,
                events: marks.search(name, Vec::new()),
                first_ms: Some(row.first_us / 1000),
                is_sequel: change == "new" && !is_new,
                ..Sample::default()
            })
        };
        let samples = rows.iter().filter_map(sample).collect();
        let mut known = known.0.lock();
        if known.len() > KNOWN_MAX {
            known.clear();
        }
        known.extend(older);
        Ok((samples, warning))
    }

    /// Those of the groups that rules have seen before a frame.
    ///
    /// The first statement has prepared states. It is enough unless the first occurrence has arrived since.
    async fn seen_before(
        &self,
        sql: &Statements<'_>,
        groups: &[&str],
        frame: &Frame,
    ) -> Result<BTreeSet<String>, QueryError> {
        let firsts = async |groups: &[&str], range: Sql| {
            let statement = (!groups.is_empty()).then(|| sql.extreme_within("min", groups, &range));
            self.figures(statement).await
        };
        let (from_us, to_us) = (frame.from_us - LOOKBACK_US, frame.from_us);
        let mut older = firsts(groups, between(from_us, to_us)).await?;
        let since = sql!(
            "{late} AND {times}",
            late = frame.seen_sql(to_us + 1, i64::MAX),
            times = between(from_us, to_us)
        );
        let late = firsts(&Vec::from_iter(older.keys().map(String::as_str)), since).await?;
        let doubtful = older.extract_if(.., |name, first_us| late.get(name) == Some(first_us));
        let doubtful = BTreeMap::from_iter(doubtful);
        let names = Vec::from_iter(doubtful.keys().map(String::as_str));
        let start_us = doubtful.values().min().copied().unwrap_or(to_us);
        older.extend(firsts(&names, frame.seen_sql(start_us, to_us)).await?);
        Ok(older.into_keys().collect())
    }
}
