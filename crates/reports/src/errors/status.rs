//! The status of groups, which follows from their marks and from their events since.

use std::collections::BTreeSet;

use watershed_query::QueryError;
use watershed_schema::sql;
use watershed_schema::sql::Sql;

use super::{ErrorStatus, LOOKBACK_US, Marks, Statements};
use crate::Reader;

impl Marks {
    /// Takes the result of [`Reader::regressed`].
    pub(super) fn status(&self, group: &str, regressed: &BTreeSet<String>) -> ErrorStatus {
        if regressed.contains(group) {
            return ErrorStatus::Regressed;
        }
        self.of(group).map(|mark| mark.status).unwrap_or_default()
    }
}

impl Reader {
    /// Those of the groups that have occurred since they were resolved.
    pub(super) async fn regressed(
        &self,
        sql: &Statements<'_>,
        groups: &[&str],
    ) -> Result<BTreeSet<String>, QueryError> {
        let resolved_us = |name: &str| {
            let mark = sql.marks.of(name)?;
            (mark.status == ErrorStatus::Resolved).then_some(mark.at_us)
        };
        let resolved = groups
            .iter()
            .filter_map(|name| Some((*name, resolved_us(name)?)));
        let (resolved, times): (Vec<_>, Vec<_>) = resolved.unzip();
        let start_us = sql.selection.from_us - LOOKBACK_US;
        let end_us = (sql.selection.to_us).max(chrono::Utc::now().timestamp_micros());
        let since = |at_us: i64| sql.extreme("max", &resolved, at_us.max(start_us), end_us);
        let mut lasts = self.figures(times.into_iter().min().map(since)).await?;
        lasts.retain(|name, last_us| resolved_us(name).is_some_and(|at_us| *last_us > at_us));
        Ok(lasts.into_keys().collect())
    }

    /// SQL for whether the group `fingerprint` has a status.
    pub(super) async fn has_status(
        &self,
        sql: &Statements<'_>,
        wanted: ErrorStatus,
    ) -> Result<Sql, QueryError> {
        let mut marked = Vec::from_iter(sql.marks.marked());
        let regressed = match wanted {
            ErrorStatus::Resolved | ErrorStatus::Regressed => self.regressed(sql, &marked).await?,
            ErrorStatus::Open | ErrorStatus::Ignored => BTreeSet::new(),
        };
        // A group without a mark is open, so the others are listed then.
        let is_open = wanted == ErrorStatus::Open;
        marked.retain(|name| (sql.marks.status(name, &regressed) == wanted) != is_open);
        let names = Sql::list(marked.into_iter().chain([""]));
        Ok(sql!(
            "(fingerprint IN ({names})) <> {is_open}",
            names,
            is_open
        ))
    }
}
