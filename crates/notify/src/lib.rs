//! Sends notifications to the destinations that the operator has set (`docs/notifications.md`).
//!
//! **Invariant:** a rule only names a destination. No address comes from a rule or an event, and no
//! error has an address, which may contain a secret.

mod mail;
mod message;

use std::collections::BTreeMap;
use std::time::Duration;

use url::Url;
use watershed_alerts::{Notification, Route};

pub use mail::{Mailer, check_address};
use message::Message;

/// The time for one attempt.
const DEADLINE: Duration = Duration::from_secs(10);
/// Alertmanager resolves an alert that it does not get again.
const ALERTMANAGER_REPEAT_MS: i64 = 60_000;

/// The place to which notifications go.
#[derive(Clone)]
pub enum Target {
    /// The base URL of an Alertmanager.
    Alertmanager(Url),
    Webhook(Url),
    Slack(Url),
    Email(Vec<String>),
}

/// A target, and the rules that use it.
#[derive(Clone)]
pub struct Destination {
    pub target: Target,
    /// Sent as `Authorization: Bearer`, unless it is empty.
    pub token: String,
    /// The tenants that may use it, or `*`.
    pub tenants: Vec<String>,
    /// Whether it gets the alerts of rules that name no destination.
    pub is_default: bool,
    pub repeat_ms: i64,
}

impl Destination {
    /// A destination that gets all alerts of all tenants.
    #[must_use]
    pub fn alertmanager(url: Url) -> Self {
        Self {
            target: Target::Alertmanager(url),
            token: String::new(),
            tenants: vec!["*".to_owned()],
            is_default: true,
            repeat_ms: ALERTMANAGER_REPEAT_MS,
        }
    }

    fn is_alertmanager(&self) -> bool {
        matches!(self.target, Target::Alertmanager(_))
    }
}

/// The destinations of a node.
pub struct Notifier {
    destinations: BTreeMap<String, Destination>,
    mailer: Option<Mailer>,
    /// The address of the HTTP port for people, without a final slash.
    external_url: String,
    /// Made on first use, because loading the certificate authorities takes time.
    http: tokio::sync::OnceCell<reqwest::Client>,
}

impl Notifier {
    /// A notifier for these destinations, by name.
    #[must_use]
    pub fn new(
        destinations: BTreeMap<String, Destination>,
        mailer: Option<Mailer>,
        external_url: &str,
    ) -> Self {
        Self {
            destinations,
            mailer,
            external_url: external_url.trim_end_matches('/').to_owned(),
            http: tokio::sync::OnceCell::new(),
        }
    }

    fn of<'a>(&'a self, tenant: &'a str) -> impl Iterator<Item = (&'a String, &'a Destination)> {
        let all = self.destinations.iter();
        all.filter(move |(_, one)| one.tenants.iter().any(|own| own == "*" || own == tenant))
    }

    /// The names that a tenant's rules may use.
    #[must_use]
    pub fn names(&self, tenant: &str) -> Vec<String> {
        let named = self.of(tenant).filter(|(_, one)| !one.is_alertmanager());
        named.map(|(name, _)| name.clone()).collect()
    }

    /// The routes of a rule that names these destinations.
    #[must_use]
    pub fn routes(&self, tenant: &str, named: &[String]) -> Vec<Route> {
        let used = self.of(tenant).filter(|(name, one)| {
            one.is_alertmanager() || named.contains(name) || named.is_empty() && one.is_default
        });
        let route = |(name, one): (&String, &Destination)| Route {
            name: name.clone(),
            repeat_ms: one.repeat_ms,
        };
        used.map(route).collect()
    }

    /// Makes one attempt.
    ///
    /// # Errors
    /// The reason, in a form that a tenant may see.
    pub async fn send(
        &self,
        route: &str,
        tenant: &str,
        notification: &Notification,
        now_ms: i64,
    ) -> Result<(), String> {
        let destination = self.destinations.get(route).ok_or("it does not exist")?;
        let message = Message {
            notification,
            route,
            tenant,
            external_url: &self.external_url,
            now_ms,
        };
        let attempt = async {
            let (url, body) = match (&destination.target, &self.mailer) {
                (Target::Alertmanager(base), _) => {
                    let mut url = base.clone();
                    url.set_path(&format!(
                        "{}/api/v2/alerts",
                        base.path().trim_end_matches('/')
                    ));
                    (url, message.for_alertmanager(4 * ALERTMANAGER_REPEAT_MS))
                }
                (Target::Webhook(url), _) => (url.clone(), message.for_webhook()),
                (Target::Slack(url), _) => (url.clone(), message.for_slack()),
                (Target::Email(to), Some(mailer)) => return mailer.send(to, &message).await,
                (Target::Email(_), None) => return Err("no mail server is set".to_owned()),
            };
            self.post(url, &destination.token, &message.id(), &body)
                .await
        };
        let timed = tokio::time::timeout(DEADLINE, Box::pin(attempt)).await;
        timed.unwrap_or_else(|_late| Err(format!("no response within {} s", DEADLINE.as_secs())))
    }

    async fn post(
        &self,
        url: Url,
        token: &str,
        id: &str,
        body: &serde_json::Value,
    ) -> Result<(), String> {
        let client = async || {
            reqwest::Client::builder()
                .redirect(reqwest::redirect::Policy::none())
                .build()
        };
        let client = self
            .http
            .get_or_try_init(client)
            .await
            .map_err(|error| error.to_string())?;
        let mut request = client.post(url).header("idempotency-key", id).json(body);
        if !token.is_empty() {
            request = request.bearer_auth(token);
        }
        match request.send().await.map(|response| response.status()) {
            Ok(status) if status.is_success() => Ok(()),
            Ok(status) if status.is_redirection() => {
                Err(format!("status {status}, and redirects are not followed"))
            }
            Ok(status) => Err(format!("status {status}")),
            Err(error) if error.is_connect() => {
                Err("cannot connect, or the certificate is not trusted".to_owned())
            }
            Err(_) => Err("the connection broke".to_owned()),
        }
    }
}
