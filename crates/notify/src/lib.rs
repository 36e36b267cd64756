//! Sends notifications to the destinations that the operator has set (`docs/reference/notifications.md`).
//!
//! **Invariant:** a rule only names a destination. No address comes from a rule or an event, and no
//! error has an address, which may contain a secret.

mod mail;
mod message;

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use url::Url;
use watershed_alerts::{Joining, Notification, Route};

pub use mail::{Mailer, check_address};
use message::Message;

/// The time for one attempt.
const DEADLINE: Duration = Duration::from_secs(10);
/// The longest `Retry-After` that is obeyed.
const PAUSE_MAX: Duration = Duration::from_secs(3_600);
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

/// The result of an attempt. Its reasons are in a form that a tenant may see.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    Sent,
    /// Some recipients have it, and the others will not take it.
    SentInPart(String),
    /// With the time before which the destination wants no further attempt.
    Failed(String, Duration),
}

impl From<String> for Outcome {
    fn from(reason: String) -> Self {
        Self::Failed(reason, Duration::ZERO)
    }
}

/// The pace of one destination, for all rules.
#[derive(Default)]
struct Pace {
    /// Chats take one message at a time, so that a refusal holds back those behind it.
    turn: tokio::sync::Mutex<()>,
    /// The end of its last `Retry-After`, and the reason.
    paused: Mutex<Option<(Instant, String)>>,
}

/// The destinations of a node.
pub struct Notifier {
    destinations: BTreeMap<String, Destination>,
    paces: BTreeMap<String, Pace>,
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
        let paces = destinations
            .keys()
            .map(|name| (name.clone(), Pace::default()));
        Self {
            paces: paces.collect(),
            destinations,
            mailer,
            external_url: external_url.trim_end_matches('/').to_owned(),
            http: tokio::sync::OnceCell::new(),
        }
    }

    /// The address of the HTTP port for people, without a final slash.
    #[must_use]
    pub fn external_url(&self) -> &str {
        &self.external_url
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
            joining: match one.target {
                Target::Alertmanager(_) => Joining::Itself,
                Target::Webhook(_) => Joining::OfRule,
                Target::Slack(_) | Target::Email(_) => Joining::OfGroup,
            },
        };
        used.map(route).collect()
    }

    /// Makes one attempt, unless the destination has asked for a pause.
    pub async fn send(
        &self,
        route: &str,
        tenant: &str,
        notification: &Notification,
        now_ms: i64,
    ) -> Outcome {
        let Some((destination, pace)) = self.destinations.get(route).zip(self.paces.get(route))
        else {
            return "it does not exist".to_owned().into();
        };
        let _turn = match destination.target {
            Target::Slack(_) => Some(pace.turn.lock().await),
            _ => None,
        };
        if let Some((end, reason)) = &*pace.paused.lock()
            && *end > Instant::now()
        {
            return Outcome::Failed(reason.clone(), *end - Instant::now());
        }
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
                (Target::Email(_), None) => return "no mail server is set".to_owned().into(),
            };
            self.post(url, &destination.token, &message.id(), &body)
                .await
        };
        let timed = tokio::time::timeout(DEADLINE, Box::pin(attempt)).await;
        let late = |_late| format!("no response within {} s", DEADLINE.as_secs()).into();
        let outcome = timed.unwrap_or_else(late);
        if let Outcome::Failed(reason, pause) = &outcome
            && !pause.is_zero()
        {
            *pace.paused.lock() = Some((Instant::now() + *pause, reason.clone()));
        }
        outcome
    }

    async fn post(&self, url: Url, token: &str, id: &str, body: &serde_json::Value) -> Outcome {
        let client = async || {
            reqwest::Client::builder()
                .redirect(reqwest::redirect::Policy::none())
                .build()
        };
        let client = match self.http.get_or_try_init(client).await {
            Ok(client) => client,
            Err(error) => return error.to_string().into(),
        };
        let mut request = client.post(url).header("idempotency-key", id).json(body);
        if !token.is_empty() {
            request = request.bearer_auth(token);
        }
        let response = match request.send().await {
            Ok(response) => response,
            Err(error) if error.is_connect() => {
                return "cannot connect, or the certificate is not trusted"
                    .to_owned()
                    .into();
            }
            Err(_) => return "the connection broke".to_owned().into(),
        };
        match response.status() {
            status if status.is_success() => Outcome::Sent,
            status if status.is_redirection() => {
                format!("status {status}, and redirects are not followed").into()
            }
            status => {
                let pause = retry_after(&response).unwrap_or_default();
                Outcome::Failed(format!("status {status}"), pause.min(PAUSE_MAX))
            }
        }
    }
}

/// The header has seconds or a date.
fn retry_after(response: &reqwest::Response) -> Option<Duration> {
    let text = response.headers().get("retry-after")?.to_str().ok()?;
    if let Ok(seconds) = text.trim().parse() {
        return Duration::try_from_secs_f64(seconds).ok();
    }
    let end = chrono::DateTime::parse_from_rfc2822(text).ok()?;
    (end.to_utc() - chrono::Utc::now()).to_std().ok()
}
