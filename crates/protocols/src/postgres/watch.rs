//! The interface between a session and the listener, which decides when to close it.

use futures::future::BoxFuture;

/// The activity of a connection after its login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// It handles a message.
    Busy,
    /// It waits for the client.
    Idle,
    /// It waits for the client, and holds a result that is partly read.
    Holding,
}

/// The listener's view of a connection.
pub trait Watch: Sync {
    /// Records a change of phase.
    fn enter(&self, phase: Phase);
    /// Completes when the connection is to end, with `true` if the node is shutting down, and
    /// `false` if it has been idle for too long.
    fn closing(&self) -> BoxFuture<'_, bool>;
}
