//! The operations of a node, for all protocols: intake, SQL, analytics, streams, administration.
//!
//! **Invariant:** every operation takes the [`Caller`], checks its rights, gets the tenant from it,
//! and fails with a [`Refusal`]. A protocol therefore only decodes and encodes. Dropping a future or
//! a stream cancels its work. Every request that reads or edits runs in [`Service::scoped`].
#![expect(
    clippy::missing_errors_doc,
    reason = "every operation fails with a `Refusal`, whose variants are documented"
)]

mod ahead;
mod alerts;
mod analytics;
mod changes;
mod cluster;
mod dashboards;
mod dead_letters;
mod deletion;
mod enforcement;
mod errors;
mod failure;
mod hot_tier;
mod intake;
mod lake;
mod loss;
mod metrics;
mod objects;
mod panels;
mod policies;
mod reader;
mod reports;
mod reserved;
mod ruler;
mod scope;
mod settings;
mod sign_in;
mod source_maps;
mod sql;
mod status;
mod subscriptions;
mod tables;
mod time_range;
mod traces;
mod usage;

use std::ops::Deref;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use tokio_util::sync::CancellationToken;
use watershed_actors::Node;
use watershed_backup::Exporter;
use watershed_lake::Lake;
use watershed_memory::MemoryBudget;
use watershed_query::Engine;
use watershed_streams::Streams;
use watershed_supervision::Opaque;

pub use analytics::{Question, Reply};
pub use dashboards::DashboardEntry;
pub use dead_letters::dead_letter_rows;
pub use deletion::{AlertStates, RowsToDelete};
pub use hot_tier::ClusterShards;
pub use intake::{Format, IntakeLimits, Receipt};
pub use panels::{PanelResult, PanelsRequest};
pub use policies::PolicyRetention;
pub use scope::to_json_within_limits;
pub use settings::{Settings, SourceMapLimits, Visitors};
pub use sql::{Pieces, Prepared, Rows, Statement};
pub use subscriptions::{LiveQuery, Subscriptions};
pub use time_range::TimeRange;
pub use traces::spans;
pub use watershed_access::{Auth, Caller, Refusal};
pub use watershed_actors::priority;
pub use watershed_alerts::{RuleFile, Silence};
pub use watershed_notify::Notifier;
pub use watershed_query::postgres;
pub use watershed_query::{
    Description, Encoder, JsonPathsRequest, Listing, Lookup, Param, ParquetWriter, PromQuery,
    Watch, function_names, request_threads,
};
pub use watershed_reports::calls::OutgoingCalls;
pub use watershed_reports::errors::{ErrorDetails, ErrorGroups, ErrorStatus};
pub use watershed_reports::health::Health as ServiceHealth;
pub use watershed_reports::histogram::{Cell as HistogramCell, Key as HistogramKey};
pub use watershed_reports::joins::Joins;
pub use watershed_reports::names::names_sql;
pub use watershed_reports::outliers::Outliers;
pub use watershed_reports::patterns::LogPatterns;
pub use watershed_reports::people::{Persons, PersonsWanted, Session as SessionSummary};
pub use watershed_reports::services::Report as ServiceReport;
pub use watershed_reports::unmatched::Unmatched;
pub use watershed_reports::vitals::WebVitals;
pub use watershed_reports::{FacetsRequest, FacetsResponse, Population, Selection, sample};
pub use watershed_sourcemaps::MAPS_MAX as SOURCE_MAPS_MAX;
pub use watershed_traces::Scope as SpanScope;
pub use watershed_traces::list::{
    LIMIT_MAX as TRACES_MAX, Sort as TraceSort, Trace as TraceSummary,
};
pub use watershed_traces::map::Map as ServiceMap;
pub use watershed_traces::tree::TraceTree;

/// The parts of a running node. Protocols cannot reach them.
pub struct Parts {
    pub auth: Auth,
    pub node: Node,
    /// A clone of the step with which `node` was started.
    pub alert_states: AlertStates,
    pub lake: Option<Arc<Lake>>,
    /// Whether the data folder had not used the lake before this start.
    pub is_lake_new: bool,
    /// Its memory budget is that of the node.
    pub engine: Engine,
    pub streams: Streams,
    pub intake: IntakeLimits,
    /// The folder for this node's counts of received events.
    pub usage_folder: PathBuf,
    /// The setting `lake.usage_interval`.
    pub usage_interval: Duration,
    /// The setting `alerts.paused`.
    pub are_rules_paused: bool,
    /// Cancelled when the node starts to shut down.
    pub drain: CancellationToken,
}

/// The operations of a node. Cheap to clone.
#[derive(Clone)]
pub struct Service(Opaque<Shared>);

/// The state that the clones of a [`Service`] share.
#[derive(Clone)]
pub struct Shared {
    parts: Arc<Parts>,
    /// That of the parts, or a variant of it for panels and rules.
    engine: Arc<Engine>,
    backups: Arc<Exporter>,
    turns: Arc<scope::Turns>,
    settings: Arc<RwLock<Arc<Settings>>>,
    /// That of the notifier, which does not change.
    external_url: Arc<str>,
    policies: Arc<enforcement::Cache>,
    quotas: Arc<usage::Quotas>,
    map_cache: source_maps::Cache,
    usage_sources: usage::Sources,
    /// Starts a round of the work ahead before its time.
    ahead: Arc<tokio::sync::Notify>,
}

impl Deref for Service {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.0
    }
}

impl Service {
    /// A service over the parts of a node.
    #[must_use]
    pub fn new(mut parts: Parts, settings: Settings) -> Self {
        usage::load_meter(&parts.node, &parts.usage_folder);
        let usage_sources =
            usage::Sources::new(parts.node.clone(), parts.lake.clone(), parts.usage_interval);
        parts.engine = parts.engine.with_usage(Arc::new(usage_sources.clone()));
        let backups = Exporter::new(parts.node.clone(), parts.lake.clone(), parts.drain.clone());
        Self(Opaque::new(Shared {
            engine: Arc::new(parts.engine.clone()),
            map_cache: source_maps::Cache::new(parts.lake.clone(), parts.engine.memory().clone()),
            parts: Arc::new(parts),
            backups: Arc::new(backups),
            turns: Arc::default(),
            external_url: settings.notifier.external_url().into(),
            settings: Arc::new(RwLock::new(Arc::new(settings))),
            policies: Arc::default(),
            quotas: Arc::default(),
            usage_sources,
            ahead: Arc::default(),
        }))
    }

    fn settings(&self) -> Arc<Settings> {
        Arc::clone(&self.settings.read())
    }

    /// Gives new settings to all later requests and notifications.
    pub fn replace_settings(&self, settings: Settings) {
        *self.settings.write() = Arc::new(settings);
    }

    fn with_engine(&self, engine: Engine) -> Self {
        Self(Opaque::new(Shared {
            engine: Arc::new(engine),
            ..Shared::clone(self)
        }))
    }

    /// Authenticates the callers of this service.
    #[must_use]
    pub fn auth(&self) -> &Auth {
        &self.parts.auth
    }

    /// The budget that unsent responses must be charged to.
    #[must_use]
    pub fn memory(&self) -> &MemoryBudget {
        self.engine.memory()
    }
}
