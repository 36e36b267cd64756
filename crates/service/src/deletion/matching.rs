//! The rows that a search finds or that have a text, by their positions.

use std::collections::BTreeSet;

use arrow::array::AsArray as _;
use arrow::datatypes::Int64Type;
use watershed_access::{Caller, Refusal};
use watershed_actors::now_us;
use watershed_query::search_purpose;
use watershed_reports::time;
use watershed_schema::proto::{DeleteMatchingRequest, DeleteTextRequest, PeerDeleteFilter};
use watershed_schema::sql::{DESTRUCTIVE_SEARCH, Sql};
use watershed_schema::{Column, DeletedRows, Row, TenantId, Value, sql};

use super::text::Text;
use crate::Service;

/// The rows of one job. More take several.
const JOB_ROWS_MAX: usize = 500_000;
/// More than the clocks of nodes differ, and than a write takes.
const SKEW_US: i64 = 300_000_000;
/// No row has this position.
const NOWHERE: u64 = 0;

/// A selection, and how far its rows have been read.
pub(super) struct Matching {
    pub(super) condition: Sql,
    /// Of `timestamp`, inclusive.
    pub(super) range: [Option<i64>; 2],
    pub(super) text: Option<Text>,
    /// Whether the text selects the rows; otherwise a search does.
    pub(super) is_literal: bool,
    /// The reason why the search needs a confirmation.
    pub(super) doubt: Option<&'static str>,
    after: u64,
    pass: Pass,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    /// Over all rows. It began at this time.
    First(i64),
    /// Over the rows that are newer than that: alert rules copy a text until a job has stopped them.
    Second,
    Done,
}

impl Matching {
    pub(super) fn of_search(request: &DeleteMatchingRequest) -> Result<Self, Refusal> {
        if request.search.trim().is_empty() {
            return Err(Refusal::Invalid("search: must not be empty".to_owned()));
        }
        let purpose = search_purpose(&request.search);
        let purpose = purpose.map_err(|error| Refusal::Invalid(error.to_string()))?;
        let doubt = if purpose.has_empty_phrase {
            Some("it has an empty phrase, which any text contains")
        } else if purpose.only_excludes_text {
            Some(
                "it only excludes a text, so it selects the rows without it (--text takes a leading `-` literally)",
            )
        } else {
            None
        };
        let condition = sql!(
            "{DESTRUCTIVE_SEARCH}({text})",
            DESTRUCTIVE_SEARCH,
            text = Sql::text(&request.search)
        );
        Ok(Self {
            text: Text::searched(&purpose.texts),
            doubt,
            ..Self::within([request.from_us, request.to_us].map(Some), condition)?
        })
    }

    pub(super) fn of_text(request: &DeleteTextRequest) -> Result<Self, Refusal> {
        let text = Text::literal(&request.text)?;
        let rows = Self::within([request.from_us, request.to_us], text.condition())?;
        Ok(Self {
            text: Some(text),
            is_literal: true,
            ..rows
        })
    }

    fn within(range: [Option<i64>; 2], mut condition: Sql) -> Result<Self, Refusal> {
        if let [Some(from), Some(to)] = range
            && from >= to
        {
            return Err(Refusal::Invalid(format!(
                "from, to: {} is not before {}",
                time(from),
                time(to)
            )));
        }
        for (comparison, at_us) in [">=", "<="].into_iter().zip(range) {
            if let Some(at) = at_us.map(time) {
                condition = sql!(
                    "timestamp {comparison} {at} AND {condition}",
                    comparison,
                    condition,
                    at = Sql::text(&at)
                );
            }
        }
        Ok(Self {
            condition,
            range,
            text: None,
            is_literal: false,
            doubt: None,
            after: 0,
            pass: Pass::First(now_us()),
        })
    }

    pub(super) fn is_done(&self) -> bool {
        self.pass == Pass::Done
    }

    /// The text if it selects the rows.
    pub(super) fn secret(&self) -> Option<&Text> {
        self.text.as_ref().filter(|_| self.is_literal)
    }
}

impl Service {
    /// The job for the next rows. The first runs also without any, because alerts may quote the text.
    pub(super) async fn next_matches(
        &self,
        caller: &Caller,
        tenant: &TenantId,
        matching: &mut Matching,
        job: PeerDeleteFilter,
    ) -> Result<Option<PeerDeleteFilter>, Refusal> {
        let mut positions = BTreeSet::new();
        while positions.is_empty() && !matching.is_done() {
            let is_first = matching.after == 0 && matching.pass != Pass::Second;
            // Before and after the query, because rows may enter or leave a dead letter meanwhile.
            positions.extend(self.matches_in_dead_letters(tenant, matching).await?);
            positions.extend(self.next_positions(caller, matching).await?);
            positions.extend(self.matches_in_dead_letters(tenant, matching).await?);
            if is_first && matching.text.is_some() && positions.is_empty() {
                positions.insert(NOWHERE);
            }
        }
        let pattern = matching.text.as_ref().map(Text::pattern);
        Ok((!positions.is_empty()).then(|| PeerDeleteFilter {
            positions: positions.into_iter().collect(),
            pattern: pattern.unwrap_or_default().to_owned(),
            holds_rules: matching.is_literal,
            ..job
        }))
    }

    /// The positions of the next rows, in order.
    async fn next_positions(
        &self,
        caller: &Caller,
        matching: &mut Matching,
    ) -> Result<Vec<u64>, Refusal> {
        let sql = sql!(
            "SELECT place FROM (SELECT CAST(_shard AS BIGINT) * {positions} + _seq AS place FROM events WHERE {condition}) \
             WHERE place > {after} ORDER BY place LIMIT {JOB_ROWS_MAX}",
            JOB_ROWS_MAX,
            positions = DeletedRows::SHARD_POSITIONS,
            condition = matching.condition,
            after = matching.after,
        );
        let mut positions = Vec::new();
        self.each_batch(caller, sql, Vec::new(), |batch| {
            let places = batch.column(0).as_primitive::<Int64Type>().values().iter();
            positions.extend(places.map(|place| place.unsigned_abs()));
        })
        .await?;
        match (positions.get(JOB_ROWS_MAX - 1), matching.pass) {
            (Some(last), _) => matching.after = *last,
            (None, Pass::First(began_us)) if matching.is_literal => {
                let since = Sql::text(&time(began_us - SKEW_US));
                matching.condition = sql!(
                    "{own} AND ingested_at >= {since}",
                    since,
                    own = matching.condition
                );
                (matching.after, matching.pass) = (0, Pass::Second);
            }
            (None, _) => matching.pass = Pass::Done,
        }
        Ok(positions)
    }

    /// Only a text is looked for there, because a search needs a query.
    pub(super) async fn matches_in_dead_letters(
        &self,
        tenant: &TenantId,
        matching: &Matching,
    ) -> Result<Vec<u64>, Refusal> {
        let Some(text) = matching.secret() else {
            return Ok(Vec::new());
        };
        let [from, to] = matching.range;
        let range = from.unwrap_or(i64::MIN)..=to.unwrap_or(i64::MAX);
        let mut matches = |_: u64, row: &Row<'_>| {
            let at_us = row.get(Column::Timestamp).ok().flatten();
            (at_us.and_then(Value::as_int)).is_none_or(|at_us| range.contains(&at_us))
                && text.is_in_row(row)
        };
        let found = self.parts.node.find_in_dead_letters(tenant, &mut matches);
        found.await.map_err(Refusal::unavailable)
    }
}
