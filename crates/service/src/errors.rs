//! Exceptions, grouped by their fingerprints (`docs/errors.md`).

mod changes;
mod sql;
mod status;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use watershed_access::{Access, Caller, Refusal};
use watershed_grouping::short_type;

pub(crate) use changes::KnownErrors;
pub use status::ErrorStatus;

use crate::Service;
use crate::trend::{Axis, Selection, time};

const GROUPS_MAX: usize = 500;
/// The time before a range in which the first occurrence is looked for.
const LOOKBACK_US: i64 = 30 * 86_400_000_000;

/// The exceptions with one fingerprint.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ErrorGroup")]
struct Group {
    fingerprint: String,
    /// The type of the exception, without its module.
    #[serde(rename = "type")]
    kind: Option<String>,
    /// The newest message.
    message: Option<String>,
    /// The application's innermost frame.
    culprit: Option<String>,
    /// Up to 20 values of `service_name`.
    services: Vec<String>,
    /// Up to 20 values of `service_version`.
    releases: Vec<String>,
    /// The occurrences in the range.
    count: u64,
    /// The occurrences in each of its 30 parts.
    trend: Vec<u64>,
    /// The first occurrence, whatever the search, up to 30 days before the range.
    first_seen: String,
    /// The last occurrence in the range.
    last_seen: String,
    /// Whether `first_seen` is in the range.
    is_new: bool,
    status: ErrorStatus,
    status_changed_at: Option<String>,
    /// The number of persons that its events name, or else other events of their traces.
    #[serde(skip_serializing_if = "Option::is_none")]
    persons: Option<i64>,
}

/// The most frequent groups of a selection.
#[derive(Debug, Serialize, JsonSchema)]
pub struct ErrorGroups {
    #[serde(flatten)]
    axis: Axis,
    /// Up to 500, the most frequent first.
    groups: Vec<Group>,
    /// Whether there were more, before `status` was applied.
    is_truncated: bool,
}

/// A group with its newest occurrences.
#[derive(Debug, Serialize, JsonSchema)]
pub struct ErrorDetails {
    #[serde(flatten)]
    axis: Axis,
    #[serde(flatten)]
    group: Group,
    /// Up to 20 affected persons.
    #[schemars(with = "Vec<String>")]
    person_ids: Vec<Value>,
    /// Up to 20 of the newest events, one for each trace, with columns such as `timestamp`,
    /// `error_stack`, `trace_id` and `session_id`.
    #[schemars(with = "Vec<serde_json::Map<String, Value>>")]
    occurrences: Vec<Value>,
}

#[derive(Deserialize)]
struct Row {
    fingerprint: String,
    count: u64,
    first_us: i64,
    last_us: i64,
    kind: Option<String>,
    message: Option<String>,
    culprit: Option<String>,
    services: Vec<Option<String>>,
    releases: Vec<Option<String>>,
    trend: Vec<u64>,
}

#[derive(Deserialize)]
struct Figure {
    fingerprint: String,
    value: i64,
}

impl Service {
    /// Lists the groups. Counting their persons reads the whole range a second time.
    pub async fn errors(
        &self,
        caller: &Caller,
        selection: &Selection,
        status: Option<ErrorStatus>,
        counts_persons: bool,
    ) -> Result<ErrorGroups, Refusal> {
        caller.require(Access::Query)?;
        let statement = sql::groups(selection, &[], GROUPS_MAX + 2);
        let mut rows: Vec<Row> = self.select(caller, statement).await?;
        rows.retain(|row| !row.fingerprint.is_empty());
        let is_truncated = rows.len() > GROUPS_MAX;
        rows.truncate(GROUPS_MAX);
        let mut groups = self.groups(caller, selection, rows, counts_persons).await?;
        groups.retain(|group| status.is_none_or(|status| status == group.status));
        Ok(ErrorGroups {
            axis: selection.axis(),
            groups,
            is_truncated,
        })
    }

    /// Describes one group.
    pub async fn error(
        &self,
        caller: &Caller,
        selection: &Selection,
        fingerprint: &str,
    ) -> Result<ErrorDetails, Refusal> {
        caller.require(Access::Query)?;
        check_fingerprint(fingerprint)?;
        let rows = self
            .select(caller, sql::groups(selection, &[fingerprint], 1))
            .await?;
        let Some(group) = self.groups(caller, selection, rows, true).await?.pop() else {
            return Err(Refusal::NotFound(format!(
                "fingerprint: no exception in the time range has {fingerprint}"
            )));
        };
        let persons: Vec<Value> = self
            .select(caller, sql::person_ids(selection, fingerprint))
            .await?;
        Ok(ErrorDetails {
            axis: selection.axis(),
            group,
            person_ids: persons.iter().map(|row| row["who"].clone()).collect(),
            occurrences: self.occurrences(caller, selection, fingerprint).await?,
        })
    }

