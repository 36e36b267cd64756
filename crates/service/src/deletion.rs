//! The deletion of a tenant's rows, and their count.

use arrow::array::{Array as _, AsArray as _, RecordBatch};
use arrow::datatypes::Int64Type;
use futures::{TryFutureExt as _, TryStreamExt as _};
use watershed_access::{Access, Caller, Refusal};
use watershed_query::Param;
use watershed_schema::proto::{self, PeerDeleteFilter, PeerPerson};
use watershed_schema::{Column, Selection};

use crate::Service;
use crate::failure::Failures;
use crate::sql::Statement;

const COUNT_ATTEMPTS: usize = 3;
/// The most anonymous ids, and the most sessions, of a person to delete.
const IDS_MAX: usize = 20_000;

/// The rows of a tenant that a caller wants deleted.
#[derive(Clone, Debug)]
pub enum RowsToDelete {
    All,
    /// An `actor_id` or an `anonymous_id`.
    Actor(String),
    /// A `person_id`.
    Person(String),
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
        match &rows {
            RowsToDelete::All => caller.audit_detail("actor", None::<String>),
            RowsToDelete::Actor(id) => caller.audit_detail("actor", id.clone()),
            RowsToDelete::Person(id) => caller.audit_detail("person", id.clone()),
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
        let (actor, person) = match rows {
            RowsToDelete::All => (String::new(), None),
            RowsToDelete::Actor(id) | RowsToDelete::Import(id) => (id, None),
            RowsToDelete::Person(id) => {
                let person = Box::pin(self.person(caller, &id)).await?;
                (id, Some(person))
            }
        };
        Ok(PeerDeleteFilter {
            tenant,
            actor,
            person,
            is_import,
        })
    }

    /// The anonymous ids that were ever linked to a person, and their sessions.
    async fn person(&self, caller: &Caller, id: &str) -> Result<PeerPerson, Refusal> {
        let placeholders = self.engine.placeholders();
        if placeholders.contains(id) {
            return Err(Refusal::Invalid(format!(
                "person: {id:?} is a placeholder and names no person; its rows can be deleted as an actor's"
            )));
        }
        let ids = async |what: &str, select: &str| {
            let sql = format!("SELECT DISTINCT id FROM ({select}) LIMIT {}", IDS_MAX + 1);
            let mut ids = Vec::new();
            self.each_batch(caller, sql, vec![id], |batch| {
                let found = batch.column(0).as_string::<i32>().iter().flatten();
                ids.extend(found.map(str::to_owned));
            })
            .await?;
            if ids.len() >= IDS_MAX {
                return Err(Refusal::Invalid(format!(
                    "person: {id:?} has {IDS_MAX} or more {what}, which is the limit; delete it as an actor"
                )));
            }
            ids.retain(|id| !placeholders.contains(id));
            Ok(ids)
        };
        let linked = "SELECT anonymous_id AS id FROM events WHERE person_id = $1 UNION ALL \
            SELECT json_get(data, 'previousId') FROM events \
            WHERE event_type = 'track' AND event_name = 'alias' AND actor_id = $1";
        let sessions = "SELECT session_id AS id FROM events WHERE person_id = $1";
        Ok(PeerPerson {
            anonymous_ids: ids("anonymous ids", linked).await?,
            session_ids: ids("sessions", sessions).await?,
            placeholders: placeholders.ids().to_vec(),
        })
    }

    /// A query counts the candidates by the columns that decide, and the selections decide.
    async fn count_by_tier(
        &self,
        caller: &Caller,
        filter: &PeerDeleteFilter,
    ) -> Result<proto::CountRowsToDeleteResponse, Refusal> {
        let selections = Selection::all_of(filter);
        let (mut columns, mut candidates, mut params) = (Vec::new(), Vec::new(), Vec::new());
        for rows in &selections {
            let first = params.len() + 1;
            params.extend(rows.values());
            let list = Vec::from_iter((first..=params.len()).map(|at| format!("${at}"))).join(", ");
            let keys = rows.keys().iter().filter(|_| !list.is_empty());
            candidates.extend(keys.map(|key| format!("{} IN ({list})", key.name())));
            columns.extend(rows.columns().iter().copied().map(Column::name));
        }
        columns.push("_tier");
        columns.sort_unstable();
        columns.dedup();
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
                if (selections.iter()).any(|rows| rows.matches(|column| text(column.name()))) {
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
        let mut batches = self.execute(caller, statement).await?.batches;
        while let Some(batch) = batches.try_next().await? {
            take(&batch);
        }
        Ok(())
    }
}
