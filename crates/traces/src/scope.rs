//! The spans that a request covers, and the SQL that the definitions share.

use chrono::{DateTime, SecondsFormat};
use serde::Deserialize;
use serde_json::Value;
use watershed_schema::sql::Sql;
use watershed_schema::{TraceState, sql};

use crate::Error;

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
    pub conditions: Vec<Sql>,
    /// Inclusive, as is the end.
    pub from_us: i64,
    pub to_us: i64,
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

    /// The SQL condition for its spans.
    #[must_use]
    pub fn condition(&self) -> Sql {
        let mut conditions = vec![spans_between(self.from_us, self.to_us)];
        for (column, value) in self.places() {
            conditions.push(sql!("{column} = {value}", column, value = Sql::text(value)));
        }
        if !self.search.is_empty() {
            conditions.push(sql!("search({text})", text = Sql::text(&self.search)));
        }
        conditions.extend(self.conditions.iter().cloned());
        Sql::join(conditions, " AND ")
    }

    /// The columns that it names, with their values.
    pub fn places(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let all = [
            ("service_name", &*self.service),
            ("service_namespace", &self.namespace),
            ("resource_ns", &self.environment),
        ];
        all.into_iter().filter(|(_, value)| !value.is_empty())
    }

    /// The condition for all events of its range.
    #[must_use]
    pub fn times(&self) -> Sql {
        between(self.from_us, self.to_us)
    }
}

pub(crate) fn spans_between(from_us: i64, to_us: i64) -> Sql {
    sql!(
        "event_type = 'trace' AND {times}",
        times = between(from_us, to_us)
    )
}

fn between(from_us: i64, to_us: i64) -> Sql {
    // RFC 3339 has the years 0 to 9999.
    let [from, to] = [from_us, to_us].map(|at| {
        Sql::text(&time(
            at.clamp(-62_167_219_200_000_000, 253_402_300_799_999_999),
        ))
    });
    sql!("timestamp >= {from} AND timestamp <= {to}", from, to)
}

/// RFC 3339 in UTC.
#[must_use]
pub fn time(at_us: i64) -> String {
    DateTime::from_timestamp_micros(at_us).map_or_else(String::new, |at| {
        at.to_rfc3339_opts(SecondsFormat::AutoSi, true)
    })
}

pub(crate) fn millis(us: i64) -> f64 {
    us as f64 / 1000.0
}

/// The members of a span's `data` that its figures need.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Data {
    kind: Value,
    trace_state: Value,
}

/// OTLP's number of the kind in a span's `data`. An unknown kind is 0.
#[must_use]
pub fn span_kind(data: &str) -> u8 {
    // OTLP ingest writes the kind first.
    if let Some([digit @ b'0'..=b'5', b',' | b'}', ..]) =
        data.as_bytes().strip_prefix(br#"{"kind":"#)
    {
        return digit - b'0';
    }
    let Data { kind, .. } = serde_json::from_str(data).unwrap_or_default();
    let kind = (kind.as_u64()).or_else(|| kind.as_str()?.parse().ok());
    let kind = kind.and_then(|kind| u8::try_from(kind).ok());
    kind.filter(|kind| *kind <= 5).unwrap_or(0)
}

/// The event types that can be sampled. Others are needed whole, or have no figures that could be weighted.
pub const SAMPLED_TYPES: [&str; 4] = ["trace", "log", "tail", "snippet"];

/// The number of spans that the one with this `data` represents. The threshold is not compared
/// with the randomness here: ingest does that, and the rows that release 0.1.3 sampled would fail.
#[must_use]
pub fn span_weight(data: &str) -> f64 {
    if !data.contains("th:") {
        return 1.0;
    }
    let Data { trace_state, .. } = serde_json::from_str(data).unwrap_or_default();
    TraceState(trace_state.as_str().unwrap_or_default()).weight()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn start_of_the_data_tells_the_same_as_all_of_it() {
        for (text, kind) in [("0", 0), ("2", 2), ("5", 5), ("25", 0), ("\"2\"", 2)] {
            for rest in ["", r#","a":"path:1""#, r#","trace_state":"ot=th:c""#] {
                let weight = if rest.contains("ot=") { 4.0 } else { 1.0 };
                for start in ["", " "] {
                    let data = format!(r#"{{{start}"kind":{text}{rest}}}"#);
                    assert_eq!(
                        (span_kind(&data), span_weight(&data)),
                        (kind, weight),
                        "{data}"
                    );
                }
            }
        }
    }
}
