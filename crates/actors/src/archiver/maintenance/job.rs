//! The kinds of job, and the state of one.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;
use watershed_lake::{DeleteFilter, Progress};
use watershed_schema::proto::{MaintenanceJob, PeerDeleteFilter, UpkeepStep};

use crate::{Maintenance, now_us};

/// Longer intervals are cut to this, which can be added to an `Instant`.
const INTERVAL_MAX: Duration = Duration::from_secs(365 * 24 * 3_600);

/// Kinds of maintenance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Compaction,
    Expiry,
    Orphans {
        dry_run: bool,
    },
    /// Deletes rows that are past their retention.
    Retention,
    /// Deletes requested rows.
    Deletion,
}

impl Kind {
    /// The jobs that run by themselves, each before those that clean up after it.
    pub(crate) const REGULAR: [Self; 4] = [
        Self::Retention,
        Self::Compaction,
        Self::Expiry,
        Self::Orphans { dry_run: false },
    ];

    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Compaction => "compaction",
            Self::Expiry => "expiry",
            Self::Orphans { .. } => "orphans",
            Self::Retention => "retention",
            Self::Deletion => "deletion",
        }
    }

    /// Whether it destroys data by its age, and so waits while the clock is in doubt.
    pub(super) fn needs_clock(self) -> bool {
        match self {
            Self::Retention | Self::Expiry | Self::Orphans { dry_run: false } => true,
            Self::Compaction | Self::Deletion | Self::Orphans { dry_run: true } => false,
        }
    }

    pub(super) fn interval(self, maintenance: &Maintenance) -> Option<Duration> {
        let interval = match self {
            Self::Compaction => maintenance.compaction_interval,
            Self::Expiry => maintenance.expiry_interval,
            Self::Orphans { dry_run: false } => maintenance.orphan_interval,
            Self::Retention => maintenance.retention_interval,
            Self::Orphans { dry_run: true } | Self::Deletion => None,
        };
        interval.map(|interval| interval.min(INTERVAL_MAX))
    }

    /// The step that reports a failure.
    pub(super) fn failed(self, reason: &str) -> UpkeepStep {
        UpkeepStep {
            job: self.as_str().to_owned(),
            failed: reason.to_owned(),
            ..UpkeepStep::default()
        }
    }
}

/// A job that is scheduled, requested or unfinished.
pub(super) struct Job {
    pub(super) kind: Kind,
    /// The time of its next round.
    pub(super) due: Instant,
    pub(super) record: MaintenanceJob,
    /// The record as the control log has it.
    pub(super) stored: Option<MaintenanceJob>,
    /// Of a deletion, once it is read.
    pub(super) rows: Option<Arc<PeerDeleteFilter>>,
    /// Whether the next round of a deletion only ends it.
    pub(super) is_cancelled: bool,
    pub(super) clients: Vec<oneshot::Sender<Vec<UpkeepStep>>>,
    pub(super) run: Run,
}

/// The state that a job keeps in memory from its first round to its end or failure.
#[derive(Default)]
pub(super) struct Run {
    pub(super) progress: Progress,
    pub(super) filter: Option<DeleteFilter>,
    /// The time from which a run of retention measures ages.
    pub(super) started_us: Option<i64>,
    /// The rounds after which only newly archived files were left.
    pub(super) caught_up: u32,
    pub(super) total: UpkeepStep,
    pub(super) dead_letters: Vec<UpkeepStep>,
}

impl Job {
    /// A job that is due now.
    pub(super) fn new(kind: Kind) -> Self {
        Self {
            kind,
            due: Instant::now(),
            record: MaintenanceJob {
                job: kind.as_str().to_owned(),
                started_us: now_us(),
                ..MaintenanceJob::default()
            },
            stored: None,
            rows: None,
            is_cancelled: false,
            clients: Vec::new(),
            run: Run::default(),
        }
    }

    pub(super) fn reply(&mut self, steps: &[UpkeepStep]) {
        for client in self.clients.drain(..) {
            // The client may have disconnected.
            drop(client.send(steps.to_vec()));
        }
    }
}
