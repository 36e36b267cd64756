//! TLS on the client ports.
//!
//! Every new connection checks whether the files have changed. Files that cannot be used, such as
//! a new certificate whose key is not written yet, leave the previous ones in effect.

use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context as _;
use parking_lot::Mutex;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use crate::Config;

const PLAIN_HTTP_RESPONSE: &[u8] =
    b"HTTP/1.1 400 Bad Request\r\nconnection: close\r\n\r\nthis port uses TLS; use https://\n";
const PLAIN_HTTP_BYTES_MAX: u64 = 64 << 10;

pub(crate) struct Tls {
    files: Files,
    loaded: Mutex<Loaded>,
}

struct Files {
    cert: PathBuf,
    key: PathBuf,
    client_ca: Option<PathBuf>,
}

struct Loaded {
    versions: Vec<Option<FileVersion>>,
    config: Arc<ServerConfig>,
    /// Why the files of `versions` are not in effect.
    failure: Option<String>,
}

#[derive(PartialEq)]
struct FileVersion {
    inode: u64,
    bytes: u64,
    changed: [i64; 2],
}

impl Tls {
    /// Returns `None` when the settings name no certificate.
    pub(crate) fn load(config: &Config) -> anyhow::Result<Option<Arc<Self>>> {
        if !config.has_tls() {
            return Ok(None);
        }
        let files = Files {
            cert: config.tls_cert_file.clone(),
            key: config.tls_key_file.clone(),
            client_ca: Some(config.tls_client_ca_file.clone())
                .filter(|path| !path.as_os_str().is_empty()),
        };
        let loaded = Mutex::new(Loaded {
            versions: files.versions(),
            config: files.read()?,
            failure: None,
        });
        Ok(Some(Arc::new(Self { files, loaded })))
    }

    /// Runs the handshake. The caller sets the deadline.
    pub(crate) async fn accept(
        self: Arc<Self>,
        stream: TcpStream,
    ) -> io::Result<TlsStream<TcpStream>> {
        let mut first = [0];
        if stream.peek(&mut first).await? == 0 {
            // A TCP health check is not a failed handshake.
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let peer = stream.peer_addr()?;
        let accepted = if first[0].is_ascii_uppercase() {
            drop(refuse_plain_http(stream).await);
            Err(io::Error::other("the client sent plain HTTP"))
        } else {
            let config = tokio::task::spawn_blocking(move || self.current()).await?;
            TlsAcceptor::from(config).accept(stream).await
        };
        accepted.inspect_err(|error| count_failure(peer, error))
    }

    /// Like [`Tls::accept`], for PostgreSQL's protocol.
    pub(crate) async fn accept_postgres(
        self: Arc<Self>,
        stream: TcpStream,
    ) -> io::Result<TlsStream<TcpStream>> {
        let peer = stream.peer_addr()?;
        let mut config = tokio::task::spawn_blocking(move || self.current()).await?;
        Arc::make_mut(&mut config).alpn_protocols = vec![b"postgresql".to_vec()];
        let accepted = TlsAcceptor::from(config).accept(stream).await;
        accepted.inspect_err(|error| count_failure(peer, error))
    }

    fn current(&self) -> Arc<ServerConfig> {
        let mut loaded = self.loaded.lock();
        let versions = self.files.versions();
        if versions != loaded.versions || loaded.failure.is_some() {
            loaded.versions = versions;
            match self.files.read() {
                Ok(config) => {
                    tracing::info!("reloaded the TLS files");
                    (loaded.config, loaded.failure) = (config, None);
                }
                Err(error) => {
                    let error = Some(format!("{error:#}"));
                    if error != loaded.failure {
                        tracing::warn!(
                            error,
                            "cannot reload the TLS files; keeping the previous ones"
                        );
                    }
                    loaded.failure = error;
                }
            }
            metrics::gauge!("watershed_tls_reload_failing").set(u8::from(loaded.failure.is_some()));
        }
        Arc::clone(&loaded.config)
    }
}

fn count_failure(peer: SocketAddr, error: &io::Error) {
    metrics::counter!("watershed_tls_handshake_failures_total").increment(1);
    tracing::debug!(%peer, %error, "TLS handshake failed");
}

/// Reads the request after responding: closing with unread data would reset the connection.
async fn refuse_plain_http(mut stream: TcpStream) -> io::Result<u64> {
    stream.write_all(PLAIN_HTTP_RESPONSE).await?;
    stream.shutdown().await?;
    tokio::io::copy(
        &mut stream.take(PLAIN_HTTP_BYTES_MAX),
        &mut tokio::io::sink(),
    )
    .await
}

impl Files {
    fn versions(&self) -> Vec<Option<FileVersion>> {
        let version = |path: &PathBuf| {
            path.metadata().ok().map(|file| FileVersion {
                inode: file.ino(),
                bytes: file.len(),
                changed: [file.ctime(), file.ctime_nsec()],
            })
        };
        [&self.cert, &self.key]
            .into_iter()
            .chain(&self.client_ca)
            .map(version)
            .collect()
    }

    fn read(&self) -> anyhow::Result<Arc<ServerConfig>> {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let chain = certificates("tls_cert_file", &self.cert)?;
        let key = PrivateKeyDer::from_pem_file(&self.key).with_context(|| {
            format!(
                "tls_key_file {}: cannot read a PEM private key",
                self.key.display()
            )
        })?;
        let verifier = match &self.client_ca {
            None => WebPkiClientVerifier::no_client_auth(),
            Some(path) => {
                let mut roots = RootCertStore::empty();
                for root in certificates("tls_client_ca_file", path)? {
                    roots.add(root).context("tls_client_ca_file")?;
                }
                WebPkiClientVerifier::builder_with_provider(roots.into(), Arc::clone(&provider))
                    .build()?
            }
        };
        let mut config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(verifier)
            .with_single_cert(chain, key)
            .context("tls_cert_file and tls_key_file are not a valid pair")?;
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(Arc::new(config))
    }
}

fn certificates(setting: &str, path: &Path) -> anyhow::Result<Vec<CertificateDer<'static>>> {
    let name = format!("{setting} {}", path.display());
    let found: Vec<_> = CertificateDer::pem_file_iter(path)
        .and_then(Iterator::collect)
        .with_context(|| name.clone())?;
    anyhow::ensure!(!found.is_empty(), "{name}: contains no PEM certificate");
    Ok(found)
}
