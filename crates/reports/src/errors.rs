//! Exceptions, grouped by their fingerprints (`docs/reference/errors.md`).

mod changes;
mod earlier;
mod marks;
pub(crate) mod statements;
mod status;
mod successors;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use watershed_grouping::short_type;
use watershed_query::QueryError;
use watershed_schema::sql;
use watershed_schema::sql::Sql;
use watershed_supervision::boxed;

pub use changes::KnownErrors;
pub use marks::{Change, ErrorStatus, Marks};
pub use watershed_grouping::{fingerprints_in, is_earlier};

use crate::Reader;
use crate::exceptions::LOOKBACK_US;
use crate::selection::{Axis, Selection, time};
use marks::check_fingerprint;
use statements::{Extent, Packing, Statements};

const GROUPS_MAX: usize = 500;
/// The traces whose persons are looked up. With more, most slices of a busy day have one.
const TRACES_MAX: usize = 256;

/// The exceptions with one fingerprint, and those that are merged with them.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ErrorGroup")]
struct Group {
    fingerprint: String,
    /// The fingerprints that were merged into it.
    merged: Vec<String>,
    /// A search for its events.
    search: String,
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
    /// Whether some of its events name no person, and neither do their traces. More than `persons` may
    /// then be affected, and 0 means unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    has_unknown_persons: Option<bool>,
}

/// The most frequent groups of a selection.
#[derive(Debug, Serialize, JsonSchema)]
pub struct ErrorGroups {
    #[serde(flatten)]
    axis: Axis,
    /// Up to 500, the most frequent first.
    groups: Vec<Group>,
    /// Whether there were more.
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
    person_ids: Vec<String>,
    /// The three most frequent values of `browser_name`, `http_route`, `resource_ns` and `service_version`,
    /// whatever the search.
    places: Vec<Place>,
    /// Up to 20 of the newest events, one for each trace, with columns such as `timestamp`,
    /// `error_stack`, `trace_id`, `session_id`, `http_url` and `browser_name`. Where they apply, also
    /// `raw_stack`, `excerpts`, `missing_maps`, `unused_maps` and `breadcrumbs` (`docs/reference/source-maps.md`).
    #[schemars(with = "Vec<serde_json::Map<String, Value>>")]
    pub occurrences: Vec<Value>,
}

/// A frequent value among the failures of a group.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ErrorPlace")]
struct Place {
    field: String,
    value: String,
    /// Of the group's failures in the range, from 0 to 1.
    share: f64,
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
    /// The group of a message without its stack trace, as release 0.1.3 stored it.
    without_stack: Option<String>,
    trend: Vec<u64>,
}

impl Row {
    /// The groups whose past events show that it is not new.
    fn names(&self) -> impl Iterator<Item = &str> {
        std::iter::once(self.fingerprint.as_str()).chain(self.without_stack.as_deref())
    }
}

#[derive(Deserialize)]
struct Figure {
    fingerprint: String,
    value: i64,
}

/// The persons of a group.
#[derive(Deserialize)]
struct Affected {
    /// A fingerprint, or one of the persons.
    name: Option<String>,
    persons: i64,
    has_unknown: bool,
}

impl Group {
    fn set_persons(&mut self, affected: Option<&Affected>) {
        self.persons = Some(affected.map_or(0, |it| it.persons));
        self.has_unknown_persons = Some(affected.is_none_or(|it| it.has_unknown));
    }
}

impl Marks {
    fn merged_into(&self, group: &str) -> Vec<String> {
        let merged = self.merged().filter(|(_, into)| *into == group);
        merged.map(|(name, _)| name.to_owned()).collect()
    }

    fn search(&self, group: &str, others: Vec<String>) -> String {
        match [self.merged_into(group), others].concat().join(" OR ") {
            merged if merged.is_empty() => format!("error_fingerprint:{group}"),
            merged => format!("error_fingerprint:({group} OR {merged})"),
        }
    }
}

impl Reader {
    /// The reader for statements that name groups by their current fingerprints.
    fn of_groups(&self) -> Self {
        let mut reader = self.clone();
        reader.engine = reader.engine.with_current_fingerprints();
        reader
    }

    /// Lists the groups. Counting their persons reads the whole range if many exceptions name no user.
    #[boxed]
    pub async fn errors(
        &self,
        selection: &Selection,
        marks: &Marks,
        status: Option<ErrorStatus>,
        counts_persons: bool,
    ) -> Result<ErrorGroups, QueryError> {
        let reader = self.of_groups();
        let mut sql = Statements::new(selection, marks, self.engine.placeholders())?;
        if let Some(status) = status {
            sql.listed = Box::pin(reader.has_status(&sql, status)).await?;
        }
        let mut rows = reader.error_rows(&sql, None, GROUPS_MAX + 1).await?;
        let is_truncated = rows.len() > GROUPS_MAX;
        rows.truncate(GROUPS_MAX);
        let mut groups = reader.groups(&sql, rows).await?;
        // A group may have returned meanwhile.
        groups.retain(|group| status.is_none_or(|status| status == group.status));
        if counts_persons && !groups.is_empty() {
            let all = Vec::from_iter(groups.iter().map(|group| group.fingerprint.as_str()));
            let affected = reader.affected(&mut sql, &all).await?;
            let statement = format!(
                "SELECT fingerprint AS name, count(who) AS persons, count(*) > count(who) AS has_unknown
                 FROM (SELECT DISTINCT fingerprint, who FROM ({affected})) GROUP BY 1"
            );
            let rows: Vec<Affected> = reader.select(statement).await?;
            for group in &mut groups {
                let name = Some(&group.fingerprint);
                let own = rows.iter().find(|row| row.name.as_ref() == name);
                group.set_persons(own);
            }
        }
        Ok(ErrorGroups {
            axis: selection.axis(),
            groups,
            is_truncated,
        })
    }

