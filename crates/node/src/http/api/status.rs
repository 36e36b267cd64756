//! The state of the node, the cluster and the lake. Fields have the names that they have in the gRPC messages.

use axum::Json;
use axum::extract::{Request, State};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{ApiError, json_body};
use crate::http::Context;
use crate::refusal::Refusal;

const SNAPSHOTS_MAX: usize = 20;

/// A JSON array with the named fields of each item.
macro_rules! objects {
    ($items:expr; $($field:ident),+) => {
        $items.map(|item| json!({ $(stringify!($field): item.$field),+ })).collect::<Value>()
    };
}

pub(super) async fn status(State(context): State<Context>) -> Json<Value> {
    let (node, leader) = context.node.me_and_committer();
    let backlog = context.node.backlog();
    let shards = objects!(context.node.replicas().iter().map(crate::grpc::shard_status);
        shard, role, leader_node, voters, term, trimmed_seq, archived_seq, tail_seq, hot_bytes);
    Json(json!({
        "version": env!("CARGO_PKG_VERSION"),
        "node": node.0,
        "control_leader_node": leader.map_or(0, |node| node.0),
        "grpc_port": context.grpc_port,
        "archive_backlog_bytes": backlog.used(),
        "archive_backlog_max_bytes": backlog.max(),
        "archive_failing": crate::grpc::archive_failing(&context.node),
        "shards": shards,
    }))
}

pub(super) async fn cluster(State(context): State<Context>) -> Json<Value> {
    let operator = context.node.operator();
    let replicas = operator.replicas().await;
    let health = operator.health();
    Json(json!({
        "cluster_id": context.node.cluster().cluster_id,
        "next_step": operator.next_step(&replicas).unwrap_or_default(),
        "outages": health.outages(),
        "warnings": health.warnings(),
        "nodes": objects!(operator.nodes().iter(); node, address, zone, state, reachable, controller, shards),
        "replicas": objects!(replicas.iter();
            node, shard, role, term, leader, voters, learners, trimmed_seq, archived_seq, tail_seq, hot_bytes),
    }))
}

pub(super) async fn lake(State(context): State<Context>) -> Result<Json<Value>, ApiError> {
    let snapshots = match &context.lake {
        Some(lake) => {
            crate::grpc::snapshots(Some(lake), &Default::default())
                .await
                .map_err(|status| unavailable(status.message()))?
                .snapshots
        }
        None => Vec::new(),
    };
    let snapshots = objects!(snapshots.iter().take(SNAPSHOTS_MAX);
        id, at_ms, operation, current, rows, rows_added, files, bytes);
    Ok(Json(
        json!({ "enabled": context.lake.is_some(), "snapshots": snapshots }),
    ))
}

pub(super) async fn dead_letters(State(context): State<Context>) -> Result<Json<Value>, ApiError> {
    let found = context.node.dead_letters().await.map_err(unavailable)?;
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
    request: Request,
) -> Result<Json<Value>, ApiError> {
    let ReplayRequest { names } = json_body(request).await?;
    crate::auth::audit_detail("names", names.clone());
    let replayed = context
        .node
        .replay_dead_letters(names)
        .await
        .map_err(unavailable)?;
    crate::auth::audit_failure(replayed.iter().map(|one| &one.refused));
    Ok(Json(
        json!({ "replayed": objects!(replayed.iter(); name, refused) }),
    ))
}

fn unavailable(error: impl std::fmt::Display) -> Refusal {
    Refusal::Unavailable(error.to_string())
}
