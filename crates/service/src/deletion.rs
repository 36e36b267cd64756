//! The deletion of a tenant's rows, and their count.

use std::collections::BTreeSet;
use std::time::Duration;

use arrow::array::{Array as _, AsArray as _, RecordBatch};
use arrow::datatypes::Int64Type;
use futures::{TryFutureExt as _, TryStreamExt as _};
use watershed_access::{Access, Caller, Refusal};
use watershed_query::Param;
use watershed_schema::proto::{self, PeerDeleteFilter, PeerPerson};
use watershed_schema::{Column, DeletedRows};

use crate::Service;
use crate::failure::Failures;
use crate::sql::Statement;

const COUNT_ATTEMPTS: usize = 3;
/// The most actors or persons of one deletion.
const SUBJECTS_MAX: usize = 10_000;
/// The most anonymous ids, and the most sessions, of a person to delete; and of many.
const IDS_MAX: usize = 20_000;
const ALL_IDS_MAX: usize = 200_000;
/// The queries of a deletion read the tenant's whole history.
const QUERY_DEADLINE: Duration = Duration::from_secs(3_600);

/// The rows of a tenant that a caller wants deleted.
#[derive(Clone, Debug)]
pub enum RowsToDelete {
    All,
    /// Values of `actor_id` or `anonymous_id`.
    Actors(Vec<String>),
    /// Values of `person_id`.
    Persons(Vec<String>),
    /// The name of an import.
    Import(String),
}

impl Service {
    /// Deletes rows of the caller's tenant.
    pub async fn delete_rows(
        &self,
        caller: &Caller,
        rows: RowsToDelete,
    ) -> Result<proto::DeleteRowsResponse, Refusal> {
        let audit = |name: &str, ids: &[String]| match ids {
            [id] => caller.audit_detail(name, id.clone()),
            _ => caller.audit_detail(&format!("{name}s"), ids.len()),
        };
        match &rows {
            RowsToDelete::All => caller.audit_detail("actor", None::<String>),
            RowsToDelete::Actors(ids) => audit("actor", ids),
            RowsToDelete::Persons(ids) => audit("person", ids),
            RowsToDelete::Import(name) => caller.audit_detail("import", name.clone()),
        }
        let (filter, failures) = (self.filter(caller, rows).await?, Failures::of(caller));
        if (filter.person.is_some() || filter.is_import) && !self.parts.node.deletes_selections() {
            return Err(Refusal::Unavailable(
                "deleting a person or an import needs release 0.1.2 on all nodes".to_owned(),
            ));
        }
        let mut steps = self.parts.node.delete(filter).await.map_err(|error| {
            tracing::warn!(%error, "a deletion failed");
            Refusal::Unavailable(failures.disclose("the deletion failed", error.to_string()))
        })?;
        let rows: u64 = steps.iter().map(|step| step.rows_removed).sum();
        caller.audit_detail("rows", rows);
        caller.audit_failure(steps.iter().map(|step| &step.failed));
        if !caller.is_operator() {
            // The rewritten files have the rows of other tenants too.
            for step in &mut steps {
                (step.bytes_removed, step.bytes_added) = (0, 0);
                step.failed =
                    failures.disclose("this step failed", std::mem::take(&mut step.failed));
            }
        }
        Ok(proto::DeleteRowsResponse { steps })
    }

    /// The unfinished deletions of the caller's tenant.
    pub fn list_deletions(&self, caller: &Caller) -> Result<proto::ListDeletionsResponse, Refusal> {
        let mut deletions = self
            .parts
            .node
            .deletions(&caller.tenant_for(Access::Admin)?);
        for job in &mut deletions {
            job.failed = Failures::of(caller)
                .disclose("the deletion failed", std::mem::take(&mut job.failed));
        }
        Ok(proto::ListDeletionsResponse { deletions })
    }

    /// Counts what [`Service::delete_rows`] would delete. It uses a query on this node, so that no
    /// other node receives anything that could delete.
    pub async fn count_rows_to_delete(
        &self,
        caller: &Caller,
        rows: RowsToDelete,
    ) -> Result<proto::CountRowsToDeleteResponse, Refusal> {
        let filter = self.filter(caller, rows).await?;
        let in_dead_letters = || {
            let rows = self.parts.node.dead_letter_rows(&filter);
            rows.map_err(Refusal::unavailable)
        };
        for _ in 0..COUNT_ATTEMPTS {
            let dead_letter_rows = in_dead_letters().await?;
            let counted = self.count_by_tier(caller, &filter).await?;
            // Rows that moved into or out of a dead letter meanwhile were counted twice or not at all.
            if in_dead_letters().await? == dead_letter_rows {
                return Ok(proto::CountRowsToDeleteResponse {
                    dead_letter_rows,
                    ..counted
                });
            }
        }
        Err(Refusal::Unavailable(
            "the dead letters keep changing: try again".to_owned(),
        ))
    }

    async fn filter(
        &self,
        caller: &Caller,
        rows: RowsToDelete,
    ) -> Result<PeerDeleteFilter, Refusal> {
        let tenant = caller.tenant_for(Access::Admin)?.as_str().to_owned();
        let is_import = matches!(rows, RowsToDelete::Import(_));
        let (mut ids, person) = match rows {
            RowsToDelete::All => (Vec::new(), None),
            RowsToDelete::Import(name) => (vec![name], None),
            RowsToDelete::Actors(ids) => (checked("actors", ids)?, None),
            RowsToDelete::Persons(ids) => {
                let ids = checked("persons", ids)?;
                let person = Box::pin(self.linked(caller, &ids)).await?;
                (ids, Some(person))
            }
        };
        Ok(PeerDeleteFilter {
            tenant,
            actor: ids.pop().unwrap_or_default(),
            person,
            is_import,
            more_actors: ids,
        })
    }

