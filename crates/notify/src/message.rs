//! A notification in the format of each kind of destination. Labels and annotations may have the
//! text of events, so each format keeps them from being read as markup, mentions or headers.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use watershed_alerts::{Alert, Notification, Phase};
use watershed_documents::rfc3339;
use watershed_panels::Labels;
use xxhash_rust::xxh3::xxh3_64;

/// A rule cannot set this label, so routes in Alertmanager can rely on it.
const TENANT_LABEL: &str = "watershed_tenant";
/// Discord takes Slack's format, with up to 2 000 characters. The parts of one alert always fit.
const SLACK_BYTES_MAX: usize = 2_000;
const SLACK_ALERTS_MAX: usize = 10;
const SLACK_LINES_MAX: usize = 5;
const SLACK_TEXT_BYTES_MAX: usize = 500;
const SLACK_LINK_BYTES_MAX: usize = 700;
const MAIL_BYTES_MAX: usize = 1 << 20;
const MAIL_ALERTS_MAX: usize = 100;
/// Enough for "and 1000000 more" and the breaks between paragraphs.
const REST_BYTES: usize = 40;

pub(crate) struct Message<'a> {
    pub(crate) notification: &'a Notification,
    pub(crate) route: &'a str,
    pub(crate) tenant: &'a str,
    pub(crate) external_url: &'a str,
    pub(crate) now_ms: i64,
}

