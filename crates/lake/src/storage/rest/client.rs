//! HTTP requests to a REST catalog: authentication, the server's configuration and rate limits.
//!
//! Every failure has the kind `Unexpected`, so that it is retried and never blamed on the rows.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use iceberg::{Error, ErrorKind, Result};
use parking_lot::Mutex;
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::sync::OnceCell;
use tokio::time::Instant;

use super::signature::Signer;
use super::{Login, Settings};
use crate::Secret;
use crate::storage::retry_after;

/// The part of an error response that is reported; the rest is usually a stack trace.
const MESSAGE_BYTES_MAX: usize = 400;
const THROTTLED_ATTEMPTS_MAX: usize = 4;
/// The REST specification's status for an expired token.
const AUTHENTICATION_TIMEOUT: u16 = 419;

#[derive(Debug)]
pub(super) struct Client {
    http: reqwest::Client,
    settings: Settings,
    signer: Option<Signer>,
    /// The response to `GET /v1/config`, merged with the settings. It may contain credentials.
    config: OnceCell<BTreeMap<String, Secret>>,
    token: tokio::sync::Mutex<Option<Secret>>,
    /// No request is sent before this time.
    paused_until: Mutex<Instant>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ServerConfig {
    defaults: BTreeMap<String, Secret>,
    overrides: BTreeMap<String, Secret>,
}

#[derive(Deserialize)]
struct TokenResponse {
    access_token: Secret,
}

impl Client {
    pub(super) fn new(settings: &Settings) -> Result<Self> {
        let http = reqwest::Client::builder()
            .timeout(settings.request_timeout)
            .connect_timeout(settings.connect_timeout)
            .user_agent(concat!("watershed/", env!("CARGO_PKG_VERSION")))
            .build()
            .map_err(|error| failed("cannot create the HTTP client", error))?;
        let signer = match &settings.login {
            Login::Signature { service, s3 } => Some(Signer::new(service, s3)?),
            _ => None,
        };
        Ok(Self {
            http,
            signer,
            settings: settings.clone(),
            config: OnceCell::new(),
            token: tokio::sync::Mutex::default(),
            paused_until: Mutex::new(Instant::now()),
        })
    }

    /// Starts a request for a path below the catalog's prefix.
    pub(super) async fn request(&self, method: Method, path: &str) -> Result<RequestBuilder> {
        let config = self.config().await?;
        let value = |key| {
            config
                .get(key)
                .map_or("", |value| value.reveal().trim_matches('/'))
        };
        // The prefix is already percent-encoded, as in Nessie's `main%7Cwarehouse`.
        let url = match (value("uri"), value("prefix")) {
            (uri, "") => format!("{uri}/v1/{path}"),
            (uri, prefix) => format!("{uri}/v1/{prefix}/{path}"),
        };
        let mut request = self.http.request(method, url);
        for (key, value) in config {
            if let Some(name) = key.strip_prefix("header.") {
                request = request.header(name, value.reveal());
            }
        }
        Ok(request)
    }

    /// The catalog-wide properties, which are the defaults of each table's storage.
    pub(super) async fn properties(&self) -> Result<HashMap<String, String>> {
        let config = self
            .config()
            .await?
            .iter()
            .filter(|(key, _)| *key != "token");
        Ok(config
            .map(|(key, value)| (key.clone(), value.reveal().to_owned()))
            .collect())
    }

    async fn config(&self) -> Result<&BTreeMap<String, Secret>> {
        self.config
            .get_or_try_init(|| Box::pin(self.load_config()))
            .await
    }

    async fn load_config(&self) -> Result<BTreeMap<String, Secret>> {
        let mut request = self.http.get(format!("{}/v1/config", self.uri()));
        if let Some(warehouse) = &self.settings.warehouse {
            request = request.query(&[("warehouse", warehouse)]);
        }
        let server: ServerConfig = json(self.send(request).await?).await?;
        let mut config = server.defaults;
        config.insert("uri".to_owned(), Secret::new(self.uri()));
        if let Some(prefix) = &self.settings.prefix {
            config.insert("prefix".to_owned(), Secret::new(prefix));
        }
        if let Login::Token(token) = &self.settings.login {
            config.insert("token".to_owned(), token.clone());
        }
        config.extend(server.overrides);
        Ok(config)
    }

    /// Sends a request with the current token, and once more with a new one if that has expired.
    pub(super) async fn send(&self, mut request: RequestBuilder) -> Result<Response> {
        if self.settings.vended {
            request = request.header("x-iceberg-access-delegation", "vended-credentials");
        }
        let token = self.token(None).await?;
        let response = self.send_throttled(&request, token.as_ref()).await?;
        let status = response.status();
        let is_rejected = status == StatusCode::UNAUTHORIZED || status == AUTHENTICATION_TIMEOUT;
        if !is_rejected || !matches!(self.settings.login, Login::Client { .. }) {
            return Ok(response);
        }
        let token = self.token(token.as_ref()).await?;
        self.send_throttled(&request, token.as_ref()).await
    }