    /// The anonymous ids that were ever linked to the persons, and their sessions.
    async fn linked(&self, caller: &Caller, persons: &[String]) -> Result<PeerPerson, Refusal> {
        let placeholders = self.engine.placeholders();
        if let Some(id) = persons.iter().find(|id| placeholders.contains(id)) {
            return Err(Refusal::Invalid(format!(
                "person: {id:?} is a placeholder and names no person; its rows can be deleted as an actor's"
            )));
        }
        let (list, limit) = (
            parameters(0, persons.len()),
            ALL_IDS_MAX.min(IDS_MAX * persons.len()),
        );
        let ids = async |what: &str, select: String| {
            let sql = format!("SELECT DISTINCT id FROM ({select}) LIMIT {}", limit + 1);
            let (mut ids, params) = (Vec::new(), persons.iter().map(String::as_str).collect());
            self.each_batch(caller, sql, params, |batch| {
                let found = batch.column(0).as_string::<i32>().iter().flatten();
                ids.extend(found.map(str::to_owned));
            })
            .await?;
            if ids.len() >= limit {
                return Err(Refusal::Invalid(match persons {
                    [id] => format!(
                        "person: {id:?} has {limit} or more {what}, which is the limit; delete it as an actor"
                    ),
                    _ => format!(
                        "persons: they have {limit} or more {what}, which is the limit; delete fewer at a time"
                    ),
                }));
            }
            ids.retain(|id| !placeholders.contains(id));
            ids.sort_unstable();
            Ok(ids)
        };
        // Files without the column are not read.
        let of_persons = |column: &str| {
            format!(
                "SELECT {column} AS id FROM events WHERE {column} IS NOT NULL AND person_id IN ({list})"
            )
        };
        let linked = format!(
            "{} UNION ALL SELECT json_get(data, 'previousId') FROM events \
             WHERE event_type = 'track' AND event_name = 'alias' AND actor_id IN ({list})",
            of_persons("anonymous_id")
        );
        Ok(PeerPerson {
            anonymous_ids: ids("anonymous ids", linked).await?,
            session_ids: ids("sessions", of_persons("session_id")).await?,
            placeholders: placeholders.ids().to_vec(),
        })
    }

    /// A query counts the candidates by the columns that decide, and the selection decides.
    async fn count_by_tier(
        &self,
        caller: &Caller,
        filter: &PeerDeleteFilter,
    ) -> Result<proto::CountRowsToDeleteResponse, Refusal> {
        let rows = DeletedRows::of(filter);
        let (mut candidates, mut params) = (Vec::new(), Vec::new());
        for (key, values) in rows.keys() {
            if values.len() > IDS_MAX {
                candidates.push(format!("{} IS NOT NULL", key.name()));
            } else {
                candidates.push(format!(
                    "{} IN ({})",
                    key.name(),
                    parameters(params.len(), values.len())
                ));
                params.extend(values.iter().map(String::as_str));
            }
        }
        let columns = Vec::from_iter(
            rows.columns()
                .iter()
                .copied()
                .map(Column::name)
                .chain(["_tier"]),
        );
        if candidates.is_empty() {
            candidates.push("true".to_owned());
        }
        let (columns, candidates) = (columns.join(", "), candidates.join(" OR "));
        let sql =
            format!("SELECT count(*), {columns} FROM events WHERE {candidates} GROUP BY {columns}");
        let mut counted = proto::CountRowsToDeleteResponse::default();
        self.each_batch(caller, sql, params, |batch| {
            let counts = batch.column(0).as_primitive::<Int64Type>().values();
            for (row, count) in counts.iter().enumerate() {
                let text = |name: &str| {
                    let texts = batch.column_by_name(name)?.as_string::<i32>();
                    texts.is_valid(row).then(|| texts.value(row))
                };
                if rows.matches(|column| text(column.name())) {
                    match text("_tier") {
                        Some("lake") => counted.lake_rows += count.unsigned_abs(),
                        _ => counted.hot_rows += count.unsigned_abs(),
                    }
                }
            }
        })
        .await?;
        Ok(counted)
    }

    async fn each_batch(
        &self,
        caller: &Caller,
        sql: String,
        params: Vec<&str>,
        mut take: impl FnMut(&RecordBatch),
    ) -> Result<(), Refusal> {
        let statement = Statement {
            sql,
            params: params
                .into_iter()
                .map(|text| Param::Text(text.to_owned()))
                .collect(),
            ..Statement::default()
        };
        let patient = self.with_engine((*self.engine).clone().with_deadline(QUERY_DEADLINE));
        let mut batches = patient.execute(caller, statement).await?.batches;
        while let Some(batch) = batches.try_next().await? {
            take(&batch);
        }
        Ok(())
    }
}

/// `$3, $4` for two parameters after two others.
fn parameters(before: usize, count: usize) -> String {
    Vec::from_iter((before + 1..=before + count).map(|at| format!("${at}"))).join(", ")
}

/// The distinct ids in order. No id, or an empty one, would select all rows.
fn checked(field: &str, ids: Vec<String>) -> Result<Vec<String>, Refusal> {
    let ids = BTreeSet::from_iter(ids);
    if ids.first().is_none_or(String::is_empty) {
        return Err(Refusal::Invalid(format!(
            "{field}: an id must not be empty"
        )));
    }
    if ids.len() > SUBJECTS_MAX {
        return Err(Refusal::Invalid(format!(
            "{field}: has {} ids, limit {SUBJECTS_MAX}",
            ids.len()
        )));
    }
    Ok(ids.into_iter().collect())
}
