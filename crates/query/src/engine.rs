//! The query engine of a node, and its limits.

mod running;
mod watch;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, Semaphore};
use tokio_util::sync::CancellationToken;
use watershed_lake::Lake;
use watershed_memory::MemoryBudget;
use watershed_schema::Placeholders;

use crate::limits::allowance::Allowances;
use crate::nodes::{Distribution, DistributionCounts, DistributionSettings};
use crate::optimization::Switches;
use crate::persons::LinkCache;
use crate::runtime::disk::Disk;
use crate::runtime::{Overflow, cores};
use crate::scan::subset::Subset;
use crate::series_cache::{MetricSettings, SeriesCache};
use crate::states::{InUse, Preparation};
use crate::{Frame, HotTier, Optimization, Progress, SpillSettings, SpillUsage, postgres};

pub(crate) use running::start_for;
pub use watch::Watch;

/// The default number of queries that run at once, for each core.
const QUERIES_PER_CORE: usize = 4;

/// The limits of one query.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The longest running time, even if the client asks for more.
    pub deadline: Duration,
    /// The memory of sorts, joins and aggregates, and the size of one function result.
    pub memory_bytes: usize,
    /// The rows of a result.
    pub rows_max: u64,
}

/// SQL over `events`. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Engine {
    pub(crate) hot: Arc<dyn HotTier>,
    pub(crate) lake: Option<Arc<Lake>>,
    pub(crate) limits: Limits,
    /// The deadline of a query that spills, if it is longer than that of `limits`.
    pub(crate) spill_deadline: Duration,
    pub(crate) memory: MemoryBudget,
    pub(crate) allowances: Allowances,
    pub(crate) link_cache: Arc<LinkCache>,
    pub(crate) series_cache: Arc<SeriesCache>,
    pub(crate) in_use: Arc<InUse>,
    /// If it is set, a statement only computes its states, and returns no rows.
    pub(crate) preparation: Option<Preparation>,
    /// Updated by queries as they run.
    pub(crate) progress: Progress,
    pub(crate) concurrency: usize,
    /// A permit for each query that may run.
    pub(crate) slots: Arc<Semaphore>,
    /// Ends the oldest query, so that those that wait for the lake do not keep all slots.
    pub(crate) eviction: Arc<Notify>,
    pub(crate) shutdown: CancellationToken,
    /// Whether `EXPLAIN` may show files and metrics, which describe the rows of all tenants.
    pub(crate) shows_storage: bool,
    pub(crate) reads_earlier_fingerprints: bool,
    pub(crate) usage: Option<Arc<dyn crate::UsageSource>>,
    pub(crate) frame: Option<Arc<Frame>>,
    pub(crate) subset: Option<Arc<Subset>>,
    pub(crate) postgres: Option<Arc<postgres::Session>>,
    pub(crate) distribution: Option<Arc<Distribution>>,
    pub(crate) overflow: Overflow,
    pub(crate) switches: Switches,
}

impl Engine {
    /// An engine over a hot tier and a lake.
    #[must_use]
    pub fn new(hot: Arc<dyn HotTier>, lake: Option<Arc<Lake>>, limits: Limits) -> Self {
        let concurrency = QUERIES_PER_CORE * cores().max(2);
        Self {
            hot,
            lake,
            limits,
            spill_deadline: Duration::ZERO,
            memory: MemoryBudget::unlimited(),
            allowances: Allowances::default(),
            link_cache: Arc::new(LinkCache::new(Placeholders::default(), usize::MAX)),
            series_cache: Arc::new(SeriesCache::new(MetricSettings::default())),
            in_use: Arc::default(),
            preparation: None,
            progress: Progress::default(),
            concurrency,
            slots: Arc::new(Semaphore::new(concurrency)),
            eviction: Arc::default(),
            shutdown: CancellationToken::new(),
            shows_storage: false,
            reads_earlier_fingerprints: true,
            usage: None,
            frame: None,
            subset: None,
            postgres: None,
            distribution: None,
            overflow: Overflow::default(),
            switches: Switches::default(),
        }
    }

    /// The same engine, in which no constant changes `error_fingerprint`.
    #[must_use]
    pub fn with_current_fingerprints(mut self) -> Self {
        self.reads_earlier_fingerprints = false;
        self
    }

    /// The same engine without a limit of rows, for a reader that keeps only some of them at a time.
    #[must_use]
    pub fn with_all_rows(mut self) -> Self {
        self.limits.rows_max = u64::MAX;
        self
    }

    /// The same engine, with the table function `usage`.
    #[must_use]
    pub fn with_usage(mut self, source: Arc<dyn crate::UsageSource>) -> Self {
        self.usage = Some(source);
        self
    }

    /// The same engine, drawing on the node's memory budget.
    #[must_use]
    pub fn with_memory(self, memory: MemoryBudget) -> Self {
        Self { memory, ..self }
    }

    /// The same engine. If `is_sharing`, sorts, joins and aggregates may exceed the limit for
    /// memory, up to half of what other queries leave of the budget.
    #[must_use]
    pub fn sharing_memory(mut self, is_sharing: bool) -> Self {
        self.overflow.is_sharing = is_sharing;
        self
    }

    /// The same engine, where queries that do not fit into memory spill to disk, if any is allowed.
    #[must_use]
    pub fn with_spilling(mut self, settings: SpillSettings) -> Self {
        self.overflow.disk = (settings.bytes_max > 0).then(|| Arc::new(Disk::new(settings)));
        self
    }

