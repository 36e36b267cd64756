//! The state of the node, the cluster and the lake. Fields have the names that they have in the gRPC messages.

use axum::Json;
use axum::extract::{Request, State};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{ApiError, json_body};
use crate::http::{Authenticated, Context};
use watershed_service::Refusal;

const SNAPSHOTS_MAX: usize = 20;

/// A JSON array with the named fields of each item.
macro_rules! objects {
    ($items:expr; $($field:ident),+) => {
        $items.map(|item| json!({ $(stringify!($field): item.$field),+ })).collect::<Value>()
    };
}

pub(super) async fn status(
    State(context): State<Context>,
    caller: Authenticated,
) -> Result<Json<Value>, ApiError> {
    let status = context.service.status(&caller)?;
    let shards = objects!(status.shards.iter();
        shard, role, leader_node, voters, term, trimmed_seq, archived_seq, tail_seq, hot_bytes);
    Ok(Json(json!({
        "version": status.version,
        "node": status.node,
        "control_leader_node": status.control_leader_node,
        "grpc_port": context.settings.grpc_port,
        "archive_backlog_bytes": status.archive_backlog_bytes,
        "archive_backlog_max_bytes": status.archive_backlog_max_bytes,
        "archive_failing": status.archive_failing,
        "shards": shards,
    })))
}

pub(super) async fn cluster(
    State(context): State<Context>,
    caller: Authenticated,
) -> Result<Json<Value>, ApiError> {
    let cluster = context.service.describe_cluster(&caller).await?;
    Ok(Json(json!({
        "cluster_id": cluster.cluster_id,
        "minimum_version": cluster.minimum_version,
        "next_step": cluster.next_step,
        "outages": cluster.outages,
        "warnings": cluster.warnings,
        "nodes": objects!(cluster.nodes.iter(); node, address, zone, state, reachable, controller, shards, version),
        "replicas": objects!(cluster.replicas.iter();
            node, shard, role, term, leader, voters, learners, trimmed_seq, archived_seq, tail_seq, hot_bytes),
    })))
}

pub(super) async fn lake(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
) -> Result<Json<Value>, ApiError> {
    let mut snapshots = Vec::new();
    if service.has_lake() {
        let listed = service.list_snapshots(&caller, &Default::default()).await;
        snapshots = listed.map_err(Refusal::unavailable)?.snapshots;
    }
    let snapshots = objects!(snapshots.iter().take(SNAPSHOTS_MAX);
        id, at_ms, operation, current, rows, rows_added, files, bytes);
    Ok(Json(
        json!({ "enabled": service.has_lake(), "snapshots": snapshots }),
    ))
}

pub(super) async fn dead_letters(
    State(context): State<Context>,
    caller: Authenticated,
) -> Result<Json<Value>, ApiError> {
    let found = context.service.list_dead_letters(&caller).await?.letters;
    let found = objects!(found.iter(); name, shard, rows, reason, attempts, since_us, tenants);
    Ok(Json(json!({ "dead_letters": found })))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ReplayRequest {
    /// Empty means all.
    names: Vec<String>,
}

pub(super) async fn replay(
    State(context): State<Context>,
    caller: Authenticated,
    request: Request,
) -> Result<Json<Value>, ApiError> {
    let ReplayRequest { names } = json_body(request).await?;
    let response = context.service.replay_dead_letters(&caller, names).await?;
    let replayed = objects!(response.replayed.iter(); name, refused);
    Ok(Json(json!({ "replayed": replayed })))
}
