//! The preview of a deletion, from the same jobs and the same tests of rows.

use std::collections::{BTreeMap, BTreeSet};

use arrow::array::AsArray as _;
use arrow::datatypes::Int64Type;
use watershed_access::{Caller, Refusal};
use watershed_reports::time;
use watershed_schema::proto::{self, DeletionPreview, Loss, PeerDeleteFilter};
use watershed_schema::{Column, DeletedRows, Row, TenantId, Value};
use watershed_supervision::boxed;

use super::RowsToDelete;
use super::jobs::{Jobs, parameters, previous_ids_of};
use super::matching::Matching;
use super::text::{self, Text};
use crate::Service;
use crate::loss::{self, Candidates, Texts};

const COUNT_ATTEMPTS: usize = 3;
/// The most ids that a statement names, and their bytes.
const IDS_MAX: usize = 20_000;
const ID_BYTES_MAX: usize = 2 << 20;
/// The rows that are read to find the columns in which the text of a search stays.
const ROWS_LEFT_MAX: usize = 10_000;
const TIER: &str = "_tier";
/// The columns in which a listed person or actor is found.
const IDS: [Column; 2] = [Column::ActorId, Column::AnonymousId];

/// The rows of one job.
#[derive(Default)]
struct Found {
    loss: Loss,
    lake_rows: u64,
    dead_letter_rows: u64,
}

impl Service {
    /// Describes what [`Service::delete_rows`] would delete. It uses queries on this node, so that no
    /// other node receives anything that could delete.
    #[boxed]
    pub async fn preview_deletion(
        &self,
        caller: &Caller,
        rows: RowsToDelete,
    ) -> Result<DeletionPreview, Refusal> {
        let mut unmatched = match &rows {
            RowsToDelete::Actors(ids)
            | RowsToDelete::Persons(ids)
            | RowsToDelete::PersonsWithTraces(ids) => BTreeSet::from_iter(ids.iter().cloned()),
            _ => BTreeSet::new(),
        };
        let (mut jobs, mut preview) = (self.jobs(caller, rows)?, DeletionPreview::default());
        let (tenant, mut parts) = (self.reader(caller).await?, Vec::new());
        if let Some(matching) = &jobs.matching {
            parts.push(Box::pin(self.found_matching(caller, &tenant, matching)).await?);
            preview.text_left = Box::pin(self.text_left(caller, matching)).await?;
            preview.needs_confirmation = matching.doubt.unwrap_or_default().to_owned();
        } else {
            while let Some(job) = Box::pin(self.next_job(caller, &mut jobs)).await? {
                parts.push(Box::pin(self.found_by(caller, &tenant, &job, &mut unmatched)).await?);
            }
        }
        let (mut counts, mut loss) = (proto::CountRowsToDeleteResponse::default(), Loss::default());
        for found in parts {
            counts.lake_rows += found.lake_rows;
            counts.hot_rows += found.loss.rows - found.lake_rows;
            counts.dead_letter_rows += found.dead_letter_rows;
            loss::add(&mut loss, found.loss);
        }
        if !jobs.persons.is_empty() {
            Box::pin(self.count_what_stays(caller, &jobs, &mut counts)).await?;
        }
        Ok(DeletionPreview {
            counts: Some(counts),
            loss: Some(loss),
            unmatched_ids: unmatched.into_iter().collect(),
            ..preview
        })
    }

    /// The counts of that preview.
    #[boxed]
    pub async fn count_rows_to_delete(
        &self,
        caller: &Caller,
        rows: RowsToDelete,
    ) -> Result<proto::CountRowsToDeleteResponse, Refusal> {
        let preview = self.preview_deletion(caller, rows).await?;
        Ok(preview.counts.unwrap_or_default())
    }

    async fn count_what_stays(
        &self,
        caller: &Caller,
        jobs: &Jobs,
        total: &mut proto::CountRowsToDeleteResponse,
    ) -> Result<(), Refusal> {
        let list = parameters(0, jobs.persons.len());
        let params = || jobs.persons.iter().map(String::as_str).collect();
        if jobs.after_trace.is_none() {
            let sql = format!(
                "SELECT count(*) FROM events WHERE person_id IS NULL AND event_type <> 'replay' AND trace_id IN ({})",
                self.traces_of(&list)
            );
            self.each_batch(caller, sql, params(), |batch| {
                let counts = batch.column(0).as_primitive::<Int64Type>().values().iter();
                total.trace_rows_left += counts.map(|count| count.unsigned_abs()).sum::<u64>();
            })
            .await?;
        }
        let sql = format!(
            "SELECT DISTINCT actor_id FROM events WHERE actor_id IS NOT NULL AND actor_id NOT IN ({list}) \
             AND person_id = actor_id AND actor_id IN ({}) ORDER BY 1 LIMIT 20",
            previous_ids_of(&list)
        );
        self.each_batch(caller, sql, params(), |batch| {
            let users = batch.column(0).as_string::<i32>().iter().flatten();
            total.users_left.extend(users.map(str::to_owned));
        })
        .await
    }

