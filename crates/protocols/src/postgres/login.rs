//! The start of a connection: encryption, the version of the protocol, the key and the tenant.

use std::io;
use std::net::IpAddr;

use pgwire::messages::startup::{Authentication, NegotiateProtocolVersion};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use watershed_access::{Access, Credential};
use watershed_schema::TenantId;
use watershed_service::{Caller, Service};

use super::failure::{self, Failure};
use super::frontend::{self, LoginRequest, Message};
use super::settings::Settings;
use super::wire::Wire;

const NAME_BYTES_MAX: usize = 63;
const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];
const GSS_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 48];
const TLS_HANDSHAKE: u8 = 0x16;
const VERSION_3_0: i32 = 3 << 16;

/// The way in which a client continues.
pub enum Opening {
    /// With a TLS handshake.
    Tls,
    /// Without encryption, with a message that starts with these bytes.
    Plain([u8; 8]),
}

/// Answers the requests for encryption. It reads nothing beyond them, so no byte that was sent
/// before the handshake can count as encrypted.
///
/// # Errors
/// Those of the socket.
pub async fn negotiate(stream: &mut TcpStream, has_tls: bool) -> io::Result<Opening> {
    let mut first = [0; 8];
    if has_tls && stream.peek(&mut first).await? > 0 && first[0] == TLS_HANDSHAKE {
        return Ok(Opening::Tls);
    }
    // A client asks for each kind once.
    for _ in 0..3 {
        stream.read_exact(&mut first).await?;
        match first {
            SSL_REQUEST if has_tls => return stream.write_u8(b'S').await.map(|()| Opening::Tls),
            SSL_REQUEST | GSS_REQUEST => stream.write_u8(b'N').await?,
            _ => break,
        }
    }
    Ok(Opening::Plain(first))
}

/// A client that may query.
pub(super) struct Login {
    pub(super) caller: Caller,
    pub(super) user: String,
    pub(super) tenant: TenantId,
    pub(super) settings: Settings,
}

pub(super) async fn log_in(
    wire: &mut Wire,
    service: &Service,
    address: IpAddr,
    request: LoginRequest,
) -> Result<Login, Failure> {
    let (mut user, mut database) = (String::new(), String::new());
    let (mut settings, mut extensions) = (Settings::default(), Vec::new());
    for (name, value) in request.parameters {
        match &*name {
            // PostgreSQL cuts names too. Each use of `user` in a statement is a copy.
            "user" => user = value[..value.floor_char_boundary(NAME_BYTES_MAX)].to_owned(),
            "database" => database = value,
            "options" => set_options(&mut settings, &value)?,
            _ if name.starts_with("_pq_.") => extensions.push(name),
            _ => settings.set(&name, &value)?,
        }
    }
    if request.minor_version > 0 || !extensions.is_empty() {
        wire.send(NegotiateProtocolVersion::new(VERSION_3_0, extensions))?;
    }
    // Keys are stored as hashes, which the methods with a challenge cannot use.
    let key = match service.auth().is_open() {
        true => None,
        false => Some(password(wire).await?),
    };
    let credential = Credential {
        key: key.as_deref(),
        origin: None,
        client: Some(address),
        endpoint: "postgresql",
    };
    let mut caller = service.auth().authenticate(credential).await?;
    if !database.is_empty() {
        let tenant = TenantId::new(&database).map_err(|error| {
            let message = format!("the database must be the name of a tenant: {error}");
            Failure::new(failure::NO_DATABASE, message)
        })?;
        caller.select_tenant(Ok(tenant))?;
    }
    let tenant = caller.tenant_for(Access::Query)?;
    wire.send(Authentication::Ok)?;
    Ok(Login {
        caller,
        user,
        tenant,
        settings,
    })
}

async fn password(wire: &mut Wire) -> Result<String, Failure> {
    wire.send(Authentication::CleartextPassword)?;
    wire.flush().await?;
    let frame = wire.frame(None).await?;
    match frontend::message(frame.kind, &frame.body)? {
        Message::Password(key) => Ok(key.to_owned()),
        _ => Err(Failure::new(
            failure::PROTOCOL_VIOLATION,
            "expected a password, which is an API key",
        )),
    }
}

/// Applies `-c name=value` and `--name=value`. A backslash keeps a space in a value.
fn set_options(settings: &mut Settings, options: &str) -> Result<(), Failure> {
    let options = options.replace("\\ ", "\0");
    for option in options.split_whitespace().filter(|option| *option != "-c") {
        let assignment = option.trim_start_matches("--").trim_start_matches("-c");
        let (name, value) = assignment.split_once('=').ok_or_else(|| {
            let message = format!("options: expected -c name=value, found {option:.60}");
            Failure::new(failure::SYNTAX, message)
        })?;
        settings.set(&name.replace('-', "_"), &value.replace('\0', " "))?;
    }
    Ok(())
}
