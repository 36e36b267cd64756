//! The state of the node, the cluster and the lake. Fields have the names that they have in the gRPC messages.

use axum::extract::State;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_schema::proto::{self, ReplayDeadLettersResponse};
use watershed_service::Refusal;

use crate::endpoint::{CLUSTER_ADMIN, NO_EVENTS};
use crate::http::openapi::{Route, get, post, tagged};
use crate::http::typed::{ApiError, JsonBody, Sorted, sorted};
use crate::http::{Authenticated, Context};

const SNAPSHOTS_MAX: usize = 20;

pub(super) fn routes() -> Vec<Route> {
    let routes = [
        get("/v1/status", NO_EVENTS, status).named("getStatus", "Get the state of this node"),
        get("/v1/cluster", CLUSTER_ADMIN, cluster)
            .named("getCluster", "Get the state of the cluster"),
        get("/v1/lake", CLUSTER_ADMIN, lake)
            .named("getLake", "Get the newest snapshots of the lake"),
        get("/v1/dead-letters", CLUSTER_ADMIN, dead_letters).named(
            "listDeadLetters",
            "List the events that the lake has refused",
        ),
        post(
            "/v1/dead-letters/replay",
            CLUSTER_ADMIN.audited("dead_letters.replayed"),
            replay,
        )
        .named("replayDeadLetters", "Write dead letters to the lake again")
        .example_body(r#"{"names": []}"#),
    ];
    tagged("Node", routes)
}

/// Defines a struct with some of the fields of the gRPC message of the same name.
macro_rules! part_of_message {
    ($(#[$about:meta])* $name:ident { $($(#[$doc:meta])* $field:ident: $kind:ty,)+ }) => {
        $(#[$about])*
        #[derive(Serialize, JsonSchema)]
        struct $name { $($(#[$doc])* $field: $kind,)+ }

        impl $name {
            fn all(messages: Vec<proto::$name>) -> Vec<Self> {
                messages.into_iter().map(|message| Self { $($field: message.$field,)+ }).collect()
            }
        }
    };
}

part_of_message! {
    /// A shard, as this node sees it. Positions are exclusive: all events below are in that state.
    ShardStatus {
        shard: u32,
        /// `leader`, `follower`, `candidate`, `learner`, `stopped`, or `isolated` (a leader without a quorum).
        role: String,
        /// 0 if this node knows none.
        leader_node: u64,
        voters: Vec<u64>,
        term: u64,
        trimmed_seq: u64,
        archived_seq: u64,
        tail_seq: u64,
        hot_bytes: u64,
    }
}

part_of_message! {
    /// A member of the cluster.
    NodeStatus {
        node: u64,
        /// The host and port at which other nodes reach it.
        address: String,
        zone: String,
        /// `active`, `draining` or `removed`.
        state: String,
        /// Whether the responding node is connected to it.
        reachable: bool,
        /// Whether it leads the control group.
        controller: bool,
        /// The number of shards that are assigned to it.
        shards: u32,
        /// Its release; for an unreachable node, the last one known.
        version: String,
    }
}

part_of_message! {
    /// A replica, as its node sees it.
    ReplicaStatus {
        node: u64,
        /// Null for the control group.
        shard: Option<u32>,
        /// As for a shard.
        role: String,
        term: u64,
        /// 0 without contact to a leader.
        leader: u64,
        voters: Vec<u64>,
        learners: Vec<u64>,
        trimmed_seq: u64,
        archived_seq: u64,
        tail_seq: u64,
        hot_bytes: u64,
    }
}

part_of_message! {
    /// The shards and the rate of a tenant.
    TenantStatus {
        tenant: String,
        /// The shards that get its new events.
        shards: Vec<u32>,
        /// The nodes that lead them; 0 for a shard without a leader.
        leaders: Vec<u64>,
        events_per_minute: u64,
    }
}

part_of_message! {
    /// A version of the table. Counts that its writer did not record are null.
    LakeSnapshot {
        id: i64,
        /// The time of the commit, in milliseconds since the Unix epoch.
        at_ms: i64,
        /// `append`, `replace` (a compaction), `overwrite` or `delete`.
        operation: String,
        /// Whether queries read this snapshot.
        current: bool,
        rows: Option<u64>,
        rows_added: Option<u64>,
        files: Option<u64>,
        bytes: Option<u64>,
    }
}

part_of_message! {
    /// Events that the lake has refused. They are in no query until they are replayed.
    DeadLetter {
        name: String,
        shard: u32,
        rows: u64,
        /// The lake's last error.
        reason: String,
        attempts: u32,
        /// The time of the last attempt, in microseconds since the Unix epoch.
        since_us: i64,
        /// The first 16 by name.
        tenants: Vec<String>,
    }
}

#[derive(Serialize, JsonSchema)]
struct Status {
    /// The release of this node.
    version: String,
    /// Its number.
    node: u64,
    /// 0 if this node knows none.
    control_leader_node: u64,
    grpc_port: u16,
    /// The port of PostgreSQL's protocol; null if it is off.
    pg_port: Option<u16>,
    /// The tenant that the key or the header selects; null if the name is not valid.
    tenant: Option<String>,
    /// The shards that get its new events.
    tenant_shards: Vec<u32>,
    /// The events on this node that are not archived yet. At the limit it refuses writes.
    archive_backlog_bytes: u64,
    archive_backlog_max_bytes: u64,
    /// The reason why archiving fails; empty if it does not.
    archive_failing: String,
    shards: Vec<ShardStatus>,
}

#[derive(Serialize, JsonSchema)]
struct Cluster {
    cluster_id: String,
    /// The oldest release that may join.
    minimum_version: String,
    /// The next move of a replica, or what it waits for. Empty if there is none.
    next_step: String,
    /// Conditions under which requests fail, such as a lost quorum.
    outages: Vec<String>,
    /// Conditions that need attention while requests still succeed.
    warnings: Vec<String>,
    nodes: Vec<NodeStatus>,
    /// The replicas of the nodes that responded.
    replicas: Vec<ReplicaStatus>,
    /// The number of shards in use.
    shards: u32,
    /// The tenants that were spread and the 20 busiest, busiest first.
    tenants: Vec<TenantStatus>,
}

#[derive(Serialize, JsonSchema)]
struct Lake {
    enabled: bool,
    /// The newest ones of the shared table `events`.
    #[schemars(length(max = SNAPSHOTS_MAX))]
    snapshots: Vec<LakeSnapshot>,
}

#[derive(Serialize, JsonSchema)]
struct DeadLetterList {
    dead_letters: Vec<DeadLetter>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ReplayRequest {
    /// The dead letters to replay. An empty list means all.
    names: Vec<String>,
}

async fn status(
    State(context): State<Context>,
    caller: Authenticated,
) -> Result<Sorted<Status>, ApiError> {
    let status = context.service.status(&caller)?;
    Ok(sorted(Status {
        version: status.version,
        node: status.node,
        control_leader_node: status.control_leader_node,
        grpc_port: context.settings.grpc_port,
        pg_port: context.settings.pg_port,
        tenant: Some(status.tenant).filter(|tenant| !tenant.is_empty()),
        tenant_shards: status.tenant_shards,
        archive_backlog_bytes: status.archive_backlog_bytes,
        archive_backlog_max_bytes: status.archive_backlog_max_bytes,
        archive_failing: status.archive_failing,
        shards: ShardStatus::all(status.shards),
    }))
}

async fn cluster(
    State(context): State<Context>,
    caller: Authenticated,
) -> Result<Sorted<Cluster>, ApiError> {
    let cluster = context.service.describe_cluster(&caller).await?;
    Ok(sorted(Cluster {
        cluster_id: cluster.cluster_id,
        minimum_version: cluster.minimum_version,
        next_step: cluster.next_step,
        outages: cluster.outages,
        warnings: cluster.warnings,
        nodes: NodeStatus::all(cluster.nodes),
        replicas: ReplicaStatus::all(cluster.replicas),
        shards: cluster.shards,
        tenants: TenantStatus::all(cluster.tenants),
    }))
}

async fn lake(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
) -> Result<Sorted<Lake>, ApiError> {
    let mut snapshots = Vec::new();
    if service.has_lake() {
        let listed = service.list_snapshots(&caller, &Default::default()).await;
        snapshots = listed.map_err(Refusal::unavailable)?.snapshots;
    }
    snapshots.truncate(SNAPSHOTS_MAX);
    Ok(sorted(Lake {
        enabled: service.has_lake(),
        snapshots: LakeSnapshot::all(snapshots),
    }))
}

async fn dead_letters(
    State(context): State<Context>,
    caller: Authenticated,
) -> Result<Sorted<DeadLetterList>, ApiError> {
    let dead_letters = DeadLetter::all(context.service.list_dead_letters(&caller).await?.letters);
    Ok(sorted(DeadLetterList { dead_letters }))
}

async fn replay(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
    body: JsonBody<ReplayRequest>,
) -> Result<Sorted<ReplayDeadLettersResponse>, ApiError> {
    let ReplayRequest { names } = body.parse()?;
    Ok(sorted(service.replay_dead_letters(&caller, names).await?))
}