    async fn token(&self, rejected: Option<&Secret>) -> Result<Option<Secret>> {
        let configured = self.config.get().and_then(|config| config.get("token"));
        let (id, secret, token_uri, scope) = match &self.settings.login {
            Login::Signature { .. } => return Ok(None),
            Login::None => return Ok(configured.cloned()),
            Login::Token(token) => return Ok(Some(configured.unwrap_or(token).clone())),
            Login::Client {
                id,
                secret,
                token_uri,
                scope,
            } => (id, secret, token_uri, scope),
        };
        let mut token = self.token.lock().await;
        if token.is_none() || token.as_ref() == rejected {
            let url = token_uri
                .clone()
                .unwrap_or_else(|| format!("{}/v1/oauth/tokens", self.uri()));
            let request = self.http.post(url).form(&[
                ("grant_type", "client_credentials"),
                ("client_id", id),
                ("client_secret", secret.reveal()),
                ("scope", scope.as_deref().unwrap_or("catalog")),
            ]);
            let issued: TokenResponse = json(self.send_throttled(&request, None).await?).await?;
            *token = Some(issued.access_token);
        }
        Ok(token.clone())
    }

    /// Obeys `Retry-After` across all requests. A pause that exceeds the request timeout is an error.
    /// Repeating a commit is safe: if it was applied after all, its requirements no longer hold.
    async fn send_throttled(
        &self,
        request: &RequestBuilder,
        token: Option<&Secret>,
    ) -> Result<Response> {
        let deadline = Instant::now() + self.settings.request_timeout;
        let mut attempts = 0;
        loop {
            let resume = *self.paused_until.lock();
            let pause = resume.saturating_duration_since(Instant::now());
            if attempts == THROTTLED_ATTEMPTS_MAX || resume > deadline {
                return Err(throttled(pause));
            }
            if !pause.is_zero() {
                tokio::time::sleep_until(resume).await;
                continue;
            }
            let mut attempt = request.try_clone().ok_or_else(|| {
                Error::new(
                    ErrorKind::Unexpected,
                    "catalog: invalid URL or header in its configuration",
                )
            })?;
            if let Some(token) = token {
                attempt = attempt.bearer_auth(token.reveal());
            }
            let mut attempt =
                (attempt.build()).map_err(|error| failed("invalid request", error))?;
            if let Some(signer) = &self.signer {
                signer.sign(&mut attempt).await?;
            }
            let response = (self.http.execute(attempt))
                .await
                .map_err(|error| failed("no response", error))?;
            let Some(delay) = retry_after::delay(response.status(), response.headers()) else {
                return Ok(response);
            };
            attempts += 1;
            let mut paused_until = self.paused_until.lock();
            *paused_until = paused_until.max(Instant::now() + delay);
        }
    }

    fn uri(&self) -> &str {
        self.settings.uri.trim_end_matches('/')
    }
}

/// The body of a successful response.
pub(super) async fn json<T: DeserializeOwned>(response: Response) -> Result<T> {
    let body = successful(response, &[]).await?.json().await;
    body.map_err(|error| failed("invalid response", error))
}

/// Turns a failure into an error, of the kind that `kinds` has for its status.
pub(super) async fn successful(
    mut response: Response,
    kinds: &[(StatusCode, ErrorKind)],
) -> Result<Response> {
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }
    let known = kinds.iter().find(|(known, _)| *known == status);
    let body = response.chunk().await.ok().flatten().unwrap_or_default();
    let message = String::from_utf8_lossy(&body[..body.len().min(MESSAGE_BYTES_MAX)]);
    Err(Error::new(
        known.map_or(ErrorKind::Unexpected, |(_, kind)| *kind),
        format!(
            "catalog: {} returned {status}: {}",
            response.url().path(),
            message.replace(char::is_control, " ")
        ),
    ))
}

fn throttled(pause: Duration) -> Error {
    let seconds = pause.as_secs_f64().ceil();
    Error::new(
        ErrorKind::Unexpected,
        format!("catalog: rate limited, its Retry-After ends in {seconds} s"),
    )
}

/// Includes the causes, such as "connection refused", which reqwest's own message omits.
fn failed(what: &str, error: reqwest::Error) -> Error {
    let causes = anyhow::Error::from(error.without_url());
    Error::new(
        ErrorKind::Unexpected,
        format!("catalog: {what}: {causes:#}"),
    )
}
