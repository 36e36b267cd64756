//! The deletion of a tenant's rows.

mod alert_states;
mod jobs;
mod matching;
mod persons;
mod preview;
mod text;

use std::time::Duration;

use arrow::array::RecordBatch;
use futures::TryStreamExt as _;
use watershed_access::{Access, Caller, Refusal};
use watershed_actors::{DELETION_CANCELLED, MaintenanceError};
use watershed_query::Param;
use watershed_schema::sql::Sql;
use watershed_schema::{DeletedRows, TenantId, proto};
use watershed_supervision::boxed;

use crate::Service;
use crate::failure::Failures;
use crate::sql::Statement;
pub use alert_states::AlertStates;
use jobs::Jobs;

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
    /// The same, with the rows that name no person in the traces that no other shares.
    PersonsWithTraces(Vec<String>),
    /// The name of an import.
    Import(String),
    /// Those that a search finds.
    Matching(proto::DeleteMatchingRequest),
    /// Those that have a text in any column.
    Text(proto::DeleteTextRequest),
}

impl RowsToDelete {
    fn audit(&self, caller: &Caller) {
        let audit = |name: &str, ids: &[String]| match ids {
            [id] => caller.audit_detail(name, id.clone()),
            _ => caller.audit_detail(&format!("{name}s"), ids.len()),
        };
        // A search or a text may be the secret that is to be deleted.
        let audit_range = |name: &str, range: [Option<i64>; 2]| {
            caller.audit_no_reason();
            let range = range.map(|at_us| at_us.map(watershed_reports::time));
            caller.audit_detail(name, range.to_vec());
        };
        match self {
            Self::All => caller.audit_detail("actor", None::<String>),
            Self::Actors(ids) => audit("actor", ids),
            Self::Persons(ids) => audit("person", ids),
            Self::PersonsWithTraces(ids) => {
                audit("person", ids);
                caller.audit_detail("traces", true);
            }
            Self::Import(name) => caller.audit_detail("import", name.clone()),
            Self::Matching(request) => {
                audit_range("search_range", [request.from_us, request.to_us].map(Some));
            }
            Self::Text(request) => audit_range("text_range", [request.from_us, request.to_us]),
        }
    }
}

impl Service {
    /// Deletes rows of the caller's tenant. Some searches are refused unless they are confirmed.
    #[boxed]
    pub async fn delete_rows(
        &self,
        caller: &Caller,
        rows: RowsToDelete,
        is_confirmed: bool,
    ) -> Result<proto::DeleteRowsResponse, Refusal> {
        rows.audit(caller);
        let mut jobs = self.jobs(caller, rows)?;
        let doubt = (jobs.matching.as_ref()).and_then(|matching| matching.doubt);
        if let Some(doubt) = doubt.filter(|_| !is_confirmed) {
            return Err(Refusal::Invalid(format!(
                "search: {doubt}; if you mean that, confirm it with --yes, or with `confirmed` in RunDeletion"
            )));
        }
        self.check_releases(&jobs)?;
        let id = uuid::Uuid::now_v7().to_string();
        caller.audit_detail("deletion", id.clone());
        caller.audit_start("deletion.started").await;
        let (mut steps, mut parts) = (Vec::<proto::UpkeepStep>::new(), 0);
        while steps.iter().all(|step| step.failed.is_empty())
            && let Some(mut filter) = Box::pin(self.next_job(caller, &mut jobs)).await?
        {
            Box::pin(self.fit_to_releases(caller, &jobs.tenant, &mut filter)).await?;
            parts += 1;
            filter.id = match parts {
                1 => id.clone(),
                _ => format!("{id}.{parts}"),
            };
            let done = self.parts.node.delete(filter).await;
            steps.extend(done.map_err(|error| failed(caller, &error))?);
        }
        let is_incomplete = |step: &&mut proto::UpkeepStep| {
            jobs.last.is_some() && step.failed != DELETION_CANCELLED
        };
        if let Some(step) = steps.last_mut().filter(is_incomplete) {
            step.failed += "; repeat the deletion afterwards, because this was only its first part";
        }
        Ok(reported(caller, steps))
    }

