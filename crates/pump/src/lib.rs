//! Changes of a PostgreSQL database, from a logical replication slot to a node's `/v1/cdc`.
//!
//! A change is stored once, or a gap records its loss (`docs/reference/changes.md`). The slot is advanced
//! only to a checkpoint that the node has stored, and a stream resumes after the changes that the node has.
//!
//! The stream is PostgreSQL's own (`START_REPLICATION`), not repeated `pg_logical_slot_peek_changes`: that function decodes
//! everything since the slot's restart point at every call and returns a transaction only whole. The replication crates that
//! there are (`pgwire-replication` 0.5 and others) speak to `pgoutput` only, so the few messages are read here, with the
//! protocol crate of `tokio-postgres`. <https://www.postgresql.org/docs/current/protocol-replication.html>
//!
//! ```no_run
//! # async fn example() -> Result<(), watershed_pump::PumpError> {
//! let settings = watershed_pump::Settings::new("postgres://repl:secret@db/shop", "watershed", "http://127.0.0.1:4318");
//! let report = watershed_pump::run(settings, async { /* until Ctrl-C */ }).await?;
//! println!("{} changes", report.changes);
//! # Ok(())
//! # }
//! ```

mod address;
mod batch;
mod catalog;
mod change;
mod channel_binding;
mod checkpoint;
mod connection;
mod database;
mod delivery;
mod error;
mod guard;
mod lsn;
mod node;
mod pgoutput;
mod plan;
mod publication;
mod replication;
mod routes;
mod selection;
mod server;
mod session;
mod settings;
mod slot;
mod snapshot;
mod ssl;
mod stop;
mod stream;
mod tls;
mod trace;
mod waits;
mod wal2json;

use std::time::Duration;

use tokio::time::sleep;

pub use error::{PumpError, ServerError};
pub use lsn::Lsn;
pub use plan::Plan;
pub use settings::Settings;
pub use tls::TlsFiles;

use session::Session;
use stop::Stop;
use waits::Waits;

/// The time that a request in flight and the last checkpoint get at a stop.
const STOP_GRACE: Duration = Duration::from_secs(5);
/// A server that was silent may have been busy. Until it makes progress, it gets twice the time, up to this factor.
const PATIENCE_FACTOR_MAX: u32 = 64;

/// Totals of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Changes that a node took, those it knew already included.
    pub changes: u64,
    /// Changes that a node will never take, see [`Settings::skip_rejected`].
    pub rejected: u64,
    /// Requests that were answered.
    pub requests: u64,
    /// The last LSN that was confirmed to the slot.
    pub confirmed: Lsn,
}

/// Finds out what [`run`] would do. It changes nothing.
///
/// # Errors
/// When a setting is invalid, or PostgreSQL cannot be asked.
pub async fn plan(settings: Settings) -> Result<Plan, PumpError> {
    Box::pin(Session::new(settings)?.plan()).await
}

/// Pumps until `shutdown` is ready; then what is on its way gets a few seconds to be answered. Lost connections on either
/// side are opened again, for as long as it takes.
///
/// # Errors
/// A [`PumpError`] that waiting does not cure: settings, permissions, a missing slot or plugin, a request the node refuses.
pub async fn run(
    settings: Settings,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> Result<Report, PumpError> {
    let new_waits = || Waits::new(settings.wait_min, settings.wait_max);
    let (stop, mut waits) = (Stop::new(shutdown), new_waits());
    let mut session = Session::new(settings.clone())?;
    loop {
        let before = session.report();
        let result = tokio::select! {
            result = Box::pin(session.run(&stop)) => result,
            () = async { stop.requested().await; sleep(STOP_GRACE).await } => Err(PumpError::Silent(STOP_GRACE)),
        };
        let error = match result {
            Err(error) if !stop.is_requested() => error,
            // The next start finds the changes that were stored since the last checkpoint.
            Err(error) => {
                tracing::warn!(%error, "stopped without a last checkpoint");
                return Ok(session.report());
            }
            Ok(()) => return Ok(session.report()),
        };
        if !error.is_retryable() {
            return Err(error);
        }
        if session.report() != before {
            (waits, session.patience) = (new_waits(), settings.read_timeout);
        } else if matches!(error, PumpError::Silent(_)) {
            session.patience =
                (2 * session.patience).min(PATIENCE_FACTOR_MAX * settings.read_timeout);
        }
        let wait = waits.next_wait();
        tracing::warn!(%error, ?wait, "replication failed; will retry");
        if stop.unless_requested(sleep(wait)).await.is_none() {
            return Ok(session.report());
        }
    }
}
