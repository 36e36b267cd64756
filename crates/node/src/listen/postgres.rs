//! The port for PostgreSQL's clients. Its connections share the limits and timeouts of the others.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use futures::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use watershed_memory::Purpose;
use watershed_protocols::postgres::{self, Client, Opening, Phase, Server, Watch};
use watershed_service::Refusal;

use super::activity::{Activity, Unread};
use super::connection::accept;
use super::endpoint::Shared;
use super::registry::{Registration, count_closed};
use super::socket::Socket;
use crate::tls::Tls;

/// Returns the server, or the reason why the node is not ready.
pub(crate) type Admission = Arc<dyn Fn() -> Result<Server, Refusal> + Send + Sync>;

pub(super) struct Acceptor {
    pub(super) tls: Option<Arc<Tls>>,
    pub(super) shared: Arc<Shared>,
    pub(super) admission: watch::Receiver<Option<Admission>>,
    pub(super) tasks: TaskTracker,
    pub(super) abort: CancellationToken,
}

impl Acceptor {
    pub(super) async fn run(self: Arc<Self>, listener: TcpListener) {
        while let Some((stream, peer, registration)) = accept(&listener, &self.shared).await {
            let (this, activity) = (Arc::clone(&self), Arc::clone(&registration.activity));
            let serving = async move {
                tokio::select! {
                    served = Box::pin(this.open(stream, peer, registration)) => {
                        if let Err(error) = served {
                            tracing::debug!(%error, %peer, "handshake failed");
                        }
                    }
                    () = this.supervise(&activity) => {}
                }
            };
            // This protocol only reads, and its messages are parsed in the task of their connection.
            let serving = self.abort.child_token().run_until_cancelled_owned(serving);
            watershed_service::request_threads().spawn(self.tasks.track_future(serving));
        }
    }

    /// Completes when the registry closes the connection.
    async fn supervise(&self, activity: &Activity) {
        let closed = || activity.wait_until(|state| state.is_closed);
        if (self.shared.stopping.run_until_cancelled(closed()).await).is_none() {
            activity.close_gracefully();
            closed().await;
        }
    }

    async fn open(
        &self,
        mut stream: TcpStream,
        peer: SocketAddr,
        registration: Registration,
    ) -> io::Result<()> {
        match (
            postgres::negotiate(&mut stream, self.tls.is_some()).await?,
            &self.tls,
        ) {
            (Opening::Plain(first), _) => self.serve(stream, Some(first), peer, registration).await,
            (Opening::Tls, Some(tls)) => {
                let stream = Arc::clone(tls).accept_postgres(stream).await?;
                self.serve(stream, None, peer, registration).await;
            }
            (Opening::Tls, None) => {}
        }
        Ok(())
    }

    async fn serve(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        plain: Option<[u8; 8]>,
        peer: SocketAddr,
        registration: Registration,
    ) {
        let watched = Watched {
            activity: Arc::clone(&registration.activity),
            stopping: self.shared.stopping.clone(),
        };
        {
            let mut state = watched.activity.state.lock();
            // The server closes only after an error, when the client may still be sending.
            (state.is_postgres, state.was_refused) = (true, true);
        }
        let client = Client {
            address: peer.ip().to_canonical(),
            first: plain.as_ref().map_or(&[], |first| first),
            lacks_tls: plain.is_some() && self.tls.is_some(),
            excess: registration.is_excess.then(|| {
                count_closed("limit");
                self.shared.registry.too_many()
            }),
            watch: &watched,
        };
        let mut admission = self.admission.clone();
        let admission = admission.wait_for(Option::is_some).await.ok();
        let Some(server) = admission.and_then(|admit| admit.as_ref().map(|admit| admit())) else {
            return;
        };
        postgres::serve(Socket::new(stream, registration), client, server).await;
    }
}

struct Watched {
    activity: Arc<Activity>,
    stopping: CancellationToken,
}

impl Watch for Watched {
    fn enter(&self, phase: Phase) {
        let (mut state, now) = (self.activity.state.lock(), Instant::now());
        state.requests = usize::from(phase == Phase::Busy);
        (state.head_since, state.idle_since) = (None, now);
        state.unread.clear();
        state
            .unread
            .extend((phase == Phase::Holding).then_some(Unread {
                request: 0,
                purpose: Purpose::Query,
                since: now,
            }));
    }

    fn closing(&self) -> BoxFuture<'_, bool> {
        Box::pin(async {
            let closing = self
                .activity
                .wait_until(|state| state.closing_since.is_some());
            closing.await;
            self.stopping.is_cancelled()
        })
    }
}
