//! The deletion of a tenant's rows, and their count.

mod matching;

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
use matching::Matching;

const COUNT_ATTEMPTS: usize = 3;
/// The most actors or persons of one deletion.
const SUBJECTS_MAX: usize = 10_000;
/// The most anonymous ids, sessions and traces, each, of one job. More take several jobs.
const PAGE_IDS_MAX: usize = 200_000;
const PAGE_BYTES_MAX: usize = 16 << 20;
/// The most ids that a statement names, and their bytes.
const IDS_MAX: usize = 20_000;
const ID_BYTES_MAX: usize = 2 << 20;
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
    /// The same, with the rows of their traces that name no person.
    PersonsWithTraces(Vec<String>),
    /// The name of an import.
    Import(String),
    /// Those that a search finds.
    Matching(proto::DeleteMatchingRequest),
}

/// The jobs of a deletion that are left. A public key can link any number of ids to a
/// person, so those that do not fit into one job are deleted before the person's own rows and links.
struct Jobs {
    last: Option<PeerDeleteFilter>,
    /// For persons: their ids, and the last trace, session and anonymous id that a job has had.
    persons: Vec<String>,
    /// `None` if their traces stay.
    after_trace: Option<String>,
    after_session: String,
    after_device: String,
    matching: Option<Matching>,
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
            RowsToDelete::PersonsWithTraces(ids) => {
                audit("person", ids);
                caller.audit_detail("traces", true);
            }
            RowsToDelete::Import(name) => caller.audit_detail("import", name.clone()),
            // The search may name the secret that is to be deleted.
            RowsToDelete::Matching(request) => caller.audit_detail(
                "search_range",
                [request.from_us, request.to_us]
                    .map(watershed_reports::time)
                    .to_vec(),
            ),
        }
        let (mut jobs, failures) = (self.jobs(caller, rows)?, Failures::of(caller));
        if jobs.after_trace.is_some() && !self.parts.node.deletes_traces() {
            return Err(Refusal::Unavailable(
                "deleting the traces of a person needs release 0.1.3 on all nodes".to_owned(),
            ));
        }
        if jobs.matching.is_some() && !self.parts.node.has_policies() {
            return Err(Refusal::Unavailable(
                "deleting by a search needs release 0.1.3 on all nodes".to_owned(),
            ));
        }
        let mut steps = Vec::<proto::UpkeepStep>::new();
        while steps.iter().all(|step| step.failed.is_empty())
            && let Some(filter) = Box::pin(self.next_job(caller, &mut jobs)).await?
        {
            if (filter.person.is_some() || filter.is_import)
                && !self.parts.node.deletes_selections()
            {
                return Err(Refusal::Unavailable(
                    "deleting a person or an import needs release 0.1.2 on all nodes".to_owned(),
                ));
            }
            steps.extend(self.parts.node.delete(filter).await.map_err(|error| {
                tracing::warn!(%error, "a deletion failed");
                Refusal::Unavailable(failures.disclose("the deletion failed", error.to_string()))
            })?);
        }
        if let (Some(step), Some(_)) = (steps.last_mut(), jobs.last) {
            step.failed += "; repeat the deletion afterwards, because this was only its first part";
        }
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
        let mut jobs = self.jobs(caller, rows)?;
        if let Some(matching) = &jobs.matching {
            return self.count_matching(caller, matching).await;
        }
        let mut total = proto::CountRowsToDeleteResponse::default();
        while let Some(filter) = Box::pin(self.next_job(caller, &mut jobs)).await? {
            let counted = self.count_job(caller, &filter).await?;
            total.hot_rows += counted.hot_rows;
            total.lake_rows += counted.lake_rows;
            total.dead_letter_rows += counted.dead_letter_rows;
        }
        if !jobs.persons.is_empty() {
            Box::pin(self.count_what_stays(caller, &jobs, &mut total)).await?;
        }
        Ok(total)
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
                traces_of(&list)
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

    async fn count_job(
        &self,
        caller: &Caller,
        filter: &PeerDeleteFilter,
    ) -> Result<proto::CountRowsToDeleteResponse, Refusal> {
        let in_dead_letters = || {
            let rows = self.parts.node.dead_letter_rows(filter);
            rows.map_err(Refusal::unavailable)
        };
        for _ in 0..COUNT_ATTEMPTS {
            let dead_letter_rows = in_dead_letters().await?;
            let counted = self.count_by_tier(caller, filter).await?;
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

    fn jobs(&self, caller: &Caller, rows: RowsToDelete) -> Result<Jobs, Refusal> {
        let tenant = caller.tenant_for(Access::Admin)?.as_str().to_owned();
        let is_import = matches!(rows, RowsToDelete::Import(_));
        let has_traces = matches!(rows, RowsToDelete::PersonsWithTraces(_));
        let mut matching = None;
        let (mut ids, persons) = match rows {
            RowsToDelete::Matching(request) => {
                matching = Some(Matching::new(&request)?);
                // No row has this actor. Without one, a filter that lost its positions would select all rows.
                (vec![uuid::Uuid::new_v4().to_string()], Vec::new())
            }
            RowsToDelete::All => Default::default(),
            RowsToDelete::Import(name) => (vec![name], Vec::new()),
            RowsToDelete::Actors(ids) => (checked("actors", ids)?, Vec::new()),
            RowsToDelete::Persons(ids) | RowsToDelete::PersonsWithTraces(ids) => {
                checked("persons", ids).map(|ids| (ids.clone(), ids))?
            }
        };
        if let Some(id) = (persons.iter()).find(|id| self.engine.placeholders().contains(id)) {
            return Err(Refusal::Invalid(format!(
                "person: {id:?} is a placeholder and names no person; its rows can be deleted as an actor's"
            )));
        }
        let last = PeerDeleteFilter {
            tenant,
            actor: ids.pop().unwrap_or_default(),
            person: None,
            is_import,
            more_actors: ids,
            positions: Vec::new(),
        };
        Ok(Jobs {
            last: Some(last),
            persons,
            after_trace: has_traces.then(String::new),
            after_session: String::new(),
            after_device: String::new(),
            matching,
        })
    }

    /// For persons, a job has their sessions and the anonymous ids that were ever linked to them.
    async fn next_job(
        &self,
        caller: &Caller,
        jobs: &mut Jobs,
    ) -> Result<Option<PeerDeleteFilter>, Refusal> {
        if let Some((matching, last)) = jobs.matching.as_mut().zip(jobs.last.clone()) {
            let positions = self.next_positions(caller, matching).await?;
            jobs.last.take_if(|_| matching.is_done());
            return Ok((!positions.is_empty()).then_some(PeerDeleteFilter { positions, ..last }));
        }
        let Some(last) = jobs.last.as_ref().filter(|_| !jobs.persons.is_empty()) else {
            return Ok(jobs.last.take());
        };
        let (tenant, list) = (last.tenant.clone(), parameters(1, jobs.persons.len()));
        // Files without the column are not read.
        let of_persons = |column: &str| {
            format!(
                "SELECT {column} AS id FROM events WHERE {column} IS NOT NULL AND person_id IN ({list})"
            )
        };
        let linked = format!(
            "{} UNION ALL {}",
            of_persons("anonymous_id"),
            previous_ids_of(&list)
        );
        let mut person = PeerPerson {
            placeholders: self.engine.placeholders().ids().to_vec(),
            ..PeerPerson::default()
        };
        // Traces are also found through sessions, and both through the rows of anonymous ids.
        let (sessions, mut has_more) = (of_persons("session_id"), false);
        for (select, ids, after) in [
            (
                traces_of(&list),
                &mut person.trace_ids,
                jobs.after_trace.as_mut(),
            ),
            (
                sessions,
                &mut person.session_ids,
                Some(&mut jobs.after_session),
            ),
            (
                linked,
                &mut person.anonymous_ids,
                Some(&mut jobs.after_device),
            ),
        ] {
            if !has_more && let Some(after) = after {
                (*ids, has_more) = self.page(caller, &select, &jobs.persons, after).await?;
            }
        }
        let part = || PeerDeleteFilter {
            tenant,
            // No row has this user.
            actor: uuid::Uuid::new_v4().to_string(),
            ..PeerDeleteFilter::default()
        };
        Ok(Some(PeerDeleteFilter {
            person: Some(person),
            ..jobs.last.take_if(|_| !has_more).unwrap_or_else(part)
        }))
    }

    /// The next ids of a statement, in order, and whether there are more.
    async fn page(
        &self,
        caller: &Caller,
        select: &str,
        persons: &[String],
        after: &mut String,
    ) -> Result<(Vec<String>, bool), Refusal> {
        let sql = format!(
            "SELECT DISTINCT id FROM ({select}) WHERE id > $1 ORDER BY id LIMIT {}",
            PAGE_IDS_MAX + 1
        );
        let params = [&*after]
            .into_iter()
            .chain(persons)
            .map(String::as_str)
            .collect();
        let (mut ids, mut bytes, mut has_more) = (Vec::new(), 0, false);
        self.each_batch(caller, sql, params, |batch| {
            for id in batch.column(0).as_string::<i32>().iter().flatten() {
                has_more |= ids.len() == PAGE_IDS_MAX || bytes > PAGE_BYTES_MAX;
                bytes += id.len();
                ids.extend((!has_more).then(|| id.to_owned()));
            }
        })
        .await?;
        if let Some(last) = ids.last() {
            after.clone_from(last);
        }
        ids.retain(|id| !self.engine.placeholders().contains(id));
        Ok((ids, has_more))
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
            if values.len() > IDS_MAX
                || values.iter().map(String::len).sum::<usize>() > ID_BYTES_MAX
            {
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

/// The traces that have a row of these persons, or a row without a person in one of their sessions.
fn traces_of(persons: &str) -> String {
    format!(
        "SELECT trace_id AS id FROM events WHERE trace_id IS NOT NULL AND person_id IN ({persons}) \
         UNION ALL SELECT trace_id FROM events WHERE trace_id IS NOT NULL AND person_id IS NULL AND session_id IN \
         (SELECT session_id FROM events WHERE session_id IS NOT NULL AND person_id IN ({persons}))"
    )
}

fn previous_ids_of(users: &str) -> String {
    format!(
        "SELECT json_get(data, 'previousId') FROM events \
         WHERE event_type = 'track' AND event_name = 'alias' AND actor_id IN ({users})"
    )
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
