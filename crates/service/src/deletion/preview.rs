//! The preview of a deletion, from the same jobs and the same tests of rows.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use arrow::array::AsArray as _;
use watershed_access::{Caller, Refusal};
use watershed_reports::time;
use watershed_schema::proto::{self, DeletionPreview, Loss, PeerDeleteFilter, PersonRows};
use watershed_schema::sql::Sql;
use watershed_schema::{Column, DeletedRows, Row, TenantId, Value, sql};
use watershed_supervision::boxed;

use super::RowsToDelete;
use super::matching::Matching;
use super::persons::{Persons, parameters, previous_ids_of};
use super::text::{self, Text};
use crate::Service;
use crate::loss::{self, Candidates, Texts};

const COUNT_ATTEMPTS: usize = 3;
/// The most ids that a statement names, and their bytes.
const IDS_MAX: usize = 20_000;
const ID_BYTES_MAX: usize = 2 << 20;
/// The rows that are read to find the columns that have a text.
const TEXT_ROWS_MAX: u64 = 10_000;
const PERSONS_MAX: usize = 20;
/// The rows of further persons are only in the totals.
const COUNTED_PERSONS_MAX: usize = 20_000;
const PERSON: &str = "person_id";
const TIER: &str = "_tier";
/// The columns in which a listed person or actor is found.
const IDS: [Column; 2] = [Column::ActorId, Column::AnonymousId];

