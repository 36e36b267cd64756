//! From a TCP connection to one that the peer actor may adopt.
//!
//! ```text
//! dialler                     acceptor
//!    Hello ───────────────────▶ version, cluster, certificate
//!    version, … ◀────────────── Hello, Proof
//!    claims its place
//!    Proof ───────────────────▶ secret; claims its place
//!    adopts ◀────────────────── Accepted; adopts
//! ```
//!
//! A node that refuses sends its reason before closing, so that it is in both logs.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::net::TcpStream;
use tokio::time::timeout;
use watershed_schema::NodeId;

use crate::config::check_address;
use crate::credentials::{Credential, Credentials};
use crate::election::{Candidate, Key};
use crate::hello::{Greeting, Hello, receive, send};
use crate::home::LocalNode;
use crate::limits::HANDSHAKE_DEADLINE;
use crate::proof::Role;
use crate::socket::{Wire, connect};
use crate::tls::is_of;
use crate::{DialError, HandshakeRefusal, RefusalCode};

/// The first byte of a TLS connection.
const TLS_HANDSHAKE: u8 = 0x16;
const REFUSAL_DEADLINE: Duration = Duration::from_millis(500);

/// A connection whose two ends know each other.
pub(crate) struct Handshaken {
    pub(crate) wire: Wire,
    pub(crate) candidate: Candidate,
    pub(crate) peer: NodeId,
    /// The token on this node's calls.
    pub(crate) token_out: u64,
    /// The token on the peer's calls.
    pub(crate) token_in: u64,
    pub(crate) uses_previous: bool,
}

/// Decides whether an authenticated connection becomes the one that two nodes use.
#[async_trait]
pub(crate) trait Arbiter: Sync {
    /// Whether the connection is to be a tunnel instead.
    fn dials_tunnel(&self) -> bool {
        false
    }

    async fn claim(
        &self,
        theirs: &Hello,
        candidate: Candidate,
    ) -> Result<Box<dyn Claim>, HandshakeRefusal>;
}

/// A reservation for a connection in the handshake. Dropping it cancels the reservation.
pub(crate) trait Claim: Send {
    fn adopt(self: Box<Self>, connection: Handshaken);
}

/// The result of a successful dial.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Dialled {
    Adopted(NodeId),
    /// The two nodes have another connection.
    Superseded(NodeId),
}

/// Dials `address`, and checks the node against `expected` if that is given.
pub(crate) async fn dial(
    home: &Arc<LocalNode>,
    arbiter: &dyn Arbiter,
    address: &str,
    expected: Option<NodeId>,
) -> Result<Dialled, DialError> {
    check_address(address)?;
    let dialling = async {
        let Credentials { current, previous } = &home.credentials;
        let first = dial_with(home, arbiter, current, address, expected).await;
        match (&first, previous) {
            (Err(error), Some(previous)) if error.may_be_credentials() => {
                dial_with(home, arbiter, previous, address, expected).await
            }
            _ => first,
        }
    };
    timeout(HANDSHAKE_DEADLINE, Box::pin(dialling))
        .await
        .unwrap_or(Err(DialError::Timeout(HANDSHAKE_DEADLINE)))
}

async fn dial_with(
    home: &Arc<LocalNode>,
    arbiter: &dyn Arbiter,
    credential: &Credential,
    address: &str,
    expected: Option<NodeId>,
) -> Result<Dialled, DialError> {
    let tcp = connect(address).await?;
    let identity = credential.identity(&home.advertised).await?;
    let mut wire = Wire::dialled(tcp, identity.as_ref(), address).await?;
    let mut authenticated = None;
    match as_dialler(
        home,
        arbiter,
        credential,
        &mut wire,
        expected,
        &mut authenticated,
    )
    .await
    {
        Ok((claim, shaken)) => {
            let peer = shaken.peer;
            claim.adopt(shaken.with(wire));
            Ok(Dialled::Adopted(peer))
        }
        Err(error) => {
            // The text counts too: earlier releases use the same code while they stop.
            if authenticated.is_some()
                && error == DialError::RefusedByPeer(HandshakeRefusal::removed(home.me))
            {
                home.removed.send_replace(true);
            }
            explain(&mut wire, error, authenticated).await
        }
    }
}

