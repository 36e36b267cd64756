//! Lists of persons and of sessions, with their figures.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_query::QueryError;
use watershed_schema::sql::{Sql, literal};
use watershed_schema::{Search, proto, sql};
use watershed_supervision::boxed;

use crate::analytics::track::Track;
use crate::draw::rounded;
use crate::errors::statements::unnamed;
use crate::selection::{MICROS, Selection, between, time};
use crate::summaries::PREPARED_US;
use crate::{Reader, whole};

const LISTED_MAX: usize = 100;
const IDS_MAX: usize = 200;
const WHO_BYTES_MAX: usize = 1_024;
/// The numbers of the newest events in which the listed persons are looked for first.
const NEWEST_EVENTS: [usize; 2] = [1_000, 10_000];
const ERRORS: &str =
    "count(*) FILTER (WHERE is_error) AS errors, bool_or(event_type = 'trace') AS has_spans";

/// The persons of a list.
#[derive(Debug)]
pub struct PersonsWanted {
    /// If it is not empty: those whose id, name or e-mail address it is a part of, at any time.
    pub who: String,
    /// Whether `who` is all of that value, which the word index finds.
    pub is_exact: bool,
    /// Whether those beyond the list are counted, which reads the whole range.
    pub has_total: bool,
}

/// The most recently seen persons.
#[derive(Debug, Default, Serialize, JsonSchema)]
pub struct Persons {
    /// Up to 100.
    persons: Vec<Person>,
    /// All in the range. With `who` or `total=false`, those in the list.
    total: u64,
    /// Whether there are more than those listed, or may be if they were not counted.
    is_truncated: bool,
}

/// The figures of a person.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PersonSummary")]
struct Person {
    person_id: String,
    /// Whether it is a user, and not an anonymous visitor.
    is_identified: bool,
    /// RFC 3339.
    last_seen: String,
    sessions: u64,
    /// The events with `is_product_event`.
    product_events: u64,
    /// The events with `is_error`, and the person's traces with an exception that names no person.
    errors: u64,
    /// Whether a span names the person. If none does, `errors` may lack those of the backend.
    has_spans: bool,
}

/// The figures of all events of a session.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SessionSummary")]
pub struct Session {
    session_id: String,
    /// RFC 3339, as is the end.
    started: String,
    ended: String,
    /// The user if there is one.
    person_id: Option<String>,
    /// The path of the first page.
    entry: Option<String>,
    device: Option<String>,
    browser: Option<String>,
    country: Option<String>,
    pages: u64,
    /// Without the parts of a recording.
    events: u64,
    /// The events with `is_error`.
    errors: u64,
    /// Whether a span has its id. If none has, the requests and errors of the backend are unknown.
    has_spans: bool,
    /// Whether it has a replay.
    recorded: bool,
}

#[derive(Deserialize)]
struct Id {
    id: String,
}

#[derive(Deserialize)]
struct Number {
    n: u64,
}

impl Reader {
    pub(crate) async fn ids(&self, sql: String) -> Result<Vec<String>, QueryError> {
        let rows = self.select::<Id>(sql).await?;
        Ok(rows.into_iter().map(|row| row.id).collect())
    }

