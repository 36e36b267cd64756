//! The deletion of a tenant's or an actor's rows, and their count.

use arrow::array::{AsArray as _, RecordBatch};
use arrow::datatypes::Int64Type;
use futures::{TryFutureExt as _, TryStreamExt as _};
use watershed_access::{Access, Caller, Refusal};
use watershed_query::Param;
use watershed_schema::proto;

use crate::Service;
use crate::failure::Failures;
use crate::sql::Statement;

const COUNT_ATTEMPTS: usize = 3;

impl Service {
    /// Deletes the rows of an actor, or without one all rows of the caller's tenant.
    pub async fn delete_rows(
        &self,
        caller: &Caller,
        actor: Option<String>,
    ) -> Result<proto::DeleteRowsResponse, Refusal> {
        let (tenant, failures) = (caller.tenant_for(Access::Admin)?, Failures::of(caller));
        caller.audit_detail("actor", actor.clone());
        let deleted = self.parts.node.delete(&tenant, actor).await;
        let mut steps = deleted.map_err(|error| {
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
        actor: Option<String>,
    ) -> Result<proto::CountRowsToDeleteResponse, Refusal> {
        let tenant = caller.tenant_for(Access::Admin)?;
        let in_dead_letters = || {
            let rows = self.parts.node.dead_letter_rows(&tenant, actor.clone());
            rows.map_err(Refusal::unavailable)
        };
        for _ in 0..COUNT_ATTEMPTS {
            let dead_letter_rows = in_dead_letters().await?;
            let (rows, hot_rows) = self.count_by_tier(caller, actor.clone()).await?;
            // Rows that moved into or out of a dead letter meanwhile were counted twice or not at all.
            if in_dead_letters().await? == dead_letter_rows {
                return Ok(proto::CountRowsToDeleteResponse {
                    lake_rows: rows - hot_rows,
                    hot_rows,
                    dead_letter_rows,
                });
            }
        }
        Err(Refusal::Unavailable(
            "the dead letters keep changing: try again".to_owned(),
        ))
    }

    /// The number of rows in both tiers, and of those in the hot tier.
    async fn count_by_tier(
        &self,
        caller: &Caller,
        actor: Option<String>,
    ) -> Result<(u64, u64), Refusal> {
        let mut sql = "SELECT count(*), count(nullif(_tier, 'lake')) FROM events".to_owned();
        if actor.is_some() {
            sql.push_str(" WHERE actor_id = $1 OR anonymous_id = $1");
        }
        let statement = Statement {
            sql,
            params: actor.into_iter().map(Param::Text).collect(),
            ..Statement::default()
        };
        let row = self
            .execute(caller, statement)
            .await?
            .batches
            .try_next()
            .await?;
        row.as_ref()
            .and_then(counts)
            .ok_or_else(|| Refusal::Internal("the count has no readable result".to_owned()))
    }
}

fn counts(row: &RecordBatch) -> Option<(u64, u64)> {
    let count = |column| {
        let counts = row.column(column).as_primitive_opt::<Int64Type>()?;
        u64::try_from(counts.value(0)).ok()
    };
    count(0).zip(count(1))
}
