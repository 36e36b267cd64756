//! The arguments that tools share, and the errors of arguments.

use chrono::{DateTime, SecondsFormat, SubsecRound as _, TimeDelta, Utc};
use rmcp::model::JsonObject;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use watershed_schema::sql;
use watershed_schema::sql::Sql;
use watershed_schema::{Column, Search};
use watershed_service::{Refusal, Selection, TimeRange};

use super::line::{TEXT_BYTES_DEFAULT, TEXT_BYTES_MAX};

pub(super) const ROWS_MAX: usize = 1_000;
const OFFSET_MAX: usize = 1_000_000;
/// The columns that tell events of all types apart. Those without a value take no space.
pub(super) const COLUMNS: &str = "timestamp event_type event_name service_name duration_ms outcome http_path http_status \
    log_level log_message error_type error_message metric_value db_row_id actor_id trace_id session_id";

/// Reads the arguments that a schema describes.
pub(super) fn parse<T: DeserializeOwned>(
    arguments: JsonObject,
    schema: &JsonObject,
) -> Result<T, Refusal> {
    fn named<T: DeserializeOwned>(arguments: &Value) -> Result<T, Refusal> {
        serde_path_to_error::deserialize(arguments)
            .map_err(|error| Refusal::Invalid(error.to_string()))
    }
    let known = schema["properties"].as_object().into_iter().flatten();
    let known = Vec::from_iter(known.map(|(name, _)| name.as_str()));
    if let Some(name) = (arguments.keys()).find(|name| !known.contains(&name.as_str())) {
        let known = known.join(", ");
        return Err(Refusal::Invalid(format!(
            "{name:.100}: is not an argument of this tool, which has {known}"
        )));
    }
    let arguments = Value::Object(arguments);
    // Errors in flattened fields have no path, so those are checked on their own.
    named::<Range>(&arguments)?;
    named::<Page<1>>(&arguments)?;
    named(&arguments)
}

/// Checks that a number is between 1 and `max`.
pub(super) fn count(name: &str, value: usize, max: usize) -> Result<usize, Refusal> {
    let invalid = || Refusal::Invalid(format!("{name}: {value} is not between 1 and {max}"));
    (1..=max)
        .contains(&value)
        .then_some(value)
        .ok_or_else(invalid)
}

/// A default for `serde`.
pub(super) fn number<const N: usize>() -> usize {
    N
}

/// Bytes of one text value before it is shortened.
#[derive(Clone, Copy, Deserialize, serde::Serialize, JsonSchema)]
pub(super) struct TextBytes(#[schemars(range(min = 1, max = TEXT_BYTES_MAX))] usize);

impl Default for TextBytes {
    fn default() -> Self {
        Self(TEXT_BYTES_DEFAULT)
    }
}

impl TextBytes {
    pub(super) fn get(self) -> Result<usize, Refusal> {
        count("text_bytes", self.0, TEXT_BYTES_MAX)
    }
}

/// The stored columns with these names: all for `*`, and those of `default` for none.
pub(super) fn columns(names: &[String], default: &str) -> Result<Vec<Column>, Refusal> {
    let mut names = Vec::from_iter(names.iter().map(String::as_str));
    match names[..] {
        [] => names.extend(default.split(' ')),
        ["*"] => return Ok(Column::ALL.to_vec()),
        _ => {}
    }
    let mut columns = Vec::new();
    for name in names {
        let column = Column::from_name(name).ok_or_else(|| {
            Refusal::Invalid(format!(
                "columns: {name:?} is not a stored column; for a path such as attributes.a, name its column attributes or use the tool sql"
            ))
        })?;
        if !columns.contains(&column) {
            columns.push(column);
        }
    }
    Ok(columns)
}

/// The SQL condition for a search.
pub(super) fn condition(query: &str) -> String {
    if query.trim().is_empty() {
        return "true".to_owned();
    }
    Search::condition(query)
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct Page<const LIMIT: usize> {
    /// The most rows to return.
    #[serde(default = "number::<LIMIT>")]
    #[schemars(range(min = 1, max = ROWS_MAX))]
    limit: usize,
    /// Rows to skip, to continue a result that was cut.
    #[serde(default)]
    offset: usize,
}

impl<const LIMIT: usize> Page<LIMIT> {
    /// The offset and the limit.
    pub(super) fn get(&self) -> Result<(usize, usize), Refusal> {
        count("offset", self.offset.max(1), OFFSET_MAX)?;
        Ok((self.offset, count("limit", self.limit, ROWS_MAX)?))
    }
}

#[derive(Default, Deserialize, JsonSchema)]
pub(super) struct Range {
    /// A duration that ends now, such as 15m, 6h or 7d.
    #[serde(default)]
    since: String,
    /// Instead of since: the start, as an RFC 3339 time or a date in UTC.
    #[serde(default)]
    from: String,
    /// The end, inclusive. The default is now.
    #[serde(default)]
    to: String,
}

impl Range {
    pub(super) fn has_start(&self) -> bool {
        !self.since.is_empty() || !self.from.is_empty()
    }

    /// Without a start, the range lasts this many hours.
    pub(super) fn or_hours(&self, hours: i64) -> Result<Times, Refusal> {
        let range = TimeRange::of(&self.since, &self.from, &self.to, "")?;
        let time = |name: &str, text: Option<String>| {
            let time = text
                .map(|text| DateTime::parse_from_rfc3339(&text))
                .transpose();
            let invalid = |error| Refusal::Invalid(format!("{name}: {error}"));
            (time.map_err(invalid)).map(|time| time.map(|time| time.to_utc()))
        };
        let to = time("to", range.to)?.unwrap_or_else(|| Utc::now().trunc_subsecs(6));
        let from = time("from", range.from)?.unwrap_or(to - TimeDelta::hours(hours));
        let [from_ms, to_ms] = [from, to].map(|time| time.timestamp_millis());
        let [from, to] = [from, to].map(text);
        if from_ms > to_ms {
            return Err(Refusal::Invalid(format!("from: {from} is after {to}")));
        }
        Ok(Times {
            from,
            to,
            from_ms,
            to_ms,
        })
    }
}

pub(super) fn text(time: DateTime<Utc>) -> String {
    time.to_rfc3339_opts(SecondsFormat::AutoSi, true)
}

/// Inclusive bounds, so that all queries of a call and its link cover the same events.
pub(super) struct Times {
    pub(super) from: String,
    pub(super) to: String,
    pub(super) from_ms: i64,
    pub(super) to_ms: i64,
}

impl Times {
    /// The SQL condition for the events of this range that match a search.
    pub(super) fn condition(&self, query: &str) -> String {
        format!("{} AND {}", self.range(), condition(query))
    }

    pub(super) fn range(&self) -> Sql {
        let [from, to] = [&self.from, &self.to].map(|at| Sql::text(at));
        sql!("timestamp >= {from} AND timestamp <= {to}", from, to)
    }

    pub(super) fn selection(&self, query: &str) -> Result<Selection, Refusal> {
        let (from, to) = (Some(self.from.clone()), Some(self.to.clone()));
        TimeRange { from, to }.selection(query.to_owned())
    }

    /// Adds the range to the parameters of a link.
    pub(super) fn and<'a>(&'a self, more: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
        [more, &[("from", &self.from), ("to", &self.to)]].concat()
    }

    /// The note for a result without rows.
    pub(super) fn nothing(&self) -> String {
        let Self { from, to, .. } = self;
        format!("Nothing matches from {from} to {to}. Try a longer since, or fewer conditions.")
    }
}
