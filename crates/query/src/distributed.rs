//! Runs large plans on several nodes, with `datafusion-distributed`. `docs/internals/decisions/distribution.md`
//! gives the reasons.
//!
//! The node that receives a query is its coordinator, and plans it as if it were alone. It then cuts
//! the plan into [`stages`], each of which has one task on every worker, itself included. The library
//! sends the stages, starts the tasks and moves their rows. The other modules carry our checks:
//!
//! * [`operators`], [`crate::codec`]: the allowlists of what may travel, and its encoding
//! * [`fragment`]: hides a stage from the library's own encoding
//! * [`shares`]: the files and hot ranges of each worker
//! * [`coordinator`], [`worker`], [`messages`]: tenant, limits, progress, failures and cancellation
//! * [`tasks`], [`transport`]: the library's service and clients, within the scope of one query
//! * [`errands`]: whole requests that one other node answers

mod coordinator;
mod errands;
mod fragment;
mod messages;
mod operators;
mod shares;
mod stages;
mod tasks;
mod transport;
mod worker;

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::EmptyRecordBatchStream;
use futures::TryStreamExt as _;
use futures::future::BoxFuture;
use watershed_lake::FileToRead;
use watershed_schema::{NodeId, TenantId};

use crate::nodes::Distribution;
use crate::runtime::{self, Scope};
use crate::session::Executable;
use crate::states::{Gather, Preparation};
use crate::{Engine, Optimization, states};
use coordinator::Coordinator;
use stages::Stages;

/// The most nodes of one query. Each has a connection to each of the others.
const WORKERS_MAX: usize = 16;

struct Proposal<'a> {
    distribution: &'a Arc<Distribution>,
    /// The nodes to invite, this one first.
    nodes: Vec<NodeId>,
    stages: Stages,
    /// Whether each settled file must go to the node that has its states.
    is_prepared: bool,
}

impl Engine {
    /// Starts a plan over the tenant's events, on several nodes if that pays. The caller must repeat
    /// failed [`runtime::Attempts`].
    pub(crate) fn execute<'a>(
        &'a self,
        tenant: &'a TenantId,
        plan: Executable,
    ) -> BoxFuture<'a, Result<SendableRecordBatchStream>> {
        Box::pin(async move {
            if let Some(round) = &self.preparation {
                return self.prepare_share(tenant, plan, round).await;
            }
            let Some(Proposal {
                distribution,
                nodes,
                mut stages,
                is_prepared,
            }) = self.propose(tenant, &plan)?
            else {
                return self.execute_here(plan);
            };
            let coordinator =
                Coordinator::begin(self, distribution, tenant, &nodes, &stages, &plan.context)
                    .await?;
            let Some(coordinator) =
                coordinator.filter(|_| runtime::applies(Optimization::Distribution))
            else {
                return self.execute_here(plan);
            };
            if coordinator.workers() < nodes.len() {
                stages = Stages::of(self, tenant, &plan, coordinator.workers())?;
            }
            coordinator.run(stages, is_prepared, &plan.context).await
        })
    }

    /// Starts a plan on this node alone.
    pub(crate) fn execute_here(&self, mut query: Executable) -> Result<SendableRecordBatchStream> {
        query.plan = states::apply(query.plan, &query.context, Some(&self.in_use))?;
        query.execute()
    }

    /// Computes the states of the settled files that the plan would assign to this node.
    async fn prepare_share(
        &self,
        tenant: &TenantId,
        query: Executable,
        round: &Preparation,
    ) -> Result<SendableRecordBatchStream> {
        let nodes = self.workers(tenant);
        let is_own = |file: &FileToRead| shares::owner(file, &nodes) == 0;
        for gather in states::of_settled_files(&query.plan, &query.context)? {
            let gather = Arc::new(gather.preparing(round, &is_own));
            let mut large = gather.start(Arc::clone(&query.context));
            while large.try_next().await?.is_some() {}
        }
        Ok(Box::pin(EmptyRecordBatchStream::new(query.plan.schema())))
    }

    /// The nodes for a query of the tenant, this one first. None if it stays on this one.
    fn workers(&self, tenant: &TenantId) -> Vec<NodeId> {
        let scope = Scope::current();
        let is_on = !scope.placement.lock().is_local && runtime::is_on(Optimization::Distribution);
        let Some(distribution) = self.distribution.as_ref().filter(|_| is_on) else {
            return Vec::new();
        };
        let mut nodes = distribution.settings.nodes.others();
        nodes.retain(|node| !scope.placement.lock().lost.contains(node));
        // A tenant keeps its nodes, and so their caches.
        nodes.sort_by_key(|node| shares::rank(tenant.as_str(), 0, *node));
        nodes.insert(0, distribution.settings.nodes.me());
        nodes.truncate(WORKERS_MAX);
        nodes
    }

    /// The stages of a plan as text, if it would be distributed.
    pub(crate) fn explain_stages(
        &self,
        tenant: &TenantId,
        plan: &Executable,
    ) -> Result<Option<String>> {
        Ok(self.propose(tenant, plan)?.map(|it| it.stages.text))
    }

    fn propose(&self, tenant: &TenantId, plan: &Executable) -> Result<Option<Proposal<'_>>> {
        let Some(distribution) = &self.distribution else {
            return Ok(None);
        };
        let (settings, nodes) = (&distribution.settings, self.workers(tenant));
        if nodes.len() < 2 {
            return Ok(None);
        }
        let is_prepared = states::of_settled_files(&plan.plan, &plan.context)?
            .iter()
            .any(Gather::is_prepared);
        let rows_min = if is_prepared { 0 } else { settings.rows_min };
        if !shares::is_large(&plan.plan, &*settings.nodes, rows_min)? {
            return Ok(None);
        }
        let stages = Stages::of(self, tenant, plan, nodes.len())?;
        Ok(stages.pay(&*settings.nodes, rows_min).then_some(Proposal {
            distribution,
            nodes,
            stages,
            is_prepared,
        }))
    }
}
