//! The query parameters of both APIs. As in Jaeger, unknown and empty ones are ignored.

use std::collections::BTreeSet;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use chrono::{DateTime, Utc};
use http::Uri;
use serde_json::{Map, Value};
use watershed_documents::duration::{self, Place};
use watershed_service::spans::{Criteria, LIMIT_MAX, Span};
use watershed_service::{Refusal, SpanScope};

const HOUR_US: i64 = 3_600_000_000;
/// The range of a request without a start, which is also the longest in Jaeger UI's menu.
const RECENT_US: i64 = 48 * HOUR_US;
const LOOKBACK_MS: i64 = 24 * HOUR_US / 1000;
/// Keeps sums and differences of times far from overflow: 9 000 years.
const TIME_US_MAX: i64 = 1 << 58;
const TRACE_IDS_MAX: usize = 100;

/// Names as they were sent, and values.
pub(super) struct Parameters(Vec<(String, String)>);

/// Version 3 takes both `query.serviceName` and `query.service_name`.
fn is_named(sent: &str, name: &str) -> bool {
    let sent = sent.strip_prefix("query.").unwrap_or(sent).bytes();
    let kept = sent.filter(|byte| *byte != b'_');
    kept.map(|byte| byte.to_ascii_lowercase()).eq(name.bytes())
}

impl Parameters {
    pub(super) fn of(uri: &Uri) -> Self {
        let pairs = url::form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
        let pairs = pairs.filter(|(_, value)| !value.is_empty());
        Self(
            pairs
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
        )
    }

    /// The values for a name in lower case.
    pub(super) fn all(&self, name: &'static str) -> impl Iterator<Item = &str> {
        let named = self.0.iter().filter(move |(sent, _)| is_named(sent, name));
        named.map(|(_, value)| value.as_str())
    }

    pub(super) fn text(&self, name: &'static str) -> String {
        self.all(name).next().unwrap_or_default().to_owned()
    }

