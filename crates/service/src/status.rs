//! The state of this node: status, readiness and gauges.

use std::time::Duration;

use watershed_access::{Access, Caller, Refusal};
use watershed_actors::Replica;
use watershed_memory::Purpose;
use watershed_schema::proto::{self, NodeState};

use crate::Service;
use crate::failure::Failures;

impl Service {
    /// The node's replicas and its archiving.
    pub fn status(&self, caller: &Caller) -> Result<proto::StatusResponse, Refusal> {
        caller.require(Access::Query)?;
        let node = &self.parts.node;
        let (me, leader) = node.me_and_committer();
        let (backlog, health) = (node.backlog(), node.operator().health());
        let (cause, failing_for) = backlog
            .failing()
            .map_or((String::new(), Duration::ZERO), |failing| {
                (failing.reason, failing.since.elapsed())
            });
        let tenant = caller.tenant_for(Access::Query).ok();
        let shards = tenant
            .iter()
            .flat_map(|tenant| node.routing().layout(tenant).shards());
        Ok(proto::StatusResponse {
            tenant_shards: shards.map(|shard| shard.0.into()).collect(),
            tenant: tenant.map(|tenant| tenant.to_string()).unwrap_or_default(),
            outages: health.outages(),
            warnings: [health.warnings(), health.failing_jobs(caller.is_operator())].concat(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            shards: node.replicas().iter().map(shard_status).collect(),
            node: me.0,
            control_leader_node: leader.map_or(0, |node| node.0),
            archive_backlog_bytes: backlog.used(),
            archive_backlog_max_bytes: backlog.max(),
            archive_failing: Failures::of(caller).disclose("archiving fails", cause),
            archive_failing_ms: u64::try_from(failing_for.as_millis()).unwrap_or(u64::MAX),
        })
    }

    /// The conditions that need attention, one per line; as an error if the node cannot serve requests.
    pub fn readiness(&self) -> Result<String, String> {
        let node = &self.parts.node;
        let lines = |lines: Vec<String>| {
            lines
                .into_iter()
                .map(|line| line + "\n")
                .collect::<String>()
        };
        if self.parts.drain.is_cancelled() {
            return Err("draining\n".to_owned());
        }
        // Members fill up together, and would all leave their load balancer.
        let (health, is_single) = (node.operator().health(), !node.storage().is_member());
        if is_single && health.is_disk_full {
            return Err("a disk is full\n".to_owned());
        }
        if let Some(reason) = node.storage().refusal() {
            return Err(format!("{reason}\n"));
        }
        let cluster = lines(health.outages()) + &lines(health.warnings());
        if !health.is_ready() {
            return Err(cluster);
        }
        let backlog = node.backlog();
        let mut failing = backlog.failing().map_or_else(String::new, |failing| {
            let seconds = failing.since.elapsed().as_secs();
            format!("archiving fails for {seconds} s: {}\n", failing.reason)
        });
        if backlog.is_full() {
            let (used, max) = (backlog.used(), backlog.max());
            failing =
                format!("{used} bytes wait for the lake, archive_backlog is {max}\n{failing}");
            if is_single {
                return Err(failing);
            }
        }
        let drained = match health.view.nodes.get(&health.me) {
            Some(me) if me.state == NodeState::Draining => format!(
                "this node is drained and gets no replicas: watershed cluster add {}\n",
                health.me
            ),
            _ => String::new(),
        };
        let dead_letters = match node.dead_letter_count() {
            0 => String::new(),
            count => format!("{count} dead letters: watershed lake dead-letters list\n"),
        };
        let storage = lines(node.storage().warnings()) + &lines(health.failing_jobs(true));
        let access = lines(self.parts.auth.warning().into_iter().collect());
        Ok(format!(
            "{cluster}{drained}{failing}{dead_letters}{storage}{access}"
        ))
    }

    /// Sets the gauges that are computed at each scrape.
    #[expect(
        clippy::cast_precision_loss,
        reason = "gauges are floating point; positions stay far below 2^53"
    )]
    pub fn update_gauges(&self) {
        let (node, memory) = (&self.parts.node, self.memory());
        metrics::gauge!("watershed_auth_required").set(u8::from(!self.auth().is_open()));
        metrics::gauge!("watershed_memory_budget_bytes").set(memory.total_bytes() as f64);
        for purpose in Purpose::ALL {
            metrics::gauge!("watershed_memory_used_bytes", "purpose" => purpose.as_str())
                .set(memory.used_bytes(purpose) as f64);
        }
        let spill = self.engine.spill_usage();
        metrics::gauge!("watershed_query_disk_used_bytes").set(spill.used_bytes as f64);
        metrics::counter!("watershed_query_disk_written_bytes_total").absolute(spill.written_bytes);
        let distributed = self.engine.distribution_counts();
        metrics::counter!("watershed_queries_distributed_total").absolute(distributed.coordinated);
        metrics::counter!("watershed_queries_distributed_failed_total")
            .absolute(distributed.failed);
        metrics::counter!("watershed_peer_partials_total").absolute(distributed.for_others);
        metrics::counter!("watershed_query_assigned_bytes_total")
            .absolute(distributed.assigned_bytes);
        let budget = node.budget();
        metrics::gauge!("watershed_budget_used_bytes").set(budget.used() as f64);
        metrics::gauge!("watershed_budget_max_bytes").set(budget.max() as f64);
        let backlog = node.backlog();
        metrics::gauge!("watershed_archive_backlog_bytes").set(backlog.used() as f64);
        metrics::gauge!("watershed_archive_backlog_max_bytes").set(backlog.max() as f64);
        let failing = backlog
            .failing()
            .map_or(0.0, |failing| failing.since.elapsed().as_secs_f64());
        metrics::gauge!("watershed_archive_failing_seconds").set(failing);
        let failing_jobs = node.operator().health().failing_jobs(false).len();
        metrics::gauge!("watershed_maintenance_failing_jobs").set(failing_jobs as f64);
        let clock = node.clock();
        metrics::gauge!("watershed_clock_in_doubt").set(u8::from(clock.warning().is_some()));
        metrics::gauge!("watershed_clock_offset_seconds").set(clock.offset_us() as f64 / 1e6);
        metrics::gauge!("watershed_dead_letters").set(node.dead_letter_count() as f64);
        for shard in node.replicas() {
            let (id, positions) = (shard.id().to_string(), shard.positions());
            let lag = positions.tail().0 - positions.waiting().0;
            metrics::gauge!("watershed_archive_lag_events", "shard" => id.clone()).set(lag as f64);
            metrics::gauge!("watershed_archive_lag_seconds", "shard" => id.clone())
                .set(shard.archive_lag().as_secs_f64());
            metrics::gauge!("watershed_hot_events", "shard" => id.clone())
                .set((positions.tail().0 - positions.first().0) as f64);
            metrics::gauge!("watershed_hot_bytes", "shard" => id.clone())
                .set(shard.hot_bytes() as f64);
            metrics::gauge!("watershed_disk_full", "shard" => id)
                .set(f64::from(u8::from(shard.is_full())));
        }
    }
}

fn shard_status(replica: &Replica) -> proto::ShardStatus {
    let (positions, group) = (replica.positions(), replica.status());
    proto::ShardStatus {
        shard: u32::from(replica.id().0),
        leader: group.role == watershed_cluster::Role::Leader,
        role: group.role.as_str().to_owned(),
        leader_node: group.leader.map_or(0, |node| node.0),
        voters: group.voters.iter().map(|node| node.0).collect(),
        term: group.term.0,
        trimmed_seq: positions.first().0,
        archived_seq: positions.archived().0,
        staged_seq: positions.staged().0,
        tail_seq: positions.tail().0,
        hot_bytes: replica.hot_bytes(),
    }
}
