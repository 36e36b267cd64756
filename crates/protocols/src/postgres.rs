//! PostgreSQL's wire protocol, version 3.0: <https://www.postgresql.org/docs/15/protocol.html>.
//!
//! The database is the tenant and the password is the key. The listener owns the socket, TLS and
//! the timeouts; it calls [`negotiate`] and then [`serve`].

mod cancel;
mod command;
mod copy;
mod dialogue;
mod failure;
mod frontend;
mod lexer;
mod login;
mod parameters;
mod portal;
mod rows;
mod session;
mod settings;
mod transaction;
mod watch;
mod wire;

use std::net::IpAddr;
use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite};
use watershed_service::{Refusal, Service};

use cancel::Cancellations;
use failure::Failure;
use frontend::Startup;
use session::Session;
use wire::Wire;

pub use login::{Opening, negotiate};
pub use watch::{Phase, Watch};

/// The state that the connections of a node share. Cheap to clone.
#[derive(Clone)]
pub struct Server {
    service: Service,
    cancellations: Arc<Cancellations>,
}

impl Server {
    /// A server without connections.
    #[must_use]
    pub fn new(service: Service) -> Self {
        Self {
            service,
            cancellations: Arc::default(),
        }
    }
}

/// A connection, as the listener knows it.
pub struct Client<'a> {
    pub address: IpAddr,
    /// The bytes that [`negotiate`] has read of the first message.
    pub first: &'a [u8],
    /// Whether the node has a certificate, and the client did not ask for TLS.
    pub lacks_tls: bool,
    /// Set if the connection is beyond the limit, and so may only cancel a statement.
    pub excess: Option<String>,
    pub watch: &'a dyn Watch,
}

/// Serves one connection until it ends. `server` is an error while the node starts.
pub async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    client: Client<'_>,
    server: Result<Server, Refusal>,
) {
    let mut wire = Wire::new(Box::new(stream), client.first);
    let ended = Box::pin(converse(&mut wire, client, server)).await;
    wire.close(ended.err()).await;
}

async fn converse(
    wire: &mut Wire,
    client: Client<'_>,
    server: Result<Server, Refusal>,
) -> Result<(), Failure> {
    let request = match wire.startup().await? {
        Startup::Login(request) => request,
        // Clients send it without TLS. Its secret only lets them end a statement.
        Startup::Cancel(key) => {
            server?.cancellations.cancel(key);
            return Ok(());
        }
    };
    if let Some(message) = client.excess {
        return Err(Failure::new(failure::TOO_MANY_CONNECTIONS, message));
    }
    if client.lacks_tls {
        let message = "this port uses TLS; connect with sslmode=require or sslmode=verify-full";
        return Err(Failure::new(failure::INVALID_AUTHORIZATION, message));
    }
    let server = server?;
    let login = login::log_in(wire, &server.service, client.address, request).await?;
    let (ended, cancel) = (login.caller.ended(), server.cancellations.register());
    let mut session = Session::new(wire, server.service, login, cancel);
    tokio::select! {
        denial = ended => Err(Refusal::from(denial).into()),
        ended = Box::pin(dialogue::run(&mut session, client.watch)) => ended,
    }
}