    async fn found_matching(
        &self,
        caller: &Caller,
        tenant: &TenantId,
        matching: &Matching,
    ) -> Result<Found, Refusal> {
        let candidates = Candidates {
            condition: &matching.condition,
            columns: &[TIER],
            secret: matching.secret().map(Text::pattern),
            ..Candidates::default()
        };
        let mut lake_rows = 0;
        let mut count = |row: Texts<'_>, rows: u64| lake_rows += in_lake(row, rows);
        let patient = self.patient();
        let loss = (patient.loss_among(caller, tenant, &candidates, None, &mut count)).await?;
        Ok(Found {
            loss,
            lake_rows,
            dead_letter_rows: self.matches_in_dead_letters(tenant, matching).await?.len() as u64,
        })
    }

    /// The columns that have the text of a search in rows that it leaves, from its start on.
    async fn text_left(
        &self,
        caller: &Caller,
        matching: &Matching,
    ) -> Result<BTreeMap<String, u64>, Refusal> {
        let mut left = BTreeMap::new();
        let (Some(text), Some(from_us), false) =
            (&matching.text, matching.range[0], matching.is_literal)
        else {
            return Ok(left);
        };
        let sql = format!(
            "SELECT {} FROM events WHERE timestamp >= '{}' AND {} AND ({}) IS NOT TRUE LIMIT {ROWS_LEFT_MAX}",
            Vec::from_iter(text::columns().map(text::as_text)).join(", "),
            time(from_us),
            text.condition(),
            matching.condition,
        );
        self.each_batch(caller, sql, Vec::new(), |batch| {
            for (column, values) in text::columns().zip(batch.columns()) {
                let values = (0..values.len()).filter_map(|row| loss::text_at(values, row));
                for _ in values.filter(|value| text.is_in(value.as_bytes())) {
                    *left.entry(column.name().to_owned()).or_default() += 1;
                }
            }
        })
        .await?;
        Ok(left)
    }

    /// The rows of a job. The ids that they have are removed from `unmatched`.
    async fn found_by(
        &self,
        caller: &Caller,
        tenant: &TenantId,
        job: &PeerDeleteFilter,
        unmatched: &mut BTreeSet<String>,
    ) -> Result<Found, Refusal> {
        let rows = DeletedRows::of(job);
        for _ in 0..COUNT_ATTEMPTS {
            let before = self.in_dead_letters(tenant, &rows, unmatched).await?;
            let found = self
                .found_by_query(caller, tenant, &rows, unmatched)
                .await?;
            // Rows that moved into or out of a dead letter meanwhile were counted twice or not at all.
            if self.in_dead_letters(tenant, &rows, unmatched).await? == before {
                return Ok(Found {
                    dead_letter_rows: before,
                    ..found
                });
            }
        }
        Err(Refusal::Unavailable(
            "the dead letters keep changing: try again".to_owned(),
        ))
    }

    async fn in_dead_letters(
        &self,
        tenant: &TenantId,
        rows: &DeletedRows,
        unmatched: &mut BTreeSet<String>,
    ) -> Result<u64, Refusal> {
        let mut matches = |position: u64, row: &Row<'_>| {
            let is_selected = rows.matches_row(position, row);
            let ids = IDS.map(|column| row.get(column).ok().flatten().and_then(Value::as_str));
            for id in ids.into_iter().flatten().filter(|_| is_selected) {
                unmatched.remove(id);
            }
            is_selected
        };
        let found = self.parts.node.find_in_dead_letters(tenant, &mut matches);
        Ok(found.await.map_err(Refusal::unavailable)?.len() as u64)
    }

    /// A query finds the candidates with the columns that decide, and the selection decides.
    async fn found_by_query(
        &self,
        caller: &Caller,
        tenant: &TenantId,
        rows: &DeletedRows,
        unmatched: &mut BTreeSet<String>,
    ) -> Result<Found, Refusal> {
        let (mut any, mut params) = (Vec::new(), Vec::new());
        for (key, values) in rows.keys() {
            if values.len() > IDS_MAX
                || values.iter().map(String::len).sum::<usize>() > ID_BYTES_MAX
            {
                any.push(format!("{} IS NOT NULL", key.name()));
            } else {
                let list = parameters(params.len(), values.len());
                any.push(format!("{} IN ({list})", key.name()));
                params.extend(values.iter().map(String::as_str));
            }
        }
        let condition = if any.is_empty() {
            "true".to_owned()
        } else {
            any.join(" OR ")
        };
        let names = rows.columns().iter().copied().map(Column::name);
        let columns = Vec::from_iter(names.chain([TIER]));
        let candidates = Candidates {
            condition: &condition,
            params: &params,
            columns: &columns,
            secret: None,
        };
        let test = |row: Texts<'_>| rows.matches(|column| row.get(column.name()));
        let mut lake_rows = 0;
        let mut count = |row: Texts<'_>, rows: u64| {
            lake_rows += in_lake(row, rows);
            for id in IDS.into_iter().filter_map(|column| row.get(column.name())) {
                unmatched.remove(id);
            }
        };
        let patient = self.patient();
        let loss = patient.loss_among(caller, tenant, &candidates, Some(&test), &mut count);
        Ok(Found {
            loss: loss.await?,
            lake_rows,
            dead_letter_rows: 0,
        })
    }
}

fn in_lake(row: Texts<'_>, rows: u64) -> u64 {
    if row.get(TIER) == Some("lake") {
        rows
    } else {
        0
    }
}