fn one_line(text: &str) -> String {
    text.replace(
        |char: char| {
            char.is_control() || matches!(char, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
        },
        " ",
    )
}

/// Within backticks, Slack and its imitations read no markup but angle brackets.
fn code(text: &str) -> String {
    let mut out = String::new();
    for char in one_line(text).chars() {
        if out.len() >= SLACK_TEXT_BYTES_MAX {
            break;
        }
        match char {
            '`' => out.push('\''),
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            _ => out.push(char),
        }
    }
    format!("`{out}`")
}

fn pairs(labels: &Labels) -> impl Iterator<Item = String> {
    let own = labels.iter().filter(|(name, _)| *name != "alertname");
    own.map(|(name, value)| format!("{name}: {value}"))
}

fn annotations(alert: &Alert) -> Labels {
    let own = alert.annotations_with_lines().into_iter();
    own.chain(alert.caveat()).collect()
}

/// The annotations in a chat: first the summary, which needs no name.
fn notes(alert: &Alert) -> impl Iterator<Item = String> {
    let others = (alert.annotations.iter()).filter(|(name, _)| *name != "summary");
    let summary = alert.annotations.get("summary").cloned().into_iter();
    summary.chain(others.map(|(name, value)| format!("{name}: {value}")))
}

impl Message<'_> {
    /// The same for each attempt.
    pub(crate) fn id(&self) -> String {
        format!(
            "{:016x}{:016x}",
            xxh3_64(self.tenant.as_bytes()),
            self.notification.key
        )
    }

    fn firing(&self) -> usize {
        let alerts = self.notification.alerts.iter();
        alerts
            .filter(|alert| alert.phase() == Phase::Firing)
            .count()
    }

    /// The name of an alert's rule, if the message is of several.
    fn rule_of(&self, alert: &Alert) -> Option<String> {
        let name = alert.labels.get("alertname");
        name.filter(|name| **name != self.notification.rule)
            .cloned()
    }

    fn link(&self, alert: &Alert) -> String {
        let page = alert.link(self.tenant, alert.resolved_ms.unwrap_or(self.now_ms));
        format!("{}/console/{page}", self.external_url)
    }

    fn labels(&self, alert: &Alert) -> Labels {
        let mut labels = alert.labels.clone();
        labels.insert(TENANT_LABEL.to_owned(), self.tenant.to_owned());
        labels
    }

    fn alert(&self, alert: &Alert, end_of_firing: &str) -> Value {
        json!({
            "labels": self.labels(alert),
            "annotations": annotations(alert),
            "startsAt": alert.fired_ms.map(rfc3339),
            "endsAt": alert.resolved_ms.map_or_else(|| end_of_firing.to_owned(), rfc3339),
            "generatorURL": self.link(alert),
        })
    }

    pub(crate) fn for_alertmanager(&self, valid_ms: i64) -> Value {
        let end = rfc3339(self.now_ms + valid_ms);
        (self.notification.alerts.iter())
            .map(|alert| self.alert(alert, &end))
            .collect()
    }

    /// Version 4 of the payload that Alertmanager sends to webhooks.
    pub(crate) fn for_webhook(&self) -> Value {
        let alerts = &self.notification.alerts;
        let common = |of: &dyn Fn(&Alert) -> Labels| {
            alerts.iter().map(of).reduce(|mut shared, other| {
                shared.retain(|name, value| other.get(name) == Some(value));
                shared
            })
        };
        let each = alerts.iter().map(|alert| {
            let mut json = self.alert(alert, "0001-01-01T00:00:00Z");
            json["status"] = alert.phase().as_str().into();
            json["fingerprint"] =
                format!("{:016x}", xxh3_64(json["labels"].to_string().as_bytes())).into();
            json
        });
        let group = json!({ "alertname": self.notification.rule, TENANT_LABEL: self.tenant });
        json!({
            "version": "4",
            "groupKey": group.to_string(),
            "truncatedAlerts": 0,
            "status": if self.firing() > 0 { "firing" } else { "resolved" },
            "receiver": self.route,
            "groupLabels": group,
            "commonLabels": common(&|alert| self.labels(alert)),
            "commonAnnotations": common(&annotations),
            "externalURL": self.external_url,
            "alerts": Value::from_iter(each),
        })
    }

    pub(crate) fn subject(&self) -> String {
        let has = |state| (self.notification.alerts.iter()).any(|alert| alert.state() == state);
        let state = match self.firing() {
            0 if has("ended") => "ENDED".to_owned(),
            0 => "RESOLVED".to_owned(),
            count if !has("firing") => format!("NO DATA:{count}"),
            count => format!("FIRING:{count}"),
        };
        one_line(&format!(
            "[{state}] {} ({})",
            self.notification.rule, self.tenant
        ))
    }

    /// A paragraph for each of the newest alerts that fit, of each rule in turn, and the number of the others.
    fn paragraphs(
        &self,
        count_max: usize,
        bytes_max: usize,
        write: impl Fn(&Alert) -> String,
    ) -> Vec<String> {
        let mut alerts = Vec::from_iter(&self.notification.alerts);
        alerts.sort_by_key(|alert| std::cmp::Reverse(alert.resolved_ms.or(alert.fired_ms)));
        let mut shown_of_rule = BTreeMap::new();
        alerts.sort_by_cached_key(|alert| {
            let shown = shown_of_rule.entry(alert.labels.get("alertname"));
            *shown.and_modify(|count| *count += 1).or_insert(0)
        });
        let (count, mut bytes) = (alerts.len(), REST_BYTES);
        let fits = |paragraph: &String| {
            bytes += paragraph.len();
            bytes <= bytes_max
        };
        let mut shown = Vec::from_iter(
            alerts
                .into_iter()
                .take(count_max)
                .map(write)
                .take_while(fits),
        );
        shown.extend((shown.len() < count).then(|| format!("and {} more", count - shown.len())));
        shown
    }

    pub(crate) fn for_slack(&self) -> Value {
        let subject = code(&self.subject());
        let bytes_max = SLACK_BYTES_MAX - subject.len();
        // Sample lines do not take the space of other alerts.
        let lines_max = SLACK_LINES_MAX / self.notification.alerts.len().max(1);
        let paragraphs = self.paragraphs(SLACK_ALERTS_MAX, bytes_max, |alert| {
            let mut link = self.link(alert).replace('&', "&amp;");
            if link.len() > SLACK_LINK_BYTES_MAX {
                link = format!(
                    "{}/console/alerts?tenant={}",
                    self.external_url, self.tenant
                );
            }
            let mut paragraph = format!("*{}* <{link}|Events>", alert.state());
            let labels = Vec::from_iter(pairs(&alert.labels)).join(", ");
            let mut texts = Vec::from_iter(notes(alert).take(3));
            // A fingerprint says less than the exception's own text.
            let after_summary = usize::from(alert.annotations.contains_key("summary"));
            texts.insert(
                alert.error_group().map_or(after_summary, |_| texts.len()),
                labels,
            );
            if !texts.iter().any(|text| text.contains(&alert.reading)) {
                texts.insert(after_summary, format!("value: {}", alert.reading));
            }
            let caveat = alert.caveat().map(|(_, text)| text);
            texts.splice(..0, self.rule_of(alert).into_iter().chain(caveat));
            texts.extend(alert.lines.iter().take(lines_max).cloned());
            for text in texts
                .into_iter()
                .filter(|text| !text.is_empty())
                .map(|text| code(&text))
            {
                if paragraph.len() + text.len() + REST_BYTES < bytes_max {
                    paragraph.extend(["\n", &text]);
                }
            }
            paragraph
        });
        json!({ "text": format!("{subject}\n{}", paragraphs.join("\n")), "unfurl_links": false })
    }

    pub(crate) fn plain_text(&self) -> String {
        let paragraphs = self.paragraphs(MAIL_ALERTS_MAX, MAIL_BYTES_MAX, |alert| {
            let since_ms = alert.resolved_ms.or(alert.no_data_ms).or(alert.fired_ms);
            let since = rfc3339(since_ms.unwrap_or_default());
            let caveat = alert.caveat().map(|(_, text)| text);
            let quoted = alert.lines.iter().map(|line| format!("> {line}"));
            let lines = (self.rule_of(alert).into_iter().chain(caveat)).chain(
                pairs(&alert.annotations)
                    .chain(pairs(&alert.labels))
                    .chain(quoted),
            );
            let lines = String::from_iter(lines.map(|line| format!("  {}\r\n", one_line(&line))));
            format!(
                "{} since {since}, value {}\r\n{lines}Events: {}\r\n",
                alert.state(),
                Some(alert.reading.clone())
                    .filter(|text| !text.is_empty())
                    .unwrap_or(alert.value().to_string()),
                self.link(alert)
            )
        });
        paragraphs.join("\r\n")
    }
}
