//! The spans that a request covers, and the SQL that the definitions share.

use chrono::{DateTime, SecondsFormat};
use serde::Deserialize;
use serde_json::Value;

use crate::Error;

/// A failed span. The second part is for rows whose outcome was stored without regard to a 5xx.
pub(crate) const FAILED: &str =
    "coalesce(outcome = 'error' OR coalesce(status_code, 0) = 0 AND http_status >= 500, false)";

pub(crate) const HOUR_US: i64 = 3_600_000_000;

/// The spans that a request covers. An empty text does not filter.
#[derive(Clone, Debug, Default)]
pub struct Scope {
    /// Text in the search language.
    pub search: String,
    pub service: String,
    pub namespace: String,
    pub environment: String,
    /// Further conditions, in SQL.
    pub(crate) conditions: Vec<String>,
    pub(crate) from_us: i64,
    pub(crate) to_us: i64,
}

impl Scope {
    /// All spans that start between two RFC 3339 times. The default is the hour before `to` or now.
    ///
    /// # Errors
    /// [`Error::Invalid`] for a bad time, or a start after the end.
    pub fn between(from: Option<&str>, to: Option<&str>, now_us: i64) -> Result<Self, Error> {
        let parse = |field: &str, text: &str| {
            let at = DateTime::parse_from_rfc3339(text).map(|at| at.timestamp_micros());
            at.map_err(|error| Error::Invalid(format!("{field}: {text:?} is not a time: {error}")))
        };
        let to_us = to.map_or(Ok(now_us), |to| parse("to", to))?;
        let from_us = from.map_or(Ok(to_us - HOUR_US), |from| parse("from", from))?;
        if from_us > to_us {
            return Err(Error::Invalid(format!(
                "from: {} is after the end of the range, {}",
                time(from_us),
                time(to_us)
            )));
        }
        Ok(Self::of(from_us, to_us))
    }

    /// All spans that start between two times, both inclusive.
    #[must_use]
    pub fn of(from_us: i64, to_us: i64) -> Self {
        Self {
            from_us,
            to_us,
            ..Self::default()
        }
    }

    pub(crate) fn condition(&self) -> String {
        let mut conditions = vec![spans_between(self.from_us, self.to_us)];
        for (column, value) in [
            ("service_name", &self.service),
            ("service_namespace", &self.namespace),
            ("resource_ns", &self.environment),
        ] {
            if !value.is_empty() {
                conditions.push(format!("{column} = {}", literal(value)));
            }
        }
        if !self.search.is_empty() {
            conditions.push(format!("search({})", literal(&self.search)));
        }
        conditions.extend(self.conditions.iter().cloned());
        conditions.join(" AND ")
    }
}

pub(crate) fn spans_between(from_us: i64, to_us: i64) -> String {
    // RFC 3339 has the years 0 to 9999.
    let [from, to] =
        [from_us, to_us].map(|at| time(at.clamp(-62_167_219_200_000_000, 253_402_300_799_999_999)));
    format!("event_type = 'trace' AND timestamp >= '{from}' AND timestamp <= '{to}'")
}

pub(crate) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// RFC 3339 in UTC.
pub(crate) fn time(at_us: i64) -> String {
    DateTime::from_timestamp_micros(at_us).map_or_else(String::new, |at| {
        at.to_rfc3339_opts(SecondsFormat::AutoSi, true)
    })
}

pub(crate) fn millis(us: i64) -> f64 {
    us as f64 / 1000.0
}

/// The number of spans that a sampled one represents. The threshold in OpenTelemetry's entry of
/// the trace state is the share that was dropped, as the hexadecimal digits after the point.
pub(crate) fn weight(trace_state: Option<&str>) -> f64 {
    let mut entries = trace_state.unwrap_or_default().split(',');
    let own = entries.find_map(|entry| entry.trim().strip_prefix("ot="));
    let threshold = own.and_then(|own| own.split(';').find_map(|part| part.strip_prefix("th:")));
    let weight = threshold
        .filter(|digits| digits.len() <= 14)
        .and_then(|digits| {
            let all = 1_u64 << (4 * digits.len());
            Some(all as f64 / (all - u64::from_str_radix(digits, 16).ok()?) as f64)
        });
    weight.unwrap_or(1.0)
}

/// The kind and the weight in a span's `data`, if that kind is wanted. An unknown kind is 0.
pub(crate) fn kind_and_weight(data: &str, is_wanted: impl Fn(u8) -> bool) -> Option<(u8, f64)> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Data {
        kind: Value,
        trace_state: Value,
    }
    // OTLP ingest writes the kind first, and mostly little else.
    if let Some([digit @ b'0'..=b'5', b',' | b'}', rest @ ..]) =
        data.as_bytes().strip_prefix(br#"{"kind":"#)
    {
        let kind = Some(digit - b'0').filter(|kind| is_wanted(*kind))?;
        if rest.is_empty() || !data.contains("th:") {
            return Some((kind, 1.0));
        }
    }
    let data: Data = serde_json::from_str(data).unwrap_or_default();
    let kind = (data.kind.as_u64()).or_else(|| data.kind.as_str()?.parse().ok());
    let kind = kind
        .and_then(|kind| u8::try_from(kind).ok())
        .filter(|kind| *kind <= 5)
        .unwrap_or(0);
    is_wanted(kind).then(|| (kind, weight(data.trace_state.as_str())))
}