    /// Describes the group that has the events with a fingerprint, if the selection has any.
    #[boxed]
    pub async fn error(
        &self,
        selection: &Selection,
        marks: &Marks,
        fingerprint: &str,
    ) -> Result<Option<ErrorDetails>, QueryError> {
        let reader = self.of_groups();
        check_fingerprint("fingerprint", fingerprint)?;
        let mut sql = Statements::new(selection, marks, self.engine.placeholders())?;
        let mut wanted = marks.group(fingerprint).to_owned();
        let mut rows = reader.error_rows(&sql, Some(&wanted), 1).await?;
        if rows.is_empty()
            && let newest = sql.newest(&earlier::having_had(fingerprint), true)
            && let Some(newest) = reader.select::<Figure>(newest).await?.pop()
        {
            marks.group(&newest.fingerprint).clone_into(&mut wanted);
            rows = reader.error_rows(&sql, Some(&wanted), 1).await?;
        }
        if let Some(joined) = rows.first().filter(|row| row.fingerprint != wanted) {
            rows = reader
                .error_rows(&sql, Some(&joined.fingerprint), 1)
                .await?;
        }
        let Some(mut group) = reader.groups(&sql, rows).await?.pop() else {
            return Ok(None);
        };
        let affected = reader.affected(&mut sql, &[&group.fingerprint]).await?;
        // A condition on `who` would reach the scan, and miss its states.
        let statement = format!(
            "SELECT who AS name, count(who) OVER () AS persons, bool_or(who IS NULL) OVER () AS has_unknown
             FROM (SELECT DISTINCT who FROM ({affected})) ORDER BY 1 NULLS LAST LIMIT 20"
        );
        let persons: Vec<Affected> = reader.select(statement).await?;
        group.set_persons(persons.first());
        let [all, by_trace] =
            [Packing::All, Packing::ByTrace].map(|packing| sql.places(&group.fingerprint, packing));
        let mut places: Vec<Place> = reader.select_packed(all, by_trace).await?;
        let joined = places.extract_if(.., |place| place.field == statements::JOINED);
        let joined = joined
            .map(|place| place.value)
            .filter(|name| *name != group.fingerprint);
        group.search = marks.search(&group.fingerprint, joined.collect());
        Ok(Some(ErrorDetails {
            axis: selection.axis(),
            person_ids: persons.into_iter().filter_map(|row| row.name).collect(),
            places,
            occurrences: reader.occurrences(&sql, &group.fingerprint).await?,
            group,
        }))
    }

    /// Describes a group in a range of the same length that has its last occurrence, whatever the search.
    #[boxed]
    pub async fn last_of_error(
        &self,
        selection: &Selection,
        marks: &Marks,
        fingerprint: &str,
    ) -> Result<Option<ErrorDetails>, QueryError> {
        let reader = self.of_groups();
        check_fingerprint("fingerprint", fingerprint)?;
        let sql = Statements::new(selection, marks, self.engine.placeholders())?;
        let own = sql.newest(&sql.of_groups(&[marks.group(fingerprint)]), false);
        let mut last = reader.select::<Figure>(own).await?.pop();
        if last.is_none() {
            last = reader
                .select(sql.newest(&earlier::having_had(fingerprint), false))
                .await?
                .pop();
        }
        let Some(last) = last else {
            return Ok(None);
        };
        let (from_us, to_us) = (selection.from_us, selection.to_us);
        let shift_us = match (from_us..=to_us).contains(&last.value) {
            true => 0,
            false => last.value + (to_us - from_us) / 10 - to_us,
        };
        let moved = Selection {
            search: String::new(),
            from_us: from_us + shift_us,
            to_us: to_us + shift_us,
        };
        Box::pin(reader.error(&moved, marks, &last.fingerprint)).await
    }