    fn parse<T>(
        &self,
        name: &str,
        expected: &str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<Vec<T>, Refusal> {
        let named = self.0.iter().filter(|(sent, _)| is_named(sent, name));
        let values = named.map(|(sent, value)| {
            let invalid = || Refusal::Invalid(format!("{sent}: {value:.100} is not {expected}"));
            parse(value).ok_or_else(invalid)
        });
        values.collect()
    }

    fn number(&self, name: &str) -> Result<Option<i64>, Refusal> {
        let numbers = self.parse(name, "a whole number", |text| text.parse::<i64>().ok())?;
        Ok((numbers.first()).map(|number| (*number).clamp(-TIME_US_MAX, TIME_US_MAX)))
    }

    fn duration(&self, name: &str) -> Result<Option<Duration>, Refusal> {
        let parse = |text: &str| duration::parse(text, Place::Setting);
        let durations = self.parse(name, "a duration such as 1.5s or 100ms", parse)?;
        Ok(durations.first().copied().filter(|time| !time.is_zero()))
    }

    fn tags(&self, name: &str) -> Result<Vec<(String, String)>, Refusal> {
        let parse = |text: &str| serde_json::from_str::<Map<String, Value>>(text).ok();
        let tags = self
            .parse(name, "a JSON object", parse)?
            .into_iter()
            .flatten();
        let text = |value| match value {
            Value::String(text) => text,
            other => other.to_string(),
        };
        Ok(tags.map(|(key, value)| (key, text(value))).collect())
    }

    /// The most traces of a search. Jaeger UI offers more than a search returns.
    pub(super) fn limit(&self) -> Result<Option<u32>, Refusal> {
        let mut limits = Vec::new();
        for name in ["limit", "searchdepth", "numtraces"] {
            limits.extend(self.parse(name, "a count", |text| text.parse::<u32>().ok())?);
        }
        let limit = limits.into_iter().find(|limit| *limit > 0);
        Ok(limit.map(|limit| limit.min(LIMIT_MAX)))
    }

    /// The spans between `start` and `end`, of `service` and `spanKind`.
    pub(super) fn recent_spans(&self) -> Result<Criteria, Refusal> {
        let (end_us, now_us) = (self.number("end")?, Utc::now().timestamp_micros());
        let kinds = self.all("spankind").take(1);
        Ok(Criteria {
            from_us: (self.number("start")?).unwrap_or(end_us.unwrap_or(now_us) - RECENT_US),
            // The clock of a sender may be ahead.
            to_us: end_us.unwrap_or(now_us + HOUR_US),
            service: self.text("service"),
            tags: Vec::from_iter(kinds.map(|kind| ("span.kind".to_owned(), kind.to_owned()))),
            ..Criteria::default()
        })
    }

    pub(super) fn classic_search(&self) -> Result<Criteria, Refusal> {
        let pair = |text: &str| {
            let (key, value) = text.split_once(':')?;
            Some((key.to_owned(), value.to_owned()))
        };
        Ok(Criteria {
            operation: self.text("operation"),
            duration_min: self.duration("minduration")?,
            duration_max: self.duration("maxduration")?,
            tags: [self.tags("tags")?, self.parse("tag", "key:value", pair)?].concat(),
            ..self.recent_spans()?
        })
    }

    pub(super) fn v3_search(&self) -> Result<Criteria, Refusal> {
        let time = |name| {
            let parse = |text: &str| DateTime::parse_from_rfc3339(text).ok();
            let times = self.parse(name, "a time such as 2026-03-01T12:00:00Z", parse)?;
            times
                .first()
                .map(DateTime::timestamp_micros)
                .ok_or_else(|| {
                    let message = "query.startTimeMin and query.startTimeMax are required";
                    Refusal::Invalid(message.to_owned())
                })
        };
        Ok(Criteria {
            from_us: time("starttimemin")?,
            to_us: time("starttimemax")?,
            service: self.text("servicename"),
            operation: self.text("operationname"),
            duration_min: self.duration("durationmin")?,
            duration_max: self.duration("durationmax")?,
            tags: self.tags("attributes")?,
        })
    }

    /// The spans of the `lookback` milliseconds up to `endTs`.
    pub(super) fn lookback(&self) -> Result<SpanScope, Refusal> {
        let micros = |ms: i64| ms.saturating_mul(1000).clamp(0, TIME_US_MAX);
        let end_us = (self.number("endts")?).map_or_else(|| Utc::now().timestamp_micros(), micros);
        let lookback_us = micros(self.number("lookback")?.unwrap_or(LOOKBACK_MS));
        Ok(SpanScope::of(end_us - lookback_us, end_us))
    }
}

/// The requested traces: each id as it was sent, and as OTLP stores it.
pub(super) struct TraceIds(Vec<[String; 2]>);

impl TraceIds {
    pub(super) fn of<'a>(sent: impl Iterator<Item = &'a str>) -> Result<Self, Refusal> {
        let ids = Vec::from_iter(sent.map(|id| [id.to_owned(), canonical(id)]));
        match ids.len() {
            count if count > TRACE_IDS_MAX => Err(Refusal::Invalid(format!(
                "traceID: {count} ids, limit {TRACE_IDS_MAX}"
            ))),
            _ => Ok(Self(ids)),
        }
    }

    /// The ids to look up. Sources other than OTLP store an id as it was sent.
    pub(super) fn stored(&self) -> Vec<String> {
        Vec::from_iter(self.0.iter().flatten().cloned().collect::<BTreeSet<_>>())
    }

    pub(super) fn missing(self, traces: &[Vec<Span>]) -> Vec<String> {
        let is_found =
            |forms: &[String; 2]| (traces.iter()).any(|spans| forms.contains(&spans[0].trace_id));
        let missing = self.0.into_iter().filter(|forms| !is_found(forms));
        missing.map(|[sent, _]| sent).collect()
    }
}

/// Jaeger leaves out leading zeros, and its protobuf JSON has ids in base64.
fn canonical(id: &str) -> String {
    if id.len() <= 32 && id.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return format!("{:0>32}", id.to_ascii_lowercase());
    }
    let standard = id.trim_end_matches('=').replace('-', "+").replace('_', "/");
    let bytes = STANDARD_NO_PAD.decode(standard).ok();
    match bytes.and_then(|bytes| <[u8; 16]>::try_from(bytes).ok()) {
        Some(bytes) => format!("{:032x}", u128::from_be_bytes(bytes)),
        None => id.to_owned(),
    }
}
