//! `sslmode` and its files, with the meaning that libpq gives them.

use std::io::ErrorKind;
use std::sync::Arc;

use bytes::BytesMut;
use postgres_protocol::message::frontend;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use url::Url;

use crate::PumpError;
use crate::tls::{TlsFiles, Verify};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    Plain,
    Tls,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Ssl {
    pub(crate) first: Transport,
    /// Tried when the server refuses the first.
    pub(crate) fallback: Option<Transport>,
    verify: Verify,
    files: TlsFiles,
}

impl Ssl {
    pub(crate) fn parse(url: &Url) -> Result<Self, PumpError> {
        use Transport::{Plain, Tls};
        let parameter = |wanted: &str| {
            let values = url.query_pairs().filter(|(name, _)| name == wanted);
            values.last().map(|(_, value)| value.into_owned())
        };
        let invalid = |reason: &str| Err(PumpError::setting("url", reason));
        let root = parameter("sslrootcert");
        let is_system = root.as_deref() == Some("system");
        let if_root = root.as_ref().map_or(Verify::Nothing, |_| Verify::Chain);
        let default = if is_system { "verify-full" } else { "prefer" };
        let (first, fallback, verify) = match parameter("sslmode").as_deref().unwrap_or(default) {
            "verify-full" => (Tls, None, Verify::ChainAndName),
            // A public authority signs for any owner of any domain, so only the name proves something.
            _ if is_system => return invalid("sslrootcert=system needs sslmode=verify-full"),
            "verify-ca" if root.is_none() => return invalid("sslmode=verify-ca needs sslrootcert"),
            "verify-ca" | "require" => (Tls, None, if_root),
            "prefer" => (Tls, Some(Plain), if_root),
            "allow" => (Plain, Some(Tls), if_root),
            "disable" => (Plain, None, Verify::Nothing),
            other => {
                return invalid(&format!(
                    "sslmode={other} is not one of disable, allow, prefer, require, verify-ca, verify-full"
                ));
            }
        };
        let files = TlsFiles {
            ca: root.filter(|_| !is_system).map(Into::into),
            cert: parameter("sslcert").map(Into::into),
            key: parameter("sslkey").map(Into::into),
        };
        Ok(Self {
            first,
            fallback,
            verify,
            files,
        })
    }

    /// Requests TLS on a new connection. The files are read each time, so they can be replaced.
    pub(crate) async fn upgrade(
        &self,
        mut stream: TcpStream,
        host: &str,
    ) -> Result<TlsStream<TcpStream>, PumpError> {
        let connector = TlsConnector::from(Arc::new(self.files.config(self.verify)?));
        let name = ServerName::try_from(host.to_owned())
            .map_err(|error| PumpError::Tls(format!("{host}: {error}")))?;
        let mut request = BytesMut::new();
        frontend::ssl_request(&mut request);
        stream.write_all(&request).await?;
        // Exactly one byte, so that no unencrypted data is mistaken for part of the session.
        match stream.read_u8().await? {
            b'S' => {}
            b'N' => return Err(PumpError::Tls("the server does not offer it".to_owned())),
            _ => return Err(PumpError::closed()),
        }
        connector
            .connect(name, stream)
            .await
            .map_err(|error| match error.kind() {
                ErrorKind::InvalidData => PumpError::Tls(error.to_string()),
                _ => error.into(),
            })
    }
}
