//! HTTP requests to a REST catalog: authentication, the server's configuration and rate limits.
//!
//! No failure has a kind that would be blamed on the rows.

use std::collections::{BTreeMap, HashMap};

use iceberg::{Error, ErrorKind, Result};
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::OnceCell;
use tokio::time::Instant;

use super::failure::Failure;
use super::pace::{Pace, Write};
use super::signature::Signer;
use super::{Login, Settings};
use crate::Secret;
use crate::storage::retry_after::{self, Pause, Pauses};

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
    pauses: Pauses,
    pace: Pace,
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
            pauses: Pauses::default(),
            pace: Pace::new(settings.limits),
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
        let server: ServerConfig = json(self.send(request, None).await?).await?;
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

    /// Sends a write when the catalog's limits allow it. Status 404 is an error of the kind `missing`.
    pub(super) async fn write(
        &self,
        write: Write,
        path: &str,
        body: &(impl Serialize + Sync),
        missing: ErrorKind,
    ) -> Result<Response> {
        let request = self.request(Method::POST, path).await?.json(body);
        let response = self.send(request, Some(&write)).await?;
        if response.status().is_success() {
            return Ok(response);
        }
        let failure = Failure::read(response).await;
        let kind = match write {
            _ if failure.status == StatusCode::NOT_FOUND => missing,
            _ if !failure.is_race() => ErrorKind::Unexpected,
            Write::Namespace => ErrorKind::NamespaceAlreadyExists,
            Write::Creation => ErrorKind::TableAlreadyExists,
            Write::Commit(_) => {
                // If the next attempt waited after loading the table, it would be overtaken again.
                self.pace.wait(&write).await;
                ErrorKind::CatalogCommitConflicts
            }
        };
        Err(failure.into_error(kind))
    }

    /// Sends a request with the current token, and once more with a new one if that has expired.
    pub(super) async fn send(
        &self,
        mut request: RequestBuilder,
        write: Option<&Write>,
    ) -> Result<Response> {
        if self.settings.vended {
            request = request.header("x-iceberg-access-delegation", "vended-credentials");
        }
        let token = self.token(None).await?;
        let response = self.send_throttled(&request, token.as_ref(), write).await?;
        let status = response.status();
        let is_rejected = status == StatusCode::UNAUTHORIZED || status == AUTHENTICATION_TIMEOUT;
        if !is_rejected || !matches!(self.settings.login, Login::Client { .. }) {
            return Ok(response);
        }
        let token = self.token(token.as_ref()).await?;
        self.send_throttled(&request, token.as_ref(), write).await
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
            let issued: TokenResponse =
                json(self.send_throttled(&request, None, None).await?).await?;
            *token = Some(issued.access_token);
        }
        Ok(token.clone())
    }

    /// Obeys `Retry-After`. A pause that exceeds the request timeout is an error.
    /// Repeating a commit is safe: if it was applied after all, its requirements no longer hold.
    async fn send_throttled(
        &self,
        request: &RequestBuilder,
        token: Option<&Secret>,
        write: Option<&Write>,
    ) -> Result<Response> {
        let deadline = Instant::now() + self.settings.request_timeout;
        let mut attempts = 0;
        loop {
            while let Some(pause) = self.pauses.current(write.is_some()) {
                if pause.end > deadline {
                    return Err(throttled(&pause));
                }
                tokio::time::sleep_until(pause.end).await;
            }
            if let Some(write) = write {
                self.pace.admit(write).await;
                if self.pauses.current(true).is_some() {
                    continue;
                }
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
            let failure = Failure::read(response).await;
            self.pauses
                .begin(write.is_some(), delay, &failure.to_string());
            attempts += 1;
            if attempts == THROTTLED_ATTEMPTS_MAX {
                return Err(failure.into_error(ErrorKind::Unexpected));
            }
        }
    }

    fn uri(&self) -> &str {
        self.settings.uri.trim_end_matches('/')
    }
}

/// The body of a successful response.
pub(super) async fn json<T: DeserializeOwned>(response: Response) -> Result<T> {
    let body = successful(response, ErrorKind::Unexpected)
        .await?
        .json()
        .await;
    body.map_err(|error| failed("invalid response", error))
}

/// Turns the failure of a read into an error, which has the kind `missing` for status 404.
pub(super) async fn successful(response: Response, missing: ErrorKind) -> Result<Response> {
    let kind = match response.status() {
        status if status.is_success() => return Ok(response),
        StatusCode::NOT_FOUND => missing,
        _ => ErrorKind::Unexpected,
    };
    Err(Failure::read(response).await.into_error(kind))
}

fn throttled(Pause { end, reason }: &Pause) -> Error {
    let seconds = end.duration_since(Instant::now()).as_secs_f64().ceil();
    Error::new(
        ErrorKind::Unexpected,
        format!("catalog: rate limited, its Retry-After ends in {seconds} s: {reason}"),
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