/// Runs the handshake of an incoming connection.
pub(crate) async fn accept(
    home: &Arc<LocalNode>,
    arbiter: &dyn Arbiter,
    tcp: TcpStream,
) -> Result<Dialled, DialError> {
    let accepting = async {
        let mut first = [0];
        tcp.peek(&mut first).await?;
        let credential = home.credentials.for_transport(first == [TLS_HANDSHAKE]);
        let identity = credential.identity(&home.advertised).await?;
        let mut wire = Wire::accepted(tcp, identity.as_ref()).await?;
        let mut dialler = None;
        match as_acceptor(home, arbiter, &mut wire, &mut dialler).await {
            Ok((claim, shaken)) => {
                let peer = shaken.peer;
                claim.adopt(shaken.with(wire));
                Ok(Dialled::Adopted(peer))
            }
            Err(error) => explain(&mut wire, error, dialler).await,
        }
    };
    timeout(HANDSHAKE_DEADLINE, accepting)
        .await
        .unwrap_or(Err(DialError::Timeout(HANDSHAKE_DEADLINE)))
}

type Done = (Box<dyn Claim>, Shaken);

/// [`Handshaken`] before its connection is taken out of the handshake.
struct Shaken {
    candidate: Candidate,
    peer: NodeId,
    token_out: u64,
    token_in: u64,
    uses_previous: bool,
}

impl Shaken {
    fn new(candidate: Candidate, credential: &Credential, mine: &Hello, theirs: &Hello) -> Self {
        Self {
            candidate,
            peer: theirs.node(),
            token_out: theirs.token,
            token_in: mine.token,
            uses_previous: credential.is_previous,
        }
    }

    fn with(self, wire: Wire) -> Handshaken {
        let Self {
            candidate,
            peer,
            token_out,
            token_in,
            uses_previous,
        } = self;
        Handshaken {
            wire,
            candidate,
            peer,
            token_out,
            token_in,
            uses_previous,
        }
    }
}

async fn as_dialler(
    home: &Arc<LocalNode>,
    arbiter: &dyn Arbiter,
    credential: &Credential,
    wire: &mut Wire,
    expected: Option<NodeId>,
    answered: &mut Option<NodeId>,
) -> Result<Done, DialError> {
    let mine = home.hello(credential, arbiter.dials_tunnel());
    let Greeting::Hello(_, my_bytes) = Greeting::hello(&mine) else {
        unreachable!("invariant: a hello is a hello")
    };
    send(wire.stream(), &Greeting::hello(&mine)).await?;
    let (theirs, their_bytes) = hello_of(receive(wire.stream()).await?)?;
    home.has_seen(theirs.attempt);
    let proof = proof_of(receive(wire.stream()).await?)?;
    is_welcome(wire, &theirs, &mine, expected)?;
    if !credential
        .secret
        .is_proven(&proof, Role::Acceptor, &my_bytes, &their_bytes)
    {
        return Err(wrong_secret(&theirs, &mine));
    }
    *answered = Some(theirs.node());
    let key = Key {
        attempt: mine.attempt,
        dialler: home.me,
    };
    let candidate = Candidate {
        key,
        boot: theirs.boot(),
        dialled: true,
    };
    let claim = arbiter
        .claim(&theirs, candidate)
        .await
        .map_err(DialError::Refused)?;
    send(
        wire.stream(),
        &Greeting::Proof(
            credential
                .secret
                .prove(Role::Dialler, &my_bytes, &their_bytes),
        ),
    )
    .await?;
    match receive(wire.stream()).await? {
        Greeting::Accepted => Ok((claim, Shaken::new(candidate, credential, &mine, &theirs))),
        _ => Err(out_of_order("Accepted")),
    }
}