    /// The persons of a selection.
    #[boxed]
    pub async fn persons(
        &self,
        selection: &Selection,
        wanted: &PersonsWanted,
    ) -> Result<Persons, QueryError> {
        let who = wanted.who.as_str();
        if who.len() > WHO_BYTES_MAX {
            let message = format!("has {} bytes, limit {WHO_BYTES_MAX}", who.len());
            return Err(QueryError::invalid("who", message));
        }
        let (exact, mut events, mut total) = (literal(who), Sql::from("true"), None);
        let ids = if who.is_empty() {
            events = selection.condition(selection.from_us);
            let ids = self.newest_persons(selection).await?;
            if ids.len() == LISTED_MAX && wanted.has_total {
                total = Some(self.count_persons(selection).await?);
            }
            ids
        } else {
            let part = who
                .replace('\\', r"\\")
                .replace('%', r"\%")
                .replace('_', r"\_");
            let has = |value: &str| match wanted.is_exact {
                true => format!("lower({value}) = lower({exact})"),
                false => format!("{value} ILIKE {}", literal(&format!("%{part}%"))),
            };
            let [name, id, email, reported] = [
                "actor_name",
                "actor_id",
                "json_get(traits, 'email')",
                "json_get(attributes, 'user.email')",
            ]
            .map(has);
            let sql = format!(
                "SELECT person_id AS id FROM events WHERE person_id IS NOT NULL AND (actor_id = {exact} OR anonymous_id = {exact}
                   OR {name} OR event_name = 'identify' AND ({id} OR {email}) OR event_source = 'sentry' AND {reported})
                 GROUP BY 1 ORDER BY person_id = {exact} DESC, max(timestamp) DESC LIMIT {LISTED_MAX}"
            );
            self.ids(sql).await?
        };
        if ids.is_empty() {
            return Ok(Persons::default());
        }
        // The states of these weeks are prepared.
        let from_us = if who.is_empty() {
            selection.from_us
        } else {
            selection.to_us - PREPARED_US
        };
        let failed = unnamed(
            self.engine.placeholders(),
            &between(from_us, selection.to_us),
        );
        let sql = format!(
            "SELECT person_id, max(timestamp) AS last_seen, count(DISTINCT session_id) AS sessions,
               bool_or(is_user) AS is_identified, count(*) FILTER (WHERE is_product_event) AS product_events, count(DISTINCT trace) + {ERRORS}
             FROM (SELECT DISTINCT trace FROM ({failed})) AS failed RIGHT JOIN (
               SELECT person_id, timestamp, session_id, trace_id, event_type, is_product_event, is_error,
                 (person_id = anonymous_id) IS NOT TRUE OR (person_id = actor_id) IS TRUE AS is_user
               FROM events WHERE {events} AND person_id IN ({})) AS own ON trace = trace_id
             GROUP BY 1 ORDER BY person_id = {exact} DESC, last_seen DESC, person_id",
            Sql::list(ids.iter().map(String::as_str))
        );
        let persons: Vec<Person> = self.select(sql).await?;
        let listed = persons.len() as u64;
        Ok(Persons {
            persons,
            total: total.unwrap_or(listed),
            is_truncated: total.map_or(ids.len() == LISTED_MAX, |total| total > listed),
        })
    }

    async fn count_persons(&self, selection: &Selection) -> Result<u64, QueryError> {
        let request = proto::TrackRequest {
            aggregate: "unique".to_owned(),
            filters: Vec::from_iter(
                selection
                    .has_search()
                    .then(|| Search::condition(&selection.search)),
            ),
            from: time(selection.from_us.max(0)),
            to: time(selection.to_us),
            ..proto::TrackRequest::default()
        };
        let (tenant, now_us) = (self.tenant.clone(), selection.to_us);
        let counted = self.engine.run_query(|engine| async move {
            Box::pin(
                Track::of(&request, now_us)?
                    .without_unknown()
                    .run(&engine, &tenant, now_us),
            )
            .await
        });
        let points = counted.await?.points;
        Ok(points
            .iter()
            .map(|point| rounded(point.value()) as u64)
            .sum())
    }

    /// Reads more of the range only while its end has too few.
    async fn newest_persons(&self, selection: &Selection) -> Result<Vec<String>, QueryError> {
        let Selection { from_us, to_us, .. } = *selection;
        for events in NEWEST_EVENTS {
            let sql = format!(
                "SELECT {MICROS} AS n FROM events WHERE {} AND (actor_id IS NOT NULL OR anonymous_id IS NOT NULL)
                 ORDER BY timestamp DESC LIMIT 1 OFFSET {}",
                selection.condition(from_us),
                events - 1
            );
            let Some(start) = self.select::<Number>(sql).await?.pop() else {
                return self.persons_since(selection, from_us).await;
            };
            let ids = self.persons_since(selection, start.n.cast_signed()).await?;
            if ids.len() == LISTED_MAX {
                return Ok(ids);
            }
        }
        match self
            .persons_since(selection, to_us - (to_us - from_us) / 32)
            .await?
        {
            ids if ids.len() == LISTED_MAX => Ok(ids),
            _ => self.persons_since(selection, from_us).await,
        }
    }

    async fn persons_since(
        &self,
        selection: &Selection,
        from_us: i64,
    ) -> Result<Vec<String>, QueryError> {
        let sql = format!(
            "SELECT person_id AS id FROM events WHERE {} AND person_id IS NOT NULL
             GROUP BY 1 ORDER BY max(timestamp) DESC, 1 LIMIT {LISTED_MAX}",
            selection.condition(from_us)
        );
        self.ids(sql).await
    }

    /// The most recently active sessions that match the search as a whole, and whether there may be more.
    #[boxed]
    pub async fn find_sessions(
        &self,
        selection: &Selection,
    ) -> Result<(Vec<Session>, bool), QueryError> {
        let Selection { from_us, to_us, .. } = *selection;
        let events = match whole::condition(
            "session_id",
            &selection.search,
            &whole::around(from_us, to_us),
        )? {
            Some(whole) => sql!(
                "{times} AND {whole}",
                whole,
                times = between(from_us, to_us)
            ),
            None => selection.condition(from_us),
        };
        let sql = format!(
            "SELECT session_id AS id, max(timestamp) AS active FROM events WHERE session_id IS NOT NULL AND {events}
             GROUP BY 1 ORDER BY active DESC LIMIT {LISTED_MAX}"
        );
        let ids = self.ids(sql).await?;
        Ok((self.sessions(&ids).await?, ids.len() == LISTED_MAX))
    }

    /// The sessions with these ids, the newest first.
    #[boxed]
    pub async fn sessions(&self, ids: &[String]) -> Result<Vec<Session>, QueryError> {
        match ids.len() {
            0 => return Ok(Vec::new()),
            1..=IDS_MAX => {}
            count => {
                return Err(QueryError::invalid(
                    "ids",
                    format!("has {count} entries, limit {IDS_MAX}"),
                ));
            }
        }
        let agent = "max(http_user_agent) FILTER (WHERE event_type IN ('page', 'replay', 'snippet', 'vital'))";
        let sql = format!(
            "SELECT session_id, min(timestamp) AS started, max(timestamp) AS ended,
               coalesce(max(person_id) FILTER (WHERE person_id = actor_id), max(person_id)) AS person_id,
               first_value(http_path ORDER BY timestamp) FILTER (WHERE event_type = 'page') AS entry,
               coalesce(max(device_type), user_agent({agent}, 'device')) AS device, user_agent({agent}, 'browser') AS browser,
               max(geo_country) AS country, count(*) FILTER (WHERE event_type = 'page') AS pages,
               count(*) FILTER (WHERE event_type <> 'replay') AS events, {ERRORS}, bool_or(event_type = 'replay') AS recorded
             FROM events WHERE session_id IN ({}) GROUP BY 1 ORDER BY started DESC, session_id",
            Sql::list(ids.iter().map(String::as_str))
        );
        self.select(sql).await
    }
}
