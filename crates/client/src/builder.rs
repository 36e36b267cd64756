//! Connection settings: address, TLS, API key and tenant.
//!
//! An `https://` address is always encrypted, and TLS settings with any other address are an
//! error, so a connection is never less protected than it looks.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tonic::transport::{Certificate, ClientTlsConfig, Endpoint, Identity};

use crate::sender::{ErrorHandler, Options, Sender};
use crate::{Client, Credentials, Error};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Nodes recognise the clients of earlier releases by its absence.
const USER_AGENT: &str = concat!("watershed-client/", env!("CARGO_PKG_VERSION"));

/// Builds a [`Client`]; see [`Client::builder`].
#[derive(Clone)]
#[must_use]
pub struct ClientBuilder {
    endpoint: String,
    key: Option<String>,
    tenant: Option<String>,
    ca_file: Option<PathBuf>,
    identity: Option<IdentityFiles>,
    connect_timeout: Duration,
    sender: Options,
}

#[derive(Clone)]
struct IdentityFiles {
    cert: PathBuf,
    key: PathBuf,
}

impl ClientBuilder {
    pub(crate) fn new(endpoint: String) -> Self {
        Self {
            endpoint,
            key: None,
            tenant: None,
            ca_file: None,
            identity: None,
            connect_timeout: CONNECT_TIMEOUT,
            sender: Options::default(),
        }
    }

    /// Sends this API key with every call. Surrounding whitespace is ignored.
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.key = Some(key.into());
        self
    }

    /// Selects a tenant. A key for a single tenant does not need this.
    pub fn tenant(mut self, tenant: impl Into<String>) -> Self {
        self.tenant = Some(tenant.into());
        self
    }

    /// Trusts the certificates in this PEM file instead of those of the system.
    pub fn ca_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.ca_file = Some(path.into());
        self
    }

    /// Presents a client certificate, for nodes with `tls_client_ca_file`. Both files are PEM.
    pub fn identity_files(mut self, cert: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        self.identity = Some(IdentityFiles {
            cert: cert.into(),
            key: key.into(),
        });
        self
    }

    /// Limits the time to connect and the time for the TLS handshake. The default is 5 seconds.
    pub fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.connect_timeout = timeout;
        self
    }

    /// Limits the bytes of events that wait in the background sender. The default is 32 MiB.
    pub fn queue_bytes(mut self, bytes: usize) -> Self {
        self.sender.queue_bytes = bytes;
        self
    }

    /// Limits each wait of `send`, `enqueue` and `flush`. The default is 60 seconds.
    pub fn send_timeout(mut self, timeout: Duration) -> Self {
        self.sender.send_timeout = timeout;
        self
    }

    /// Limits how long dropping the last clone of the client blocks to deliver queued events.
    /// The default is 5 seconds.
    pub fn shutdown_timeout(mut self, timeout: Duration) -> Self {
        self.sender.shutdown_timeout = timeout;
        self
    }

    /// Calls `handler` for queued events that were not stored; it must not block. The default
    /// prints the error to standard error.
    pub fn on_error(mut self, handler: impl Fn(&Error) + Send + Sync + 'static) -> Self {
        self.sender.on_error = ErrorHandler(Arc::new(handler));
        self
    }

    /// Connects now.
    ///
    /// # Errors
    /// As [`Self::connect_lazy`], and [`Error::Unreachable`] when the connection or the TLS
    /// handshake fails.
    pub async fn connect(self) -> Result<Client, Error> {
        let credentials = self.credentials()?;
        let sender = self.sender()?;
        let channel = sender
            .endpoint
            .connect()
            .await
            .map_err(Error::Unreachable)?;
        Ok(Client {
            channel,
            credentials,
            sender,
        })
    }

    /// Returns a client that connects on its first call. Needs a Tokio runtime.
    ///
    /// # Errors
    /// [`Error::Endpoint`] or [`Error::Tenant`] for an invalid setting.
    pub fn connect_lazy(self) -> Result<Client, Error> {
        let credentials = self.credentials()?;
        let sender = self.sender()?;
        Ok(Client {
            channel: sender.endpoint.connect_lazy(),
            credentials,
            sender,
        })
    }

    pub(crate) fn sender(&self) -> Result<Arc<Sender>, Error> {
        Ok(Arc::new(Sender::new(self.endpoint()?, self.sender.clone())))
    }

    pub(crate) fn credentials(&self) -> Result<Credentials, Error> {
        let mut credentials = Credentials::default();
        if let Some(tenant) = &self.tenant {
            credentials.set_tenant(tenant)?;
        }
        if let Some(key) = &self.key {
            credentials.set_key(key.trim())?;
        }
        Ok(credentials)
    }

    fn endpoint(&self) -> Result<Endpoint, Error> {
        let invalid = || {
            Error::Endpoint(format!(
                "endpoint {:?} is not a valid address",
                self.endpoint
            ))
        };
        let address = if self.endpoint.contains("://") || self.endpoint.starts_with("unix:") {
            self.endpoint.clone()
        } else {
            format!("http://{}", self.endpoint)
        };
        let endpoint = Endpoint::from_shared(address)
            .and_then(|endpoint| endpoint.user_agent(USER_AGENT))
            .map_err(|_invalid| invalid())?
            .connect_timeout(self.connect_timeout)
            .tcp_nodelay(true);
        match endpoint.uri().scheme_str() {
            Some("https") => endpoint.tls_config(self.tls()?).map_err(|error| {
                let cause = std::error::Error::source(&error).unwrap_or(&error);
                setting("TLS", cause)
            }),
            Some("http" | "grpc") if self.ca_file.is_none() && self.identity.is_none() => {
                Ok(endpoint)
            }
            Some("http" | "grpc") => Err(setting(
                "endpoint",
                format!(
                    "{} is not encrypted, but certificate files were given; use https://",
                    self.endpoint
                ),
            )),
            _ => Err(invalid()),
        }
    }

    fn tls(&self) -> Result<ClientTlsConfig, Error> {
        let tls = ClientTlsConfig::new().timeout(self.connect_timeout);
        let tls = match &self.ca_file {
            Some(path) => {
                let pem = read_pem("CA file", path, "CERTIFICATE")?;
                tls.ca_certificate(Certificate::from_pem(pem))
            }
            None => tls.with_native_roots(),
        };
        Ok(match &self.identity {
            Some(files) => tls.identity(Identity::from_pem(
                read_pem("client certificate", &files.cert, "CERTIFICATE")?,
                read_pem("client certificate key", &files.key, "PRIVATE KEY")?,
            )),
            None => tls,
        })
    }
}