/// The rows of one job.
#[derive(Default)]
struct Found {
    loss: Loss,
    lake_rows: u64,
    dead_letter_rows: u64,
    /// The rows of `loss` by `person_id`, if ids of persons or actors select them.
    persons: BTreeMap<String, u64>,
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
            let found = Box::pin(self.found_matching(caller, &tenant, matching)).await?;
            let rows = found.loss.rows;
            Box::pin(self.add_columns(caller, matching, rows, &mut preview)).await?;
            parts.push(found);
            preview.needs_confirmation = matching.doubt.unwrap_or_default().to_owned();
        } else {
            while let Some(job) = Box::pin(self.next_job(caller, &mut jobs)).await? {
                parts.push(Box::pin(self.found_by(caller, &tenant, &job, &mut unmatched)).await?);
            }
        }
        let (mut counts, mut loss) = (proto::CountRowsToDeleteResponse::default(), Loss::default());
        let mut by_person = BTreeMap::<_, u64>::new();
        for found in parts {
            counts.lake_rows += found.lake_rows;
            counts.hot_rows += found.loss.rows - found.lake_rows;
            counts.dead_letter_rows += found.dead_letter_rows;
            loss::add(&mut loss, found.loss);
            for (person, rows) in found.persons {
                *by_person.entry(person).or_default() += rows;
            }
        }
        let by_person = by_person.into_iter();
        preview.persons =
            Vec::from_iter(by_person.map(|(person, rows)| PersonRows { person, rows }));
        preview.persons.sort_by_key(|one| Reverse(one.rows));
        preview.persons.truncate(PERSONS_MAX);
        (preview.counts, preview.loss) = (Some(counts), Some(loss));
        preview.unmatched_ids = unmatched.into_iter().collect();
        if let Some(persons) = jobs.persons {
            Box::pin(self.add_what_stays(caller, persons, &mut preview)).await?;
        }
        Ok(preview)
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

    async fn add_what_stays(
        &self,
        caller: &Caller,
        mut persons: Persons,
        preview: &mut DeletionPreview,
    ) -> Result<(), Refusal> {
        let total = preview.counts.get_or_insert_default();
        if !persons.with_traces {
            self.count_traces(caller, &mut persons).await?;
            total.trace_rows_left = persons.trace_rows;
        }
        let list = parameters(0, persons.ids.len());
        let params = persons.ids.iter().map(String::as_str).collect();
        let sql = sql!(
            "SELECT DISTINCT actor_id FROM events WHERE actor_id IS NOT NULL AND actor_id NOT IN ({list}) \
             AND person_id = actor_id AND actor_id IN ({previous}) ORDER BY 1 LIMIT 20",
            list,
            previous = previous_ids_of(&list)
        );
        self.each_batch(caller, sql, params, |batch| {
            let users = batch.column(0).as_string::<i32>().iter().flatten();
            total.users_left.extend(users.map(str::to_owned));
        })
        .await?;
        if !preview.unmatched_ids.is_empty() {
            let mut linked = self.owners(caller, &preview.unmatched_ids).await?;
            linked.retain(|_, owner| !persons.has(owner));
            preview.unmatched_ids.retain(|id| !linked.contains_key(id));
            preview.linked_ids = linked;
        }
        preview.shared = persons.into_shared();
        Ok(())
    }

    async fn found_matching(
        &self,
        caller: &Caller,
        tenant: &TenantId,
        matching: &Matching,
    ) -> Result<Found, Refusal> {
        let candidates = Candidates {
            condition: matching.condition.clone(),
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
            ..Found::default()
        })
    }

    /// Adds the columns that have a text in its `rows`, or the text of a search in rows that it leaves,
    /// from its start on.
    async fn add_columns(
        &self,
        caller: &Caller,
        matching: &Matching,
        rows: u64,
        preview: &mut DeletionPreview,
    ) -> Result<(), Refusal> {
        let Some(text) = &matching.text else {
            return Ok(());
        };
        let selected = &matching.condition;
        let (columns, condition, limit) = match matching.range[0] {
            // A scan ends at its limit, so that is no more than the rows that it can find.
            _ if matching.is_literal => (&mut preview.text_found, selected.clone(), rows),
            Some(from_us) => {
                let (from, has_text) = (Sql::text(&time(from_us)), text.condition());
                let stays = sql!(
                    "timestamp >= {from} AND {has_text} AND ({selected}) IS NOT TRUE",
                    from,
                    has_text,
                    selected
                );
                (&mut preview.text_left, stays, TEXT_ROWS_MAX)
            }
            None => return Ok(()),
        };
        let sql = sql!(
            "SELECT {texts} FROM events WHERE {condition} LIMIT {limit}",
            condition,
            texts = Sql::join(text::columns().map(text::as_text), ", "),
            limit = limit.min(TEXT_ROWS_MAX),
        );
        self.each_batch(caller, sql, Vec::new(), |batch| {
            for (column, values) in text::columns().zip(batch.columns()) {
                let values = (0..values.len()).filter_map(|row| loss::text_at(values, row));
                for _ in values.filter(|value| text.is_in(value.as_bytes())) {
                    *columns.entry(column.name().to_owned()).or_default() += 1;
                }
            }
        })
        .await
    }

    /// Whether two selections of the same ids differ in a stored row or in a dead letter.
    pub(super) async fn differ(
        &self,
        caller: &Caller,
        tenant: &TenantId,
        [one, other]: [&DeletedRows; 2],
    ) -> Result<bool, Refusal> {
        let mut in_dead_letter = |position: u64, row: &Row<'_>| {
            one.matches_row(position, row) != other.matches_row(position, row)
        };
        let found = self
            .parts
            .node
            .find_in_dead_letters(tenant, &mut in_dead_letter);
        let found = found.await.map_err(Refusal::unavailable)?;
        let test = |row: Texts<'_>| is_selected(one, row) != is_selected(other, row);
        let none = &mut BTreeSet::new();
        let stored = self
            .found_by_query(caller, tenant, one, &test, none)
            .await?;
        Ok(stored.loss.rows > 0 || !found.is_empty())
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
        let test = |row: Texts<'_>| is_selected(&rows, row);
        for _ in 0..COUNT_ATTEMPTS {
            let before = self.in_dead_letters(tenant, &rows, unmatched).await?;
            let found = self
                .found_by_query(caller, tenant, &rows, &test, unmatched)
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
            let is_found = rows.matches_row(position, row);
            let ids = IDS.map(|column| row.get(column).ok().flatten().and_then(Value::as_str));
            for id in ids.into_iter().flatten().filter(|_| is_found) {
                unmatched.remove(id);
            }
            is_found
        };
        let found = self.parts.node.find_in_dead_letters(tenant, &mut matches);
        Ok(found.await.map_err(Refusal::unavailable)?.len() as u64)
    }

    /// A query finds the candidates of a selection with the columns that decide, and the test decides.
    async fn found_by_query(
        &self,
        caller: &Caller,
        tenant: &TenantId,
        rows: &DeletedRows,
        test: &(dyn Fn(Texts<'_>) -> bool + Sync),
        unmatched: &mut BTreeSet<String>,
    ) -> Result<Found, Refusal> {
        let (mut any, mut params) = (Vec::new(), Vec::new());
        for (key, values) in rows.keys() {
            if values.len() > IDS_MAX
                || values.iter().map(String::len).sum::<usize>() > ID_BYTES_MAX
            {
                any.push(sql!("{key} IS NOT NULL", key = key.name()));
            } else {
                let list = parameters(params.len(), values.len());
                any.push(sql!("{key} IN ({list})", list, key = key.name()));
                params.extend(values.iter().map(String::as_str));
            }
        }
        let condition = if any.is_empty() {
            "true".into()
        } else {
            Sql::join(any, " OR ")
        };
        let names = rows.columns().iter().copied().map(Column::name);
        let person = rows.columns().contains(&Column::ActorId).then_some(PERSON);
        let columns = Vec::from_iter(names.chain([TIER]).chain(person));
        let candidates = Candidates {
            condition,
            params: &params,
            columns: &columns,
            secret: None,
        };
        let (mut lake_rows, mut persons) = (0, BTreeMap::<String, u64>::new());
        let mut count = |row: Texts<'_>, rows: u64| {
            lake_rows += in_lake(row, rows);
            if let Some(id) = person.map(|column| row.get(column).unwrap_or_default())
                && (persons.len() < COUNTED_PERSONS_MAX || persons.contains_key(id))
            {
                *persons.entry(id.to_owned()).or_default() += rows;
            }
            for id in IDS.into_iter().filter_map(|column| row.get(column.name())) {
                unmatched.remove(id);
            }
        };
        let patient = self.patient();
        let loss = patient.loss_among(caller, tenant, &candidates, Some(test), &mut count);
        Ok(Found {
            loss: loss.await?,
            lake_rows,
            dead_letter_rows: 0,
            persons,
        })
    }
}

fn is_selected(rows: &DeletedRows, row: Texts<'_>) -> bool {
    rows.matches(|column| row.get(column.name()))
}

fn in_lake(row: Texts<'_>, rows: u64) -> u64 {
    if row.get(TIER) == Some("lake") {
        rows
    } else {
        0
    }
}
