//! E-mail over SMTP. The subject and the body are in Base64, so no text can become a header or a command.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use async_smtp::authentication::{Credentials, Mechanism};
use async_smtp::commands::{DataCommand, MailCommand, RcptCommand};
use async_smtp::error::Error as SmtpError;
use async_smtp::extension::ClientId;
use async_smtp::{EmailAddress, SmtpClient, SmtpTransport};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use parking_lot::Mutex;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite, BufStream};
use tokio::net::TcpStream;
use url::Url;

use crate::Outcome;
use crate::message::Message;

/// The bytes in one encoded word of a header, and in one line of the body.
const WORD_BYTES: usize = 39;
const LINE_BYTES: usize = 57;
/// A recipient that the server defers is tried for this long if others have the message.
const DEFERRED_MAX: Duration = Duration::from_secs(900);

/// The recipients that have a message while others are tried again.
#[derive(Clone)]
struct Served {
    since: Instant,
    recipients: BTreeSet<String>,
}

/// The server's responses to the recipients of one attempt.
#[derive(Default)]
struct Recipients {
    accepted: Vec<String>,
    deferred: usize,
}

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
    /// By the id of the message.
    served: Arc<Mutex<BTreeMap<String, Served>>>,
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
            served: Arc::default(),
        })
    }

    /// A reason names only its step, because the server's response may have addresses.
    pub(crate) async fn send(&self, to: &[String], message: &Message<'_>) -> Outcome {
        let mut served = self
            .served
            .lock()
            .get(&message.id())
            .cloned()
            .unwrap_or(Served {
                since: Instant::now(),
                recipients: BTreeSet::new(),
            });
        let others = Vec::from_iter(to.iter().filter(|one| !served.recipients.contains(*one)));
        let responses = match Box::pin(self.attempt(&others, &self.compose(to, message))).await {
            Ok(responses) => responses,
            Err(error) => {
                tracing::warn!("cannot send e-mail: {error:#}");
                return error.to_string().into();
            }
        };
        let refused = others.len() - responses.accepted.len();
        let reason = format!(
            "the mail server refuses {refused} of {} recipients",
            to.len()
        );
        served.recipients.extend(responses.accepted);
        let mut all = self.served.lock();
        all.retain(|id, one| *id != message.id() && one.since.elapsed() < 2 * DEFERRED_MAX);
        if refused == 0 {
            Outcome::Sent
        } else if served.recipients.is_empty() {
            reason.into()
        } else if responses.deferred > 0 && served.since.elapsed() < DEFERRED_MAX {
            all.insert(message.id(), served);
            reason.into()
        } else {
            Outcome::SentInPart(reason)
        }
    }

    fn domain(&self) -> &str {
        self.from.rsplit('@').next().unwrap_or_default()
    }

    async fn attempt(&self, to: &[&String], mail: &str) -> anyhow::Result<Recipients> {
        let connected = TcpStream::connect((&*self.host, self.port)).await;
        let mut stream = connected.context("cannot connect to the mail server")?;
        // Some relays refuse a client that names itself by an address.
        let client = || SmtpClient::new().hello_name(ClientId::Domain(self.domain().to_owned()));
        let mut second = client();
        if self.security == Security::None {
            return self.deliver(second, stream, to, mail).await;
        }
        if self.security == Security::StartTls {
            let greeted = SmtpTransport::new(client(), BufStream::new(stream)).await;
            let plain = greeted.context("the mail server refused the connection")?;
            let started = plain.starttls().await;
            stream = (started.context("the mail server does not offer STARTTLS")?).into_inner();
            second = second.without_greeting();
        }
        let stream = Box::pin(self.encrypt(stream))
            .await
            .context("TLS with the mail server failed")?;
        Box::pin(self.deliver(second, stream, to, mail)).await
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
        to: &[&String],
        mail: &str,
    ) -> anyhow::Result<Recipients> {
        let greeted = SmtpTransport::new(client, BufStream::new(stream)).await;
        let mut transport = greeted.context("the mail server refused the connection")?;
        if let Some(credentials) = &self.credentials {
            let login = transport.try_login(credentials, &[Mechanism::Plain, Mechanism::Login]);
            login
                .await
                .context("the mail server refused the password")?;
        }
        // The library's `send` would give up at the first recipient that is refused.
        let (server, mut responses) = (transport.get_mut(), Recipients::default());
        let sender = MailCommand::new(Some(check_address(&self.from)?), Vec::new());
        (server.command(sender).await).context("the mail server refused the sender")?;
        for (recipient, number) in to.iter().zip(1..) {
            let command = RcptCommand::new(check_address(recipient)?, Vec::new());
            match server.command(command).await {
                Ok(_) => responses.accepted.push((*recipient).clone()),
                Err(error @ (SmtpError::Permanent(_) | SmtpError::Transient(_))) => {
                    tracing::warn!(number, %error, "the mail server refused a recipient");
                    responses.deferred += usize::from(matches!(error, SmtpError::Transient(_)));
                }
                Err(error) => return Err(error).context("the connection to the mail server broke"),
            }
        }
        if !responses.accepted.is_empty() {
            let refused = "the mail server refused the message";
            server.command(DataCommand).await.context(refused)?;
            // No line of a header or of Base64 starts with a dot.
            let data = format!("{mail}\r\n.\r\n");
            server.command(data).await.context(refused)?;
        }
        transport.quit().await.ok();
        Ok(responses)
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
        let domain = self.domain();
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