    /// SQL for the persons `who` of some groups, with null for an unknown one. Narrows the statements to
    /// their times, which the states have, so that a brief error costs only its slices.
    async fn affected(&self, sql: &mut Statements<'_>, groups: &[&str]) -> Result<Sql, QueryError> {
        let Some(extent) = self.select::<Extent>(sql.extent(groups)).await?.pop() else {
            return Ok(sql.affected(groups));
        };
        sql.narrow(extent.from_us, extent.to_us);
        let Some(environments) = &sql.environments else {
            return Ok(sql.affected(groups));
        };
        let mut all = vec![sql.users(groups, environments)];
        all.extend(extent.has_visitors.then(|| sql.visitors(groups)));
        if extent.has_unnamed {
            let unnamed = sql.unnamed(groups, environments);
            let statement = format!(
                "SELECT DISTINCT trace AS id FROM ({unnamed}) WHERE trace IS NOT NULL LIMIT {}",
                TRACES_MAX + 1
            );
            let traces = self.ids(statement).await?;
            let join = match traces.len() {
                // Then `trace` is null in all rows.
                0 => None,
                1..=TRACES_MAX => Some(sql!(
                    "trace_id IN ({ids})",
                    ids = Sql::list(traces.iter().map(String::as_str))
                )),
                _ => Some("true".into()),
            }
            .map(|condition| sql.join_persons(&condition));
            all.push(match join {
                Some(join) => {
                    sql!(
                        "SELECT fingerprint, other AS who FROM ({unnamed}) AS reports {join}",
                        unnamed,
                        join
                    )
                }
                None => sql!("SELECT fingerprint, trace AS who FROM ({unnamed})", unnamed),
            });
        }
        Ok(Sql::join(all, " UNION ALL "))
    }

    async fn error_rows(
        &self,
        sql: &Statements<'_>,
        wanted: Option<&str>,
        limit: usize,
    ) -> Result<Vec<Row>, QueryError> {
        let [all, by_trace] =
            [Packing::All, Packing::ByTrace].map(|packing| sql.groups(wanted, limit, packing));
        self.select_packed(all, by_trace).await
    }

    /// One event for each trace, or more if that is of a process. Missing context comes from the trace.
    async fn occurrences(
        &self,
        sql: &Statements<'_>,
        group: &str,
    ) -> Result<Vec<Value>, QueryError> {
        let mut events: Vec<Value> = self.select(sql.recent(group)).await?;
        let mut traces = Vec::new();
        events.retain(|event| match event["trace_id"].as_str() {
            Some(id) if traces.iter().any(|seen| seen == id) => event["event_source"] == "sentry",
            id => {
                traces.extend(id.map(str::to_owned));
                true
            }
        });
        let mut contexts = Vec::<Value>::new();
        if !traces.is_empty() {
            contexts = self
                .select(sql.contexts(&Vec::from_iter(traces.iter().map(String::as_str))))
                .await?;
        }
        for found in contexts {
            for event in events
                .iter_mut()
                .filter(|event| event["trace_id"] == found["trace_id"])
            {
                for column in statements::CONTEXT.into_iter().chain(["visitor_system"]) {
                    if event[column].is_null() && !found[column].is_null() {
                        event[column] = found[column].clone();
                    }
                }
            }
        }
        for event in events.iter_mut().filter_map(Value::as_object_mut) {
            match event.remove("visitor_system") {
                Some(system) => drop(event.insert("os_name".to_owned(), system)),
                None if event.contains_key("browser_name") => drop(event.remove("os_name")),
                None => {}
            }
        }
        Ok(events)
    }

    /// Adds what the events of the selection alone do not show.
    async fn groups(&self, sql: &Statements<'_>, rows: Vec<Row>) -> Result<Vec<Group>, QueryError> {
        if rows.is_empty() {
            return Ok(Vec::new());
        }
        let (selection, marks) = (sql.selection, sql.marks);
        let Selection { from_us, to_us, .. } = *selection;
        let until_us = if selection.has_search() {
            to_us
        } else {
            from_us - 1
        };
        let names = Vec::from_iter(rows.iter().flat_map(Row::names));
        let statement = sql.extreme("min", &names, from_us - LOOKBACK_US, until_us);
        let firsts = self.figures(Some(statement)).await?;
        let names = Vec::from_iter(rows.iter().map(|row| row.fingerprint.as_str()));
        let regressed = self.regressed(sql, &names).await?;
        let group = |row: Row| {
            let name = &row.fingerprint;
            let earlier = row.names().filter_map(|name| firsts.get(name).copied());
            let first_us = earlier.fold(row.first_us, i64::min);
            let mark = marks.of(name);
            Group {
                merged: marks.merged_into(name),
                search: marks.search(name, Vec::new()),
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
                status: marks.status(name, &regressed),
                status_changed_at: mark.map(|mark| time(mark.at_us)),
                persons: None,
                has_unknown_persons: None,
                fingerprint: row.fingerprint,
            }
        };
        Ok(rows.into_iter().map(group).collect())
    }

    /// One number for each fingerprint; none without a statement.
    async fn figures(&self, statement: Option<Sql>) -> Result<BTreeMap<String, i64>, QueryError> {
        let Some(statement) = statement else {
            return Ok(BTreeMap::new());
        };
        let rows = self.select::<Figure>(statement).await?.into_iter();
        Ok(rows.map(|row| (row.fingerprint, row.value)).collect())
    }
}