    /// The same engine, where a query that has started to spill may run for this long in all.
    #[must_use]
    pub fn with_spill_deadline(self, spill_deadline: Duration) -> Self {
        Self {
            spill_deadline,
            ..self
        }
    }

    /// The use of the disk by this engine and its clones.
    #[must_use]
    pub fn spill_usage(&self) -> SpillUsage {
        let disk = self.overflow.disk.as_deref();
        disk.map(Disk::usage).unwrap_or_default()
    }

    /// The same engine, where large queries run on several nodes. The current Tokio runtime keeps the
    /// contact with them.
    #[must_use]
    pub fn with_distribution(mut self, settings: DistributionSettings) -> Self {
        self.distribution = Some(Arc::new(Distribution::new(settings, self.concurrency)));
        self
    }

    /// The distributed work of this engine and its clones.
    #[must_use]
    pub fn distribution_counts(&self) -> DistributionCounts {
        self.distribution
            .as_ref()
            .map(|it| *it.counts.lock())
            .unwrap_or_default()
    }

    /// A plan with one partition has no exchange at which it could be distributed.
    pub(crate) fn partitions(&self) -> usize {
        cores().max(1 + usize::from(self.distribution.is_some()))
    }

    /// The same engine with other ids that name no person, and a limit for the links between ids.
    #[must_use]
    pub fn with_persons(self, placeholders: Placeholders, link_bytes: usize) -> Self {
        Self {
            link_cache: Arc::new(LinkCache::new(placeholders, link_bytes)),
            ..self
        }
    }

    /// The same engine with other settings for PromQL.
    #[must_use]
    pub fn with_metrics(self, settings: MetricSettings) -> Self {
        Self {
            series_cache: Arc::new(SeriesCache::new(settings)),
            ..self
        }
    }

    /// The ids that name no person.
    #[must_use]
    pub fn placeholders(&self) -> &Placeholders {
        self.link_cache.placeholders()
    }

    /// The same engine, running at most `queries` at once; 0 keeps the default.
    #[must_use]
    pub fn with_concurrency(self, queries: u16) -> Self {
        match usize::from(queries) {
            0 => self,
            concurrency => Self {
                concurrency,
                slots: Arc::new(Semaphore::new(concurrency)),
                eviction: Arc::default(),
                ..self
            },
        }
    }

    /// The same engine with these optimizations switched off. Results stay the same.
    #[must_use]
    pub fn without(mut self, optimizations: &[Optimization]) -> Self {
        for optimization in optimizations {
            self.switches.turn_off(*optimization);
        }
        self
    }

    /// The number of queries of this engine and its clones that have used an optimization.
    #[must_use]
    pub fn queries_using(&self, optimization: Optimization) -> u64 {
        self.switches.queries(optimization)
    }

    /// The deadline of a query, and that of one that spills.
    #[must_use]
    pub fn deadlines(&self) -> [Duration; 2] {
        let deadline = self.limits.deadline;
        [deadline, self.spill_deadline.max(deadline)]
    }

    /// The memory budget that queries draw on.
    #[must_use]
    pub fn memory(&self) -> &MemoryBudget {
        &self.memory
    }

    /// The same engine over another hot tier. Other nodes do not have it, so queries stay on this one.
    #[must_use]
    pub fn with_hot_tier(self, hot: Arc<dyn HotTier>) -> Self {
        Self {
            hot,
            distribution: None,
            ..self
        }
    }

    /// The same engine for a caller who may see all tenants: `EXPLAIN` shows files and metrics.
    #[must_use]
    pub fn showing_storage(self, shows_storage: bool) -> Self {
        Self {
            shows_storage,
            ..self
        }
    }

    /// The same engine with another deadline, for the node's own statements.
    #[must_use]
    pub fn with_deadline(mut self, deadline: Duration) -> Self {
        self.limits.deadline = deadline;
        self
    }

    /// The same engine, for one request that counts what it reads in `progress`.
    #[must_use]
    pub fn watched(&self, progress: Progress) -> Self {
        Self {
            progress,
            ..self.clone()
        }
    }

    /// The same engine, for the statements and the PromQL of a panel or a rule.
    #[must_use]
    pub fn framed(&self, frame: Frame) -> Self {
        Self {
            frame: Some(Arc::new(frame)),
            ..self.clone()
        }
    }

    /// The same engine, whose statements see only a subset of the events.
    #[must_use]
    pub fn within(&self, subset: Arc<Subset>) -> Self {
        use Optimization::{CachedStates, Distribution, HeaderCounts, ManifestCounts, Search};
        let engine = Self {
            subset: Some(subset),
            ..self.clone()
        };
        // These take whole files and batches.
        engine.without(&[
            CachedStates,
            Distribution,
            HeaderCounts,
            ManifestCounts,
            Search,
        ])
    }

    /// The rows of the longest slice of a file.
    #[must_use]
    pub fn slice_rows(&self) -> u64 {
        let lake = self.lake.as_deref();
        lake.map_or(watershed_lake::storage::SLICE_ROWS as u64, |lake| {
            lake.slice_rows()
        })
    }

    /// The same engine, for one statement of a PostgreSQL client.
    #[must_use]
    pub fn for_postgres(&self, session: postgres::Session) -> Self {
        Self {
            postgres: Some(Arc::new(session)),
            ..self.clone()
        }
    }

    /// From now on, ends every query that does not finish within half a second.
    pub fn shut_down(&self) {
        self.shutdown.cancel();
    }
}