impl fmt::Debug for ClientBuilder {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("ClientBuilder")
            .field("endpoint", &self.endpoint)
            .field("tenant", &self.tenant)
            .finish_non_exhaustive()
    }
}

fn read_pem(name: &'static str, path: &Path, label: &str) -> Result<String, Error> {
    let shown = path.display();
    match std::fs::read_to_string(path) {
        Ok(pem) if pem.contains(&format!("{label}-----")) => Ok(pem),
        Ok(_) => Err(setting(name, format!("{shown} has no PEM block {label}"))),
        Err(error) => Err(setting(name, format!("{shown}: {error}"))),
    }
}

fn setting(name: &'static str, reason: impl fmt::Display) -> Error {
    Error::Endpoint(format!("{name}: {reason}"))
}

impl Client {
    /// Starts building a client. `https://` uses TLS; an address without a scheme means `http://`.
    ///
    /// ```no_run
    /// # async fn run(key: String) -> Result<(), watershed_client::Error> {
    /// let client = watershed_client::Client::builder("https://events.example:4317")
    ///     .key(key)
    ///     .tenant("shop")
    ///     .ca_file("ca.pem")
    ///     .connect()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn builder(endpoint: impl Into<String>) -> ClientBuilder {
        ClientBuilder::new(endpoint.into())
    }

    /// Connects to a node without a key, for example `http://127.0.0.1:4317`.
    ///
    /// # Errors
    /// As [`ClientBuilder::connect`].
    pub async fn connect(endpoint: &str) -> Result<Self, Error> {
        Self::builder(endpoint).connect().await
    }
}
