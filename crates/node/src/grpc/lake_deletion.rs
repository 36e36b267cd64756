//! The rows that a deletion request selects, and their count.

use arrow::array::AsArray as _;
use arrow::datatypes::Int64Type;
use arrow::ipc::reader::StreamReader;
use futures::{TryFutureExt as _, TryStreamExt as _};
use tonic::Request;
use watershed_query::{Param, SqlQuery};
use watershed_schema::{TenantId, proto};

use super::Context;
use crate::refusal::Refusal;
use crate::{sql, tenant};

const ATTEMPTS: usize = 3;

/// The tenant, and its actor unless all rows are meant.
pub(super) fn selection(
    request: Request<proto::DeleteRowsRequest>,
) -> Result<(TenantId, Option<String>), Refusal> {
    let (metadata, _, proto::DeleteRowsRequest { actor, all_rows }) = request.into_parts();
    let headers = metadata.into_headers();
    // The command line and the Rust client of earlier releases select all rows by sending no actor.
    // They have tonic's default user agent; later ones put their own name first.
    let is_earlier_client = (headers.get(http::header::USER_AGENT))
        .is_some_and(|agent| agent.as_bytes().starts_with(b"tonic/"));
    let actor = match (actor.is_empty(), all_rows) {
        (false, false) => Some(actor),
        (true, _) if all_rows || is_earlier_client => None,
        (true, _) => {
            return Err(Refusal::Invalid(
                "actor: must not be empty; to delete all rows of the tenant, set all_rows"
                    .to_owned(),
            ));
        }
        (false, true) => {
            return Err(Refusal::Invalid(
                "all_rows: cannot be combined with actor".to_owned(),
            ));
        }
    };
    Ok((tenant::of(&headers)?, actor))
}

/// Counts with a query on this node, so that no other node receives anything that could delete.
pub(super) async fn count(
    context: &Context,
    tenant: TenantId,
    actor: Option<String>,
) -> Result<proto::CountRowsToDeleteResponse, Refusal> {
    let in_dead_letters = || {
        let rows = context.node.dead_letter_rows(&tenant, actor.clone());
        rows.map_err(|error| Refusal::Unavailable(error.to_string()))
    };
    for _ in 0..ATTEMPTS {
        let dead_letter_rows = in_dead_letters().await?;
        let (rows, hot_rows) = query(context, tenant.clone(), actor.clone()).await?;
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
async fn query(
    context: &Context,
    tenant: TenantId,
    actor: Option<String>,
) -> Result<(u64, u64), Refusal> {
    let mut sql = "SELECT count(*), count(nullif(_tier, 'lake')) FROM events".to_owned();
    if actor.is_some() {
        sql.push_str(" WHERE actor_id = $1 OR anonymous_id = $1");
    }
    let query = SqlQuery {
        tenant,
        sql,
        params: actor.into_iter().map(Param::Text).collect(),
        deadline: None,
    };
    let encoder = Box::<sql::ArrowStream>::default();
    let pieces = context.engine.sql_encoded(query, encoder).await?;
    let result = pieces.try_collect::<Vec<_>>().await?.concat();
    counts(&result).ok_or_else(|| Refusal::Internal("the count has no readable result".to_owned()))
}

fn counts(arrow_ipc: &[u8]) -> Option<(u64, u64)> {
    let mut batches = StreamReader::try_new(arrow_ipc, None).ok()?.flatten();
    let row = batches.find(|batch| batch.num_rows() == 1)?;
    let count = |column| {
        let counts = row.column(column).as_primitive_opt::<Int64Type>()?;
        u64::try_from(counts.value(0)).ok()
    };
    count(0).zip(count(1))
}