async fn as_acceptor(
    home: &Arc<LocalNode>,
    arbiter: &dyn Arbiter,
    wire: &mut Wire,
    dialler: &mut Option<NodeId>,
) -> Result<Done, DialError> {
    let (theirs, their_bytes) = hello_of(receive(wire.stream()).await?)?;
    home.has_seen(theirs.attempt);
    let credential = home
        .credentials
        .for_hello(wire.certificates().is_some(), &theirs);
    let mine = home.hello(credential, theirs.is_tunnel);
    is_welcome(wire, &theirs, &mine, None)?;
    // Before it has proven that: it may have another connection already, and says so in place of the proof.
    *dialler = Some(theirs.node());
    let Greeting::Hello(_, my_bytes) = Greeting::hello(&mine) else {
        unreachable!("invariant: a hello is a hello")
    };
    send(wire.stream(), &Greeting::hello(&mine)).await?;
    send(
        wire.stream(),
        &Greeting::Proof(
            credential
                .secret
                .prove(Role::Acceptor, &their_bytes, &my_bytes),
        ),
    )
    .await?;
    let proof = proof_of(receive(wire.stream()).await?)?;
    if !credential
        .secret
        .is_proven(&proof, Role::Dialler, &their_bytes, &my_bytes)
    {
        return Err(wrong_secret(&theirs, &mine));
    }
    let key = Key {
        attempt: theirs.attempt,
        dialler: theirs.node(),
    };
    let candidate = Candidate {
        key,
        boot: theirs.boot(),
        dialled: false,
    };
    let claim = arbiter
        .claim(&theirs, candidate)
        .await
        .map_err(DialError::Refused)?;
    send(wire.stream(), &Greeting::Accepted).await?;
    Ok((claim, Shaken::new(candidate, credential, &mine, &theirs)))
}

/// Checks the peer's identity; version and format were checked when the Hello was read.
fn is_welcome(
    wire: &Wire,
    theirs: &Hello,
    mine: &Hello,
    expected: Option<NodeId>,
) -> Result<(), DialError> {
    theirs.check(mine, expected).map_err(DialError::Refused)?;
    wire.certificates()
        .map_or(Ok(()), |chain| is_of(chain, &theirs.advertised))
        .map_err(DialError::Refused)
}

fn hello_of(greeting: Greeting) -> Result<(Hello, Vec<u8>), DialError> {
    match greeting {
        Greeting::Hello(hello, bytes) => Ok((hello, bytes)),
        _ => Err(out_of_order("Hello")),
    }
}

fn proof_of(greeting: Greeting) -> Result<Vec<u8>, DialError> {
    match greeting {
        Greeting::Proof(proof) => Ok(proof),
        _ => Err(out_of_order("Proof")),
    }
}

fn out_of_order(expected: &str) -> DialError {
    DialError::Refused(HandshakeRefusal::new(
        RefusalCode::Malformed,
        format!("{expected} was expected, something else came"),
    ))
}

fn wrong_secret(theirs: &Hello, mine: &Hello) -> DialError {
    let reason = format!(
        "node {} and node {} do not have the same secret",
        theirs.node, mine.node
    );
    DialError::Refused(HandshakeRefusal::new(RefusalCode::Secret, reason))
}

/// Tells the peer why it is refused. That another connection is used is no error.
async fn explain(
    wire: &mut Wire,
    error: DialError,
    peer: Option<NodeId>,
) -> Result<Dialled, DialError> {
    if let DialError::Refused(refusal) = &error {
        let sent = timeout(
            REFUSAL_DEADLINE,
            send(wire.stream(), &Greeting::Refused(refusal.clone())),
        )
        .await;
        tracing::debug!(?sent, %refusal, "refused");
    }
    match (&error, peer) {
        (DialError::Refused(refusal) | DialError::RefusedByPeer(refusal), Some(peer))
            if refusal.code == RefusalCode::Superseded =>
        {
            Ok(Dialled::Superseded(peer))
        }
        _ => Err(error),
    }
}
