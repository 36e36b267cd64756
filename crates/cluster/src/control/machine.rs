//! Applies the control log, and decides when a snapshot should replace it.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message as _;
use tokio::sync::watch;
use watershed_schema::limits::PEER_MESSAGE_BYTES_MAX;
use watershed_schema::proto::control_command::Command;
use watershed_schema::proto::{ControlCommand, ControlState, KeyChange};
use watershed_schema::{EntryKind, Lsn};

use super::outcome::encode_outcome;
use super::revision::{RELEASE, check_minimum};
use super::state::ControlView;
use crate::StateMachine;

/// The log is trimmed when it has this many commands, or this many bytes.
pub(super) const LOG_COMMANDS_MAX: usize = 1_000;
const LOG_BYTES_MAX: usize = 8 << 20;
/// A larger state could not be sent to a replica. Only tens of megabytes of API keys lead to that.
const SNAPSHOT_BYTES_MAX: usize = PEER_MESSAGE_BYTES_MAX - (1 << 20);

/// The state machine of the control group. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Control(Arc<Mutex<Inner>>);

#[derive(Debug, Default)]
struct Inner {
    view: watch::Sender<Arc<ControlView>>,
    /// While a new log is applied from its start: the state, which is older than the published one.
    rewound: Option<Arc<ControlView>>,
    /// The last command that was applied.
    applied: Option<Lsn>,
    /// The state for the next snapshot, and its position.
    checkpoint: Option<(Lsn, Arc<ControlView>)>,
    log: Log,
    failure: Option<String>,
}

/// The log after the last checkpoint or snapshot.
#[derive(Debug, Default)]
struct Log {
    /// The minimum revision at its start.
    revision: u32,
    commands: usize,
    bytes: usize,
    /// Whether it has the value of an object that was replaced or deleted since.
    has_old_values: bool,
    is_expired: bool,
}

impl Log {
    fn after(view: &ControlView) -> Self {
        Self {
            revision: view.minimum.revision,
            ..Self::default()
        }
    }
}

impl Control {
    /// Follows the state.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<Arc<ControlView>> {
        self.0.lock().view.subscribe()
    }

    /// Starts again, for a log that is copied from its start. [`Self::watch`] keeps the present state
    /// until [`Self::publish`]: an earlier one may lack keys, or have revoked ones.
    pub fn rewind(&self) {
        let mut inner = self.0.lock();
        (inner.rewound, inner.applied) = (Some(Arc::default()), None);
        inner.log = Log::default();
    }

    /// Whether [`Self::watch`] waits for [`Self::publish`].
    #[must_use]
    pub fn is_rewound(&self) -> bool {
        self.0.lock().rewound.is_some()
    }

    /// Ends a [`Self::rewind`].
    pub fn publish(&self) {
        let mut inner = self.0.lock();
        if let Some(view) = inner.rewound.take() {
            inner.view.send_replace(view);
        }
    }

    /// The reason why this release could not apply the log, if it could not.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        self.0.lock().failure.clone()
    }

    /// Whether the log or its snapshot has the value of an object that was replaced or deleted since.
    #[must_use]
    pub fn has_old_values(&self) -> bool {
        self.0.lock().log.has_old_values
    }

    /// Makes the next checkpoint due, however short the log is.
    pub fn expire(&self) {
        self.0.lock().log.is_expired = true;
    }

    /// If the log should be trimmed, keeps the current state for a snapshot and returns its position.
    /// The caller purges up to there before it calls again.
    ///
    /// Without a minimum version nothing is trimmed, because a member may drop parts of a snapshot.
    /// A raised minimum is followed by a snapshot, which older releases refuse to open.
    #[must_use]
    pub fn checkpoint(&self) -> Option<Lsn> {
        let mut inner = self.0.lock();
        if inner.rewound.is_some() {
            return None;
        }
        let (view, log) = (inner.state(), &inner.log);
        let is_long =
            log.is_expired || log.commands >= LOG_COMMANDS_MAX || log.bytes >= LOG_BYTES_MAX;
        let is_due = view.minimum.revision > log.revision || view.minimum.revision > 0 && is_long;
        inner.checkpoint = None;
        let at = inner.applied.filter(|_| is_due)?;
        inner.log = Log::after(&view);
        let bytes = view.to_proto().encoded_len();
        if bytes > SNAPSHOT_BYTES_MAX {
            tracing::warn!(
                "the control log is not trimmed: its state has {bytes} bytes, limit {SNAPSHOT_BYTES_MAX}; revoke API keys"
            );
            return None;
        }
        inner.checkpoint = Some((at, view));
        Some(at)
    }
}

impl Inner {
    fn state(&self) -> Arc<ControlView> {
        (self.rewound.clone()).unwrap_or_else(|| Arc::clone(&self.view.borrow()))
    }

    fn set_state(&mut self, view: ControlView) {
        match &mut self.rewound {
            Some(rewound) => *rewound = Arc::new(view),
            None => drop(self.view.send_replace(Arc::new(view))),
        }
    }

    fn apply(&mut self, lsn: Lsn, kind: EntryKind, payload: &Bytes) -> io::Result<Bytes> {
        let command = known_command(kind, payload).ok_or_else(|| {
            io::Error::other(format!(
                "entry {lsn} of the control log has a command that release {RELEASE} does not know: upgrade this node"
            ))
        })?;
        let mut view = ControlView::clone(&self.state());
        self.log.has_old_values |=
            matches!(&command, Command::ObjectChange(change) if change.expected_version > 0);
        let outcome = view.apply(command);
        check_minimum(&view.minimum)?;
        self.set_state(view);
        self.applied = Some(lsn);
        self.log.commands += 1;
        self.log.bytes += payload.len();
        Ok(encode_outcome(&outcome))
    }

    fn restore(&mut self, snapshot: &[u8]) -> io::Result<()> {
        let view = ControlView::from_proto(ControlState::decode(snapshot)?);
        check_minimum(&view.minimum)?;
        (self.applied, self.log) = (None, Log::after(&view));
        self.set_state(view);
        Ok(())
    }
}

fn known_command(kind: EntryKind, payload: &Bytes) -> Option<Command> {
    match ControlCommand::decode(payload.clone()).ok()?.command? {
        Command::KeyChange(KeyChange { change: None, .. }) => None,
        command => (kind == EntryKind::Control).then_some(command),
    }
}

impl StateMachine for Control {
    fn apply(&mut self, lsn: Lsn, kind: EntryKind, payload: &Bytes) -> io::Result<Bytes> {
        let mut inner = self.0.lock();
        let applied = inner.apply(lsn, kind, payload);
        applied.inspect_err(|error| inner.failure = Some(error.to_string()))
    }

    fn snapshot(&self, at: Lsn) -> io::Result<Bytes> {
        let inner = self.0.lock();
        let view = match &inner.checkpoint {
            Some((lsn, view)) if *lsn == at => Arc::clone(view),
            _ if inner.applied <= Some(at) => inner.state(),
            _ => return Err(io::Error::other(format!("entry {at} has no checkpoint"))),
        };
        drop(inner);
        Ok(view.to_proto().encode_to_vec().into())
    }

    fn restore(&mut self, snapshot: &[u8]) -> io::Result<()> {
        let mut inner = self.0.lock();
        let restored = inner.restore(snapshot);
        restored.inspect_err(|error| inner.failure = Some(error.to_string()))
    }
}
