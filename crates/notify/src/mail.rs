//! E-mail over SMTP. The subject and the body are in Base64, so no text can become a header or a command.

use std::sync::Arc;

use anyhow::Context as _;
use async_smtp::authentication::{Credentials, Mechanism};
use async_smtp::{EmailAddress, Envelope, SendableEmail, SmtpClient, SmtpTransport};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite, BufStream};
use tokio::net::TcpStream;
use url::Url;

use crate::message::Message;

/// The bytes in one encoded word of a header, and in one line of the body.
const WORD_BYTES: usize = 39;
const LINE_BYTES: usize = 57;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Security {
    None,
    StartTls,
    Tls,
}

/// A mail server.
#[derive(Clone)]
pub struct Mailer {
    host: String,
    port: u16,
    security: Security,
    from: String,
    credentials: Option<Credentials>,
}

/// Checks that a text is a bare address such as `ops@example.com`.
///
/// # Errors
/// When it is not.
pub fn check_address(text: &str) -> anyhow::Result<EmailAddress> {
    let address = text
        .parse()
        .ok()
        .filter(|_| text.contains('@') && !text.contains(','));
    address.with_context(|| format!("{text:?} is not an address such as ops@example.com"))
}

impl Mailer {
    /// `smtp://` requires STARTTLS, `smtps://` starts with TLS, and `smtp+plain://` is not encrypted.
    ///
    /// # Errors
    /// When the URL or the sender is not valid.
    pub fn new(url: &str, from: &str, user: &str, password: &str) -> anyhow::Result<Self> {
        let forms =
            "url: must be smtp://HOST, smtps://HOST or smtp+plain://HOST, with an optional port";
        let url = Url::parse(url)
            .ok()
            .filter(|url| url.username().is_empty())
            .context(forms)?;
        let (security, port) = match url.scheme() {
            "smtp" => (Security::StartTls, 587),
            "smtps" => (Security::Tls, 465),
            "smtp+plain" => (Security::None, 25),
            _ => anyhow::bail!(forms),
        };
        anyhow::ensure!(
            user.is_empty() || security != Security::None,
            "user: a password is sent only over TLS"
        );
        check_address(from).context("from")?;
        Ok(Self {
            host: url
                .host_str()
                .context(forms)?
                .trim_matches(['[', ']'])
                .to_owned(),
            port: url.port().unwrap_or(port),
            security,
            from: from.to_owned(),
            credentials: (!user.is_empty())
                .then(|| Credentials::new(user.to_owned(), password.to_owned())),
        })
    }

    /// An error names only its step, because the server's response may have addresses.
    pub(crate) async fn send(&self, to: &[String], message: &Message<'_>) -> Result<(), String> {
        let attempt = async {
            let recipients = to
                .iter()
                .map(|one| check_address(one))
                .collect::<Result<_, _>>()?;
            let envelope = Envelope::new(Some(check_address(&self.from)?), recipients)?;
            let mail = SendableEmail::new(envelope, self.compose(to, message));
            let connected = TcpStream::connect((&*self.host, self.port)).await;
            let mut stream = connected.context("cannot connect to the mail server")?;
            let mut client = SmtpClient::new();
            if self.security == Security::None {
                return self.deliver(client, stream, mail).await;
            }
            if self.security == Security::StartTls {
                let plain = async {
                    SmtpTransport::new(SmtpClient::new(), BufStream::new(stream))
                        .await?
                        .starttls()
                        .await
                };
                stream = plain
                    .await
                    .context("the mail server does not offer STARTTLS")?
                    .into_inner();
                client = client.without_greeting();
            }
            let stream = Box::pin(self.encrypt(stream))
                .await
                .context("TLS with the mail server failed")?;
            Box::pin(self.deliver(client, stream, mail)).await
        };
        attempt.await.map_err(|error| {
            tracing::warn!("cannot send e-mail: {error:#}");
            error.to_string()
        })
    }

    async fn encrypt(
        &self,
        stream: TcpStream,
    ) -> anyhow::Result<tokio_rustls::client::TlsStream<TcpStream>> {
        let mut roots = rustls::RootCertStore::empty();
        roots.add_parsable_certificates(
            tokio::task::spawn_blocking(rustls_native_certs::load_native_certs)
                .await?
                .certs,
        );
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = rustls::ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let name = ServerName::try_from(self.host.clone())?;
        Ok(tokio_rustls::TlsConnector::from(Arc::new(config))
            .connect(name, stream)
            .await?)
    }

    async fn deliver(
        &self,
        client: SmtpClient,
        stream: impl AsyncRead + AsyncWrite + Unpin,
        mail: SendableEmail,
    ) -> anyhow::Result<()> {
        let greeted = SmtpTransport::new(client, BufStream::new(stream)).await;
        let mut transport = greeted.context("the mail server refused the connection")?;
        if let Some(credentials) = &self.credentials {
            let login = transport.try_login(credentials, &[Mechanism::Plain, Mechanism::Login]);
            login
                .await
                .context("the mail server refused the password")?;
        }
        transport
            .send(mail)
            .await
            .context("the mail server refused the message")?;
        // The message has been accepted.
        transport.quit().await.ok();
        Ok(())
    }

    fn compose(&self, to: &[String], message: &Message<'_>) -> String {
        let (subject, mut words) = (message.subject(), Vec::new());
        let mut rest = subject.as_str();
        while !rest.is_empty() {
            let word;
            (word, rest) = rest.split_at(rest.floor_char_boundary(WORD_BYTES));
            words.push(format!("=?UTF-8?B?{}?=", BASE64_STANDARD.encode(word)));
        }
        let date = chrono::DateTime::from_timestamp_millis(message.now_ms).unwrap_or_default();
        let domain = self.from.rsplit('@').next().unwrap_or_default();
        let head = [
            format!("From: {}", self.from),
            format!("To: {}", to.join(",\r\n ")),
            format!("Subject: {}", words.join("\r\n ")),
            format!("Date: {}", date.to_rfc2822()),
            format!("Message-ID: <{}@{domain}>", message.id()),
            "Auto-Submitted: auto-generated\r\nMIME-Version: 1.0".to_owned(),
            "Content-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: base64\r\n"
                .to_owned(),
        ];
        let text = message.plain_text();
        let body = text
            .as_bytes()
            .chunks(LINE_BYTES)
            .map(|line| BASE64_STANDARD.encode(line));
        Vec::from_iter(head.into_iter().chain(body)).join("\r\n")
    }
}
