//! The operations that change the routing, and its description.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;
use watershed_cluster::{ControlView, ROUTING_REVISION, Routing, Seen, balanced, places_for};
use watershed_schema::limits::SHARDS_MAX;
use watershed_schema::proto::control_command::Command;
use watershed_schema::proto::{AddShards, AssignShard, RoutingChange, TenantStatus};
use watershed_schema::{GroupId, ShardId, TenantId};
use watershed_supervision::boxed;

use super::Operator;
use crate::control::status::seen;
use crate::{OperatorError, now_us};

/// The time that a new or upgraded cluster needs to raise its minimum version.
const MINIMUM_WAIT: Duration = Duration::from_secs(5);
/// The tenants in a description, besides those that were spread.
const BUSIEST_MAX: usize = 20;

impl Operator {
    /// Creates shards up to this number. The controller routes events to them once all have leaders.
    ///
    /// # Errors
    /// [`OperatorError`].
    #[boxed]
    pub async fn set_shards(&self, count: u32) -> Result<(), OperatorError> {
        let mut view = self.with_generations().await?;
        while count as usize != view.shards.len() {
            let has = view.shards.len();
            if !(has..=SHARDS_MAX.into()).contains(&(count as usize)) {
                return Err(OperatorError::Invalid(format!(
                    "shards: is {count}, must be {has} to {SHARDS_MAX}; shards cannot be removed"
                )));
            }
            let silent = self.health().unreachable;
            if !silent.is_empty() {
                let names = view.node_names(silent);
                return Err(OperatorError::NotYet(format!(
                    "no shards are added while a member is unreachable: start or remove {names}"
                )));
            }
            let mut all = view.shards.clone();
            all.resize(count as usize, Vec::new());
            let placed = (0..)
                .zip(balanced(&all, &view.members(), view.replicas))
                .skip(has);
            let shards = placed.map(|(shard, nodes)| AssignShard {
                shard,
                nodes: nodes.iter().map(|node| node.0).collect(),
            });
            let outcome = self
                .command(Command::AddShards(AddShards {
                    shards: shards.collect(),
                }))
                .await?;
            // A refusal usually means that another request, or an earlier attempt, came first.
            view = self.with_generations().await?;
            if let Some(refusal) = outcome.err().filter(|_| view.shards.len() == has) {
                return Err(OperatorError::Invalid(refusal.to_string()));
            }
        }
        Ok(())
    }

    /// Sends a tenant's new events to this many shards.
    ///
    /// # Errors
    /// [`OperatorError`].
    #[boxed]
    pub async fn spread(&self, tenant: &TenantId, count: u32) -> Result<(), OperatorError> {
        let routing = Arc::clone(&self.with_generations().await?.routing);
        let has = routing.shards();
        if !(1..=has.into()).contains(&count) {
            return Err(OperatorError::Invalid(format!(
                "shards: is {count}, must be 1 to {has}; `watershed cluster shards` adds more"
            )));
        }
        let seen = seen(&self.reports().await.replicas);
        self.place(tenant, &places_for(&routing, tenant, count as usize, &seen))
            .await
    }

    pub(crate) async fn place(
        &self,
        tenant: &TenantId,
        places: &[ShardId],
    ) -> Result<(), OperatorError> {
        let change = RoutingChange {
            tenant: tenant.as_str().to_owned(),
            places: places.iter().map(|shard| shard.0.into()).collect(),
            ..RoutingChange::default()
        };
        self.reroute(change).await
    }

    pub(crate) async fn use_shards(&self, count: u16) -> Result<(), OperatorError> {
        let change = RoutingChange {
            shards: count.into(),
            ..RoutingChange::default()
        };
        self.reroute(change).await
    }

    async fn reroute(&self, mut change: RoutingChange) -> Result<(), OperatorError> {
        change.generation = now_us().max(0).cast_unsigned();
        watershed_supervision::fail_point!("routing::before_change");
        let outcome = self.command(Command::Reroute(change)).await?;
        watershed_supervision::fail_point!("routing::after_change");
        outcome.map_err(|refusal| OperatorError::Invalid(refusal.to_string()))?;
        self.with_generations().await.map(drop)
    }

    /// The current state of a cluster whose routing can change.
    async fn with_generations(&self) -> Result<Arc<ControlView>, OperatorError> {
        let view = self
            .control
            .fresh()
            .await
            .map_err(|error| self.unavailable(error))?;
        let older = view
            .current_nodes()
            .filter(|(_, node)| node.revision < ROUTING_REVISION);
        let older = view.node_names(older.map(|(id, _)| id));
        let raised = timeout(
            MINIMUM_WAIT,
            self.control.wait_for(|view| view.has_generations()),
        );
        raised.await.ok().flatten().ok_or_else(|| {
            let remedy = match older.as_str() {
                "" => "start or remove the unreachable nodes".to_owned(),
                older => format!("upgrade or remove {older}"),
            };
            OperatorError::NotYet(format!(
                "this needs release 0.1.3 or later on all nodes: {remedy}"
            ))
        })
    }
}

/// The tenants that were spread and the busiest others, busiest first.
pub(super) fn tenants(
    routing: &Routing,
    rates: BTreeMap<TenantId, u64>,
    seen: &BTreeMap<GroupId, Seen>,
) -> Vec<TenantStatus> {
    let mut all: BTreeMap<_, _> = routing
        .spread_tenants()
        .map(|tenant| (tenant.clone(), (0, true)))
        .collect();
    for (tenant, rate) in rates {
        all.entry(tenant).or_default().0 = rate;
    }
    let mut all = Vec::from_iter(all);
    all.sort_by_key(|(_, (rate, _))| Reverse(*rate));
    let leader = |shard: &ShardId| {
        seen.get(&GroupId::of_shard(*shard))
            .map_or(0, |now| now.leader.0)
    };
    let listed = all
        .into_iter()
        .enumerate()
        .filter(|(rank, (_, (_, is_spread)))| *is_spread || *rank < BUSIEST_MAX);
    let status = |(_, (tenant, (events_per_minute, _))): (usize, (TenantId, (u64, bool)))| {
        let shards = routing.layout(&tenant).shards();
        TenantStatus {
            tenant: tenant.as_str().to_owned(),
            leaders: shards.iter().map(leader).collect(),
            shards: shards.iter().map(|shard| shard.0.into()).collect(),
            events_per_minute,
        }
    };
    listed.map(status).collect()
}