    fn check_releases(&self, jobs: &Jobs) -> Result<(), Refusal> {
        let (node, matching) = (&self.parts.node, jobs.matching.as_ref());
        let persons = jobs.persons.as_ref();
        let is_import = jobs.last.as_ref().is_some_and(|last| last.is_import);
        let reason = if matching.is_some_and(|it| it.is_literal) && !node.has_deletion_jobs() {
            "deleting by a text needs release 0.1.4"
        } else if persons.is_some_and(|it| it.with_traces) && !node.deletes_traces() {
            "deleting the traces of a person needs release 0.1.3"
        } else if matching.is_some() && !node.has_policies() {
            "deleting by a search needs release 0.1.3"
        } else if (is_import || persons.is_some()) && !node.deletes_selections() {
            "deleting a person or an import needs release 0.1.2"
        } else {
            return Ok(());
        };
        Err(Refusal::Unavailable(format!("{reason} on all nodes")))
    }

    /// Release 0.1.4 takes only the replays of a session. Beside it, a job is sent in that form if it
    /// selects the same rows, and is refused otherwise: without the person, nothing would lead to the rest.
    async fn fit_to_releases(
        &self,
        caller: &Caller,
        tenant: &TenantId,
        job: &mut proto::PeerDeleteFilter,
    ) -> Result<(), Refusal> {
        let whole = DeletedRows::of(job);
        let is_needed = whole.has_whole_sessions() && !self.parts.node.deletes_sessions();
        let Some(person) = job.person.as_mut().filter(|_| is_needed) else {
            return Ok(());
        };
        person.whole_sessions = false;
        let replays = DeletedRows::of(job);
        match self.differ(caller, tenant, [&whole, &replays]).await? {
            true => Err(Refusal::Unavailable(
                "deleting the sessions of a person needs release 0.1.5 on all nodes".to_owned(),
            )),
            false => Ok(()),
        }
    }

    /// Ends an unfinished deletion of the caller's tenant, and reports what it had removed.
    #[boxed]
    pub async fn cancel_deletion(
        &self,
        caller: &Caller,
        id: &str,
    ) -> Result<proto::DeleteRowsResponse, Refusal> {
        let tenant = caller.tenant_for(Access::Admin)?;
        caller.audit_detail("deletion", id);
        if !self.parts.node.has_deletion_jobs() {
            return Err(Refusal::Unavailable(
                "cancelling a deletion needs release 0.1.4 on all nodes".to_owned(),
            ));
        }
        let steps = self.parts.node.cancel_deletion(&tenant, id).await;
        let mut steps = steps.map_err(|error| failed(caller, &error))?;
        if steps.is_empty() {
            return Err(Refusal::NotFound(format!(
                "id: the tenant has no unfinished deletion {id:?}"
            )));
        }
        for step in steps
            .iter_mut()
            .filter(|step| step.failed == DELETION_CANCELLED)
        {
            step.failed.clear();
        }
        Ok(reported(caller, steps))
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

    /// The same service with the deadline that the queries of a deletion need.
    fn patient(&self) -> Self {
        self.with_engine((*self.engine).clone().with_deadline(QUERY_DEADLINE))
    }

    async fn each_batch(
        &self,
        caller: &Caller,
        sql: Sql,
        params: Vec<&str>,
        mut take: impl FnMut(&RecordBatch),
    ) -> Result<(), Refusal> {
        let statement = Statement {
            sql: sql.into(),
            params: params
                .into_iter()
                .map(|text| Param::Text(text.to_owned()))
                .collect(),
            ..Statement::default()
        };
        let mut batches = self.patient().execute(caller, statement).await?.batches;
        while let Some(batch) = batches.try_next().await? {
            take(&batch);
        }
        Ok(())
    }
}

fn failed(caller: &Caller, error: &MaintenanceError) -> Refusal {
    tracing::warn!(%error, "a deletion failed");
    Refusal::Unavailable(Failures::of(caller).disclose("the deletion failed", error.to_string()))
}

/// Audits the steps, and returns what the caller may see of them.
fn reported(caller: &Caller, mut steps: Vec<proto::UpkeepStep>) -> proto::DeleteRowsResponse {
    let rows: u64 = steps.iter().map(|step| step.rows_removed).sum();
    caller.audit_detail("rows", rows);
    caller.audit_failure(steps.iter().map(|step| &step.failed));
    for step in steps.iter_mut().filter(|_| !caller.is_operator()) {
        // The rewritten files have the rows of other tenants too.
        (step.bytes_removed, step.bytes_added) = (0, 0);
        if step.failed != DELETION_CANCELLED {
            let cause = std::mem::take(&mut step.failed);
            step.failed = Failures::of(caller).disclose("this step failed", cause);
        }
    }
    proto::DeleteRowsResponse { steps }
}
