//! One connection in the hands of the actor library: from hand-over to its end, with heartbeats between.

use std::sync::Arc;

use ractor_cluster::NodeServerMessage;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{MissedTickBehavior, interval, timeout};
use watershed_schema::NodeId;

use crate::election::{Candidate, Key};
use crate::gateway;
use crate::handshake::Handshaken;
use crate::home::LocalNode;
use crate::library::{PREVIOUS, Phase};
use crate::limits::{HANDSHAKE_DEADLINE, HEARTBEAT_INTERVAL, HEARTBEAT_MISSES_MAX};
use crate::session::Session;
use crate::socket::Valve;

/// Receives the state changes of a link.
pub(crate) trait Observer: Send + Sync + 'static {
    fn session_up(&self, key: Key, session: Arc<Session>);
    fn session_down(&self, key: Key, why: String);
}

/// The task that keeps a connection.
pub(crate) struct Link {
    stop: watch::Sender<bool>,
    task: JoinHandle<()>,
}

impl Link {
    /// Takes a connection over, after the tasks in `before` have ended: the library chooses by chance between two
    /// sessions of the same pair, so it never sees two.
    pub(crate) fn start(
        home: Arc<LocalNode>,
        peer: impl Observer,
        connection: Handshaken,
        before: Vec<JoinHandle<()>>,
    ) -> Self {
        let (stop, stopped) = watch::channel(false);
        let task = tokio::spawn(async move {
            for ended in before {
                if let Err(error) = ended.await {
                    tracing::error!(%error, "a connection's task failed");
                }
            }
            let key = connection.candidate.key;
            let session = Box::pin(keep(&home, &peer, connection, stopped));
            let why = watershed_supervision::essential("peer", session).await;
            peer.session_down(key, why);
        });
        Self { stop, task }
    }

    /// Closes it; the task ends when the library has released the connection.
    pub(crate) fn stop(self) -> JoinHandle<()> {
        self.stop.send_replace(true);
        self.task
    }
}

/// Runs a connection until it breaks, misses its heartbeats, or is stopped. Returns the reason.
async fn keep(
    home: &LocalNode,
    peer: &impl Observer,
    connection: Handshaken,
    mut stopped: watch::Receiver<bool>,
) -> String {
    let Handshaken {
        wire,
        candidate,
        peer: node,
        token_out,
        token_in,
        uses_previous,
    } = connection;
    let prefix = if uses_previous { PREVIOUS } else { "" };
    let label = format!(
        "{prefix}n{node}-{}#{}.{}",
        candidate.boot, candidate.key.attempt, candidate.key.dialler
    );
    let mut phases = home.arrivals.expect(&label);
    home.tokens.give(token_in, node);
    let (valve, stream) = wire.into_external(label.clone());
    let handed = home
        .sessions
        .cast(NodeServerMessage::ConnectionOpenedExternal {
            stream,
            is_server: !candidate.dialled,
        });
    let why = match handed {
        Err(error) => format!("the actor library is gone: {error}"),
        Ok(()) => tokio::select! {
            why = live(peer, &mut phases, node, candidate, token_out, uses_previous) => why,
            _ = stopped.wait_for(|stopped| *stopped) => "closed by this node".to_owned(),
        },
    };
    home.tokens.take(token_in);
    end(&mut phases, &valve).await;
    home.arrivals.forget(&label);
    why
}

async fn live(
    peer: &impl Observer,
    phases: &mut watch::Receiver<Phase>,
    node: NodeId,
    candidate: Candidate,
    token: u64,
    uses_previous: bool,
) -> String {
    let ready = phases.wait_for(|phase| matches!(phase, Phase::Ready(..) | Phase::Closed));
    let phase = match timeout(HANDSHAKE_DEADLINE, ready).await {
        Ok(Ok(phase)) => phase.clone(),
        Ok(Err(_)) | Err(_) => {
            return format!("the session was not ready within {HANDSHAKE_DEADLINE:?}");
        }
    };
    let Phase::Ready(_, number) = phase else {
        return "the session closed before it was ready".to_owned();
    };
    let Some(gateway) = gateway::behind(number) else {
        return "the peer has no gateway".to_owned();
    };
    let session = Arc::new(Session::new(
        node,
        candidate.boot,
        token,
        gateway,
        uses_previous,
    ));
    peer.session_up(candidate.key, Arc::clone(&session));
    let why = tokio::select! {
        () = beat(&session) => format!("{HEARTBEAT_MISSES_MAX} heartbeats without an answer"),
        _ = phases.wait_for(|phase| matches!(phase, Phase::Closed)) => "the connection was closed".to_owned(),
    };
    session.close();
    why
}

/// Ends when the peer does not answer.
async fn beat(session: &Session) {
    let mut ticks = interval(HEARTBEAT_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        if session.heartbeat().await >= HEARTBEAT_MISSES_MAX {
            return;
        }
    }
}

/// Makes the library let go, and waits until it has.
async fn end(phases: &mut watch::Receiver<Phase>, valve: &Valve) {
    valve.close();
    let actor = match &*phases.borrow() {
        Phase::Opened(actor) | Phase::Ready(actor, _) => Some(actor.clone()),
        Phase::HandedOver | Phase::Closed => None,
    };
    if let Some(actor) = actor {
        actor.stop(None);
    }
    let closed = phases.wait_for(|phase| matches!(phase, Phase::Closed));
    if timeout(HANDSHAKE_DEADLINE, closed).await.is_err() {
        tracing::warn!("the actor library did not end a session in time");
    }
}
