//! The table that an analysis reads, and which part of it is where.

use datafusion::execution::SendableRecordBatchStream;
use datafusion::logical_expr::Expr;
use datafusion::prelude::{DataFrame, SessionContext, lit};
use watershed_schema::{Seq, TenantId, proto};
use watershed_supervision::boxed;

use super::field::is_hot;
use super::range::{self, Range};
use crate::computed::Needs;
use crate::computed::packings::Packings;
use crate::scan::events::Events;
use crate::{Engine, HotRange, QueryError, condition, session};

/// Names of the columns that count what was read.
pub const EVENTS: &str = "_events";
pub const HOT: &str = "_hot";

pub struct Source {
    pub session: SessionContext,
    pub events: DataFrame,
    /// The limit of the query.
    pub memory_bytes: usize,
    /// The same events without the columns that depend on others.
    pub(super) rows: DataFrame,
    pub(super) packings: Packings,
    pub(super) needs: Needs,
    tiers: Tiers,
    shards: Vec<proto::ShardCoverage>,
}

/// Where rows can come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Tiers {
    Hot,
    Lake,
    Both,
}

impl Source {
    #[boxed]
    pub async fn pin(
        engine: &Engine,
        tenant: &TenantId,
        needs: &Needs,
    ) -> Result<Self, QueryError> {
        let mut events = Events::pin(tenant, None, &engine.hot, engine.lake.as_deref()).await?;
        events.progress = engine.progress.clone();
        events.progress.begin();
        events.subset.clone_from(&engine.subset);
        let of = |error| QueryError::of(error, engine.limits.memory_bytes);
        let has_lake = events
            .pinned
            .as_ref()
            .is_some_and(|pinned| !pinned.is_empty());
        let tiers = match (events.ranges.is_empty(), has_lake) {
            _ if events.pending.is_some() => Tiers::Both,
            (false, true) => Tiers::Both,
            (true, true) => Tiers::Lake,
            (_, false) => Tiers::Hot,
        };
        let shards = shards(&events);
        let packings = Packings::of(engine, events).map_err(of)?;
        let (scan, of_rows) = (&packings.scan, needs.of_rows());
        let rows = engine
            .with_computed(tenant, &of_rows, scan.clone(), None)
            .await?;
        let events = match needs.reads_other_events() {
            true => {
                engine
                    .with_computed(tenant, needs, scan.clone(), None)
                    .await?
            }
            false => rows.clone(),
        };
        Ok(Self {
            session: packings.session.clone(),
            events,
            rows,
            packings,
            needs: needs.clone(),
            memory_bytes: engine.limits.memory_bytes,
            tiers,
            shards,
        })
    }

    /// Plans a condition of ours.
    pub fn condition(&self, text: &str) -> Result<Expr, QueryError> {
        condition::planned(text, &self.session, self.events.schema())
    }

    /// Starts a plan on this node.
    #[boxed]
    pub async fn rows(&self, plan: DataFrame) -> Result<SendableRecordBatchStream, QueryError> {
        let plan = session::Executable::of(plan).await;
        (plan.and_then(|plan| self.packings.engine.execute_here(plan)))
            .map_err(|error| QueryError::of(error, self.memory_bytes))
    }

    /// Aggregates that count all rows and, if both tiers are read, those of the hot tier.
    pub fn tallies(&self) -> Vec<Expr> {
        let count = datafusion::functions_aggregate::expr_fn::count;
        let all = count(lit(1_i64)).alias(EVENTS);
        let hot = || {
            let one = datafusion::logical_expr::when(is_hot(), lit(1_i64))
                .end()
                .ok()?;
            Some(count(one).alias(HOT))
        };
        let hot = (self.tiers == Tiers::Both).then(hot).flatten();
        std::iter::once(all).chain(hot).collect()
    }

    pub fn coverage(&self, range: &Range, now_us: i64, events: u64, hot: u64) -> proto::Coverage {
        let hot_events = match self.tiers {
            Tiers::Hot => events,
            Tiers::Lake => 0,
            Tiers::Both => hot,
        };
        proto::Coverage {
            hot_events,
            lake_events: events - hot_events,
            complete_to: range::text(now_us),
            from: range.from_us.map(range::text).unwrap_or_default(),
            to: range.to_us.map(range::text).unwrap_or_default(),
            shards: self.shards.clone(),
            missing_events: Vec::new(),
        }
    }
}

fn shards(events: &Events) -> Vec<proto::ShardCoverage> {
    let watermark = |shard| {
        events
            .pinned
            .as_ref()
            .and_then(|pinned| pinned.watermark.get(&shard).copied())
    };
    let coverage = |tail: &HotRange| {
        let lake = watermark(tail.shard).unwrap_or(Seq::FIRST);
        let shard = u32::from(tail.shard.0);
        proto::ShardCoverage {
            shard,
            lake_below_seq: lake.0,
            hot_below_seq: tail.to.max(lake).0,
        }
    };
    events.tails.iter().map(coverage).collect()
}
