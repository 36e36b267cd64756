//! The error groups that are new or have returned, for alert rules.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use watershed_alerts::{ErrorChange, Sample};
use watershed_panels::Labels;
use watershed_query::QueryError;
use watershed_supervision::boxed;

use super::{ErrorStatus, GROUPS_MAX, LOOKBACK_US, Marks, Row, Statements};
use crate::{Reader, Selection};

const KNOWN_MAX: usize = 10_000;

/// Fingerprints that occurred before an earlier window, so that the past is searched once for each.
#[derive(Default)]
pub struct KnownErrors(Mutex<BTreeSet<String>>);

impl Reader {
    /// A sample for each such group of the selection; its value is the number of occurrences.
    #[boxed]
    pub async fn changed_errors(
        &self,
        selection: &Selection,
        marks: &Marks,
        wanted: ErrorChange,
        known: &KnownErrors,
    ) -> Result<Vec<Sample>, QueryError> {
        let sql = Statements::new(selection, marks, self.engine.placeholders())?;
        let rows = self.error_rows(&sql, None, 2 * GROUPS_MAX).await?;
        let is_unknown = |row: &&Row| !row.names().any(|name| known.0.lock().contains(name));
        let mut unknown = Vec::from_iter(rows.iter().filter(is_unknown).flat_map(Row::names));
        unknown.retain(|_| wanted != ErrorChange::Returned);
        let (from_us, to_us) = (selection.from_us - LOOKBACK_US, selection.from_us - 1);
        let statement = (!unknown.is_empty()).then(|| sql.extreme("min", &unknown, from_us, to_us));
        let older = self.figures(statement).await?;
        let sample = |row: &Row| {
            let name = &row.fingerprint;
            let change = match marks.of(name).map(|mark| (mark.status, mark.at_us)) {
                Some((ErrorStatus::Resolved, at_us)) if row.last_us > at_us => {
                    (wanted != ErrorChange::New).then_some("returned")
                }
                Some((ErrorStatus::Resolved | ErrorStatus::Ignored, _)) => None,
                _ => (unknown.contains(&name.as_str())
                    && !row.names().any(|name| older.contains_key(name)))
                .then_some("new"),
            }?;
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
                events: marks.search(name),
                origin: None,
            })
        };
        let samples = rows.iter().filter_map(sample).collect();
        let mut known = known.0.lock();
        if known.len() > KNOWN_MAX {
            known.clear();
        }
        known.extend(older.into_keys());
        Ok(samples)
    }
}