    /// One event for each trace, with the session of the trace if it has none itself.
    async fn occurrences(
        &self,
        caller: &Caller,
        selection: &Selection,
        fingerprint: &str,
    ) -> Result<Vec<Value>, Refusal> {
        let mut events: Vec<Value> = self
            .select(caller, sql::recent(selection, fingerprint))
            .await?;
        let mut traces = Vec::new();
        events.retain(|event| match event["trace_id"].as_str() {
            Some(id) if traces.iter().any(|seen| seen == id) => false,
            id => {
                traces.extend(id.map(str::to_owned));
                true
            }
        });
        if traces.is_empty() {
            return Ok(events);
        }
        let statement = sql::sessions(
            selection,
            &Vec::from_iter(traces.iter().map(String::as_str)),
        );
        for found in self.select::<Value>(caller, statement).await? {
            for event in &mut events {
                if event["trace_id"] == found["trace_id"] && event["session_id"].is_null() {
                    event["session_id"] = found["session_id"].clone();
                }
            }
        }
        Ok(events)
    }

    /// Adds what the events of the selection alone do not show.
    async fn groups(
        &self,
        caller: &Caller,
        selection: &Selection,
        rows: Vec<Row>,
        counts_persons: bool,
    ) -> Result<Vec<Group>, Refusal> {
        if rows.is_empty() {
            return Ok(Vec::new());
        }
        let all = Vec::from_iter(rows.iter().map(|row| row.fingerprint.as_str()));
        let Selection { from_us, to_us, .. } = *selection;
        let until_us = if selection.has_search() {
            to_us
        } else {
            from_us - 1
        };
        let statement = sql::extreme("min", &all, from_us - LOOKBACK_US, until_us);
        let firsts = self.figures(caller, Some(statement)).await?;
        let statuses = self.error_statuses(caller).await?;
        let resolved = all.iter().filter_map(|name| match statuses.get(*name)? {
            (ErrorStatus::Resolved, at_us) => Some((*name, *at_us)),
            _ => None,
        });
        let (resolved, times): (Vec<_>, Vec<_>) = resolved.unzip();
        let end_us = to_us.max(watershed_actors::now_us());
        let since =
            |at_us: i64| sql::extreme("max", &resolved, at_us.max(from_us - LOOKBACK_US), end_us);
        let lasts = self
            .figures(caller, times.into_iter().min().map(since))
            .await?;
        let statement = counts_persons.then(|| sql::person_counts(selection, &all));
        let persons = self.figures(caller, statement).await?;
        let group = |row: Row| {
            let name = &row.fingerprint;
            let first_us = firsts
                .get(name)
                .map_or(row.first_us, |at| row.first_us.min(*at));
            let stored = statuses.get(name).copied();
            Group {
                kind: row.kind.as_deref().and_then(short_type).map(str::to_owned),
                message: row.message,
                culprit: row.culprit,
                services: row.services.into_iter().flatten().collect(),
                releases: row.releases.into_iter().flatten().collect(),
                count: row.count,
                trend: row.trend,
                first_seen: time(first_us),
                last_seen: time(row.last_us),
                is_new: first_us >= from_us,
                status: match (stored, lasts.get(name)) {
                    (Some((_, at_us)), Some(last_us)) if *last_us > at_us => ErrorStatus::Regressed,
                    _ => stored.unwrap_or_default().0,
                },
                status_changed_at: stored.map(|(_, at_us)| time(at_us)),
                persons: persons.get(name).copied(),
                fingerprint: row.fingerprint,
            }
        };
        Ok(rows.into_iter().map(group).collect())
    }

    /// One number for each fingerprint; none without a statement.
    async fn figures(
        &self,
        caller: &Caller,
        statement: Option<String>,
    ) -> Result<BTreeMap<String, i64>, Refusal> {
        let Some(statement) = statement else {
            return Ok(BTreeMap::new());
        };
        let rows = self.select::<Figure>(caller, statement).await?.into_iter();
        Ok(rows.map(|row| (row.fingerprint, row.value)).collect())
    }
}

fn check_fingerprint(text: &str) -> Result<(), Refusal> {
    if text.len() == 16
        && text
            .bytes()
            .all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
    {
        return Ok(());
    }
    Err(Refusal::Invalid(format!(
        "fingerprint: \"{text:.40}\" is not 16 hexadecimal digits in lower case"
    )))
}
