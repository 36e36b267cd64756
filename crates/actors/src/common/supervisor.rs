//! The supervisor: the failure of an actor ends the node.
//!
//! A shard that failed has its state on disk and nowhere else that can be trusted, so it is not restarted in
//! place: the node says that it failed, its process ends, and the next start reads the disk.

use std::time::Duration;

use ractor::{Actor, ActorProcessingErr, ActorRef, SupervisionEvent};

const STOP_DEADLINE: Duration = Duration::from_secs(30);

pub(crate) struct Supervisor;

/// The supervisor receives only supervision events.
pub(crate) enum SupervisorMessage {}

impl ractor::Message for SupervisorMessage {}

impl Actor for Supervisor {
    type Msg = SupervisorMessage;
    type State = ();
    type Arguments = ();

    async fn pre_start(
        &self,
        _: ActorRef<SupervisorMessage>,
        (): (),
    ) -> Result<(), ActorProcessingErr> {
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        _: ActorRef<SupervisorMessage>,
        event: SupervisionEvent,
        (): &mut (),
    ) -> Result<(), ActorProcessingErr> {
        match event {
            SupervisionEvent::ActorFailed(_, reason) => watershed_supervision::fail(reason),
            SupervisionEvent::ActorStarted(_)
            | SupervisionEvent::ActorTerminated(..)
            | SupervisionEvent::ProcessGroupChanged(_)
            | SupervisionEvent::PidLifecycleEvent(_) => {}
        }
        Ok(())
    }
}

/// Stops an actor and waits for it.
pub(crate) async fn join<M: ractor::Message>(actor: &ActorRef<M>) {
    if let Err(error) = actor.stop_and_wait(None, Some(STOP_DEADLINE)).await {
        tracing::warn!(%error, "actor did not stop in time");
    }
}
