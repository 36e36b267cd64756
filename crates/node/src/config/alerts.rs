//! Settings of the destinations of alerts.

use std::collections::BTreeMap;

use anyhow::Context as _;
use serde::{Deserialize, Serialize};
use watershed_lake::Secret;
use watershed_notify::{Destination, Mailer, Notifier, Target, check_address};

use super::DurationSetting;

/// Settings of notifications; `WATERSHED_ALERTS_SMTP_URL` is `smtp_url`. Give all nodes the same.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AlertsConfig {
    /// Evaluates no rules and sends no notifications. Rules can still be listed, changed and deleted.
    pub paused: bool,
    /// Base URLs of Alertmanagers. Each gets all alerts of all tenants.
    pub alertmanagers: Vec<Secret>,
    /// The address under which people reach the HTTP port, for links. Empty: `http_addr`.
    pub external_url: String,
    /// Time after which firing alerts are sent to a destination again.
    pub repeat_interval: DurationSetting,
    /// The mail server: `smtp://HOST` (STARTTLS), `smtps://HOST` or `smtp+plain://HOST`, with an optional port.
    pub smtp_url: String,
    /// The sender's address.
    pub smtp_from: String,
    /// The user at the mail server, if it needs one.
    pub smtp_user: String,
    /// The password of `smtp_user`.
    pub smtp_password: Secret,
    /// Webhooks, chats and mailboxes by name: `[alerts.destinations.NAME]`, as in `docs/reference/notifications.md`.
    pub destinations: BTreeMap<String, DestinationConfig>,
}

/// One of `webhook`, `slack` and `email`, and the rules that use it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct DestinationConfig {
    webhook: Secret,
    slack: Secret,
    email: Vec<String>,
    token: Secret,
    tenants: Option<Vec<String>>,
    default: bool,
}

impl Default for AlertsConfig {
    fn default() -> Self {
        Self {
            paused: false,
            alertmanagers: Vec::new(),
            external_url: String::new(),
            repeat_interval: DurationSetting::from_secs(4 * 3600),
            smtp_url: String::new(),
            smtp_from: String::new(),
            smtp_user: String::new(),
            smtp_password: Secret::default(),
            destinations: BTreeMap::new(),
        }
    }
}

/// The error does not repeat the text, which may be a secret.
fn url(text: &str) -> anyhow::Result<url::Url> {
    let url = url::Url::parse(text)
        .ok()
        .filter(|url| matches!(url.scheme(), "http" | "https"));
    url.context("is not a URL with http:// or https://")
}

impl DestinationConfig {
    fn target(&self, has_mailer: bool) -> anyhow::Result<Target> {
        Ok(
            match (self.webhook.reveal(), self.slack.reveal(), &self.email[..]) {
                (webhook, "", []) if !webhook.is_empty() => {
                    Target::Webhook(url(webhook).context("webhook")?)
                }
                ("", slack, []) if !slack.is_empty() => Target::Slack(url(slack).context("slack")?),
                ("", "", [_, ..]) => {
                    anyhow::ensure!(has_mailer, "email: needs smtp_url");
                    self.email
                        .iter()
                        .try_for_each(|one| check_address(one).map(drop))?;
                    Target::Email(self.email.clone())
                }
                _ => anyhow::bail!("needs exactly one of webhook, slack and email"),
            },
        )
    }
}

impl AlertsConfig {
    /// `own_url` is the node's own address, for links without `external_url`.
    pub(crate) fn notifier(&self, own_url: &str) -> anyhow::Result<Notifier> {
        let mailer = || {
            Mailer::new(
                &self.smtp_url,
                &self.smtp_from,
                &self.smtp_user,
                self.smtp_password.reveal(),
            )
        };
        let mailer = (!self.smtp_url.is_empty())
            .then(mailer)
            .transpose()
            .context("smtp")?;
        let repeat_ms = i64::try_from(self.repeat_interval.0.as_millis())?;
        anyhow::ensure!(repeat_ms >= 1000, "repeat_interval: must be at least 1s");
        let mut all = BTreeMap::new();
        for (name, one) in &self.destinations {
            let destination = Destination {
                target: one
                    .target(mailer.is_some())
                    .with_context(|| format!("destinations.{name}"))?,
                token: one.token.reveal().to_owned(),
                tenants: one
                    .tenants
                    .clone()
                    .unwrap_or_else(|| vec!["default".to_owned()]),
                is_default: one.default,
                repeat_ms,
            };
            all.insert(name.clone(), destination);
        }
        for (base, number) in self.alertmanagers.iter().zip(1..) {
            let (name, base) = (
                format!("Alertmanager {number}"),
                url(base.reveal()).context("alertmanagers")?,
            );
            anyhow::ensure!(
                all.insert(name, Destination::alertmanager(base)).is_none(),
                "destinations: the name of an Alertmanager is taken"
            );
        }
        if self.external_url.is_empty() {
            return Ok(Notifier::new(all, mailer, own_url));
        }
        Ok(Notifier::new(
            all,
            mailer,
            url(&self.external_url).context("external_url")?.as_str(),
        ))
    }
}
