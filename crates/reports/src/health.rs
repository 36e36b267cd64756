//! The services that fail or are silent at one time (`docs/reference/console.md#overview`).

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_alerts::{EVENT_NAME, SERIES_NAME};
use watershed_panels::{Labels, Measure, Query, QueryKind};
use watershed_query::{Frame, QueryError, search_condition};
use watershed_schema::sql::literal;
use watershed_supervision::boxed;
use watershed_traces::{Scope, Tallies};

use crate::services::{self, REQUESTS, Steps};
use crate::{Reader, time};

/// These three are those of the first rule `ServiceFailing`.
const COUNTED: &str = "-http_status:4xx";
const FAILED_SHARE_MAX: f64 = 0.05;
const WINDOW_US: i64 = 300_000_000;
/// A service with requests in this time is expected to send events.
const EXPECTED_US: i64 = 86_400_000_000;
const MINUTE_US: i64 = 60_000_000;
/// The services of each state that are listed.
const LISTED_MAX: usize = 5;
const FIELDS: [&str; 2] = ["service_name", "resource_ns"];

/// The state of all services.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ServiceHealth")]
pub struct Health {
    /// The services that had requests in the past day.
    pub services: usize,
    /// Those with over 5 % failed requests in the window, apart from responses with 4xx.
    pub failing: usize,
    /// Those without any event in the window.
    pub silent: usize,
    pub window_ms: i64,
    /// The five failing services with the most failures, then the five busiest silent ones.
    pub problems: Vec<Problem>,
}

/// A service that fails or is silent.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ServiceProblem")]
pub struct Problem {
    pub name: String,
    pub environment: Option<String>,
    /// `failing` or `silent`.
    pub state: &'static str,
    /// Its first failure or its last event; null if that is not in the past day.
    pub since: Option<String>,
    /// Its requests in the window, apart from responses with 4xx.
    pub requests: f64,
    pub failed: f64,
    /// The search for its failed requests, or for its last events.
    pub events: String,
    /// The start of that search.
    pub from: String,
}

/// A name and an environment.
type Key = (String, Option<String>);

/// The requests and the failed ones in each step of the day.
type Trend = Vec<[f64; 2]>;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Row {
    name: String,
    environment: Option<String>,
    requests: f64,
    failed: f64,
    minute: i64,
    at_us: Option<i64>,
}

#[derive(Deserialize)]
struct Counted {
    tallies: Option<String>,
}

fn fails(requests: f64, failed: f64) -> bool {
    failed > requests * FAILED_SHARE_MAX
}

fn search((name, environment): &Key, kind: &QueryKind<'_>) -> String {
    let query = Query {
        search: (*kind != QueryKind::Search).then(|| COUNTED.to_owned()),
        by: FIELDS.map(str::to_owned).into(),
        ..Query::default()
    };
    let values = FIELDS.iter().zip([Some(name), environment.as_ref()]);
    let labels = values.filter_map(|(field, value)| Some(((*field).to_owned(), value?.clone())));
    query.events(kind, Some(&labels.collect()), &Labels::new())
}

/// SQL for the events of some services, each from its own time on.
fn of_services(all: &[(Key, i64)]) -> String {
    let each = all.iter().map(|((name, environment), from_us)| {
        let place = environment.as_deref().map(literal);
        format!(
            "service_name = {} AND resource_ns {} AND timestamp >= '{}'",
            literal(name),
            place.map_or_else(|| "IS NULL".to_owned(), |place| format!("= {place}")),
            time(*from_us)
        )
    });
    let from_us = all.iter().map(|(_, us)| *us).min().unwrap_or_default();
    let any = Vec::from_iter(each).join(" OR ");
    format!("timestamp >= '{}' AND ({any})", time(from_us))
}

/// The first failure that no healthy minute, more than a window before the next failure, follows.
fn failing_since<'a>(newest_first: impl Iterator<Item = &'a Row>) -> Option<i64> {
    let mut since_us = None;
    for row in newest_first {
        if fails(row.requests, row.failed) {
            since_us = row.at_us;
        } else if since_us.is_some_and(|us| row.minute * MINUTE_US < us - WINDOW_US) {
            break;
        }
    }
    since_us
}

impl Row {
    fn key(&self) -> Key {
        (self.name.clone(), self.environment.clone())
    }
}

/// The statements of one report.
struct Statements {
    /// As for rules, late events count at their arrival.
    frame: Frame,
    /// SQL for the requests that count.
    counted: String,
    /// SQL for the events that show that a service is alive.
    heard: String,
}

impl Statements {
    fn new(to_us: i64, environment: &str) -> Result<Self, QueryError> {
        let counted = search_condition(COUNTED, &Labels::new())?;
        let place = match environment {
            "" => String::new(),
            name => format!(" AND resource_ns = {}", literal(name)),
        };
        Ok(Self {
            // A sender's clock may be ahead.
            frame: Frame {
                from_us: to_us - WINDOW_US,
                to_us: to_us + WINDOW_US,
                lateness_us: Some(0),
                ..Frame::default()
            },
            counted: format!("{REQUESTS} AND ({counted})"),
            heard: format!("event_name NOT IN ('{EVENT_NAME}', '{SERIES_NAME}'){place}"),
        })
    }

    fn by_service(columns: &str, condition: &str, more_groups: &str) -> String {
        format!(
            "SELECT service_name AS name, resource_ns AS environment, {columns} FROM events
             WHERE {condition} GROUP BY 1, 2{more_groups}"
        )
    }

    fn sums(&self) -> String {
        let sum = |more| format!("sum(sample_weight) FILTER (WHERE {}{more})", self.counted);
        format!(
            "{} AS requests, {} AS failed",
            sum(""),
            sum(" AND is_error")
        )
    }

    fn current(&self) -> String {
        let seen = self.frame.seen_sql(self.frame.from_us, self.frame.to_us);
        let condition = format!("{seen} AND service_name IS NOT NULL AND {}", self.heard);
        Self::by_service(&self.sums(), &condition, "")
    }

    fn minutes(&self, services: &[(Key, i64)]) -> String {
        let columns = format!(
            "CAST(timestamp AS BIGINT) / {MINUTE_US} AS minute, {},
             CAST(min(timestamp) FILTER (WHERE is_error) AS BIGINT) AS at_us",
            self.sums()
        );
        let (own, end) = (of_services(services), time(self.frame.to_us));
        let condition = format!("{own} AND timestamp <= '{end}' AND {}", self.counted);
        Self::by_service(&columns, &condition, ", 3 ORDER BY 3 DESC")
    }

    fn last_events(&self, services: &[(Key, i64)]) -> String {
        let (at, end) = (self.frame.micros_sql(), self.frame.from_us);
        let condition = format!(
            "{} AND timestamp < '{}' AND {at} < {end} AND {}",
            of_services(services),
            time(end),
            self.heard
        );
        Self::by_service(&format!("max({at}) AS at_us"), &condition, "")
    }
}

impl Reader {
    /// The services of one environment, or of all, with their requests. The statement is a prepared one.
    async fn trends(
        &self,
        day: &Scope,
        environment: &str,
    ) -> Result<BTreeMap<Key, Trend>, QueryError> {
        let (steps, mut tallies) = (Steps::of(day), Tallies::default());
        for row in self.select::<Counted>(services::sql(day)).await? {
            if let Some(json) = row.tallies {
                tallies.merge(&serde_json::from_str(&json).map_err(QueryError::internal)?);
            }
        }
        let mut all = BTreeMap::<_, Trend>::new();
        for ([name, _, place], tally) in steps.coarsen(tallies).groups {
            if environment.is_empty() || place.as_deref() == Some(environment) {
                let trend = all.entry((name.unwrap_or_default(), place));
                let trend = trend.or_insert_with(|| steps.numbers().map(|_| [0.0; 2]).collect());
                for (sums, step) in trend.iter_mut().zip(steps.numbers()) {
                    let [requests, failed] = tally.of_step(step);
                    *sums = [sums[0] + requests, sums[1] + failed];
                }
            }
        }
        Ok(all)
    }

    /// The health of the services of an environment, or of all if it is empty.
    #[boxed]
    pub async fn health(&self, to_us: i64, environment: &str) -> Result<Health, QueryError> {
        let day = Scope::of(to_us - EXPECTED_US, to_us);
        let (steps, statements) = (Steps::of(&day), Statements::new(to_us, environment)?);
        // A service that begins between the two is not taken for a silent one.
        let known = Box::pin(self.trends(&day, environment)).await?;
        let current = self.select::<Row>(statements.current()).await?;
        let current = BTreeMap::from_iter(current.into_iter().map(|row| (row.key(), row)));
        let mut failing =
            Vec::from_iter(current.values().filter(|it| fails(it.requests, it.failed)));
        failing.sort_by(|a, b| b.failed.total_cmp(&a.failed));
        let mut silent = Vec::from_iter(known.iter().filter(|(key, _)| !current.contains_key(key)));
        let requests = |trend: &Trend| trend.iter().map(|[requests, _]| requests).sum::<f64>();
        silent.sort_by(|a, b| requests(b.1).total_cmp(&requests(a.1)));
        let unknown = failing.iter().filter(|it| !known.contains_key(&it.key()));
        let mut health = Health {
            services: known.len() + unknown.count(),
            failing: failing.len(),
            silent: silent.len(),
            window_ms: WINDOW_US / 1000,
            problems: Vec::new(),
        };
        // The start of the last step of a service that meets a test, or of the day.
        let last_step = |key: &Key, meets: fn(&[f64; 2]) -> bool, earlier: i64| {
            let trend = known.get(key).into_iter().flatten();
            let step = (steps.numbers().zip(trend)).filter(|(_, sums)| meets(sums));
            let start_us = step.last().map(|(step, _)| steps.start_us(step - earlier));
            (key.clone(), start_us.unwrap_or(day.from_us))
        };
        let is_healthy =
            |&[requests, failed]: &[f64; 2]| requests > 0.0 && !fails(requests, failed);
        let failing = failing.iter().take(LISTED_MAX);
        let failing = Vec::from_iter(failing.map(|row| last_step(&row.key(), is_healthy, 1)));
        let silent = silent.iter().take(LISTED_MAX);
        let silent = Vec::from_iter(silent.map(|(key, _)| last_step(key, |it| it[0] > 0.0, 0)));
        for (all, is_failing) in [(failing, true), (silent, false)] {
            let (state, sql, kind) = match is_failing {
                _ if all.is_empty() => continue,
                true => (
                    "failing",
                    statements.minutes(&all),
                    QueryKind::Measure(Measure::FailedRequests),
                ),
                false => ("silent", statements.last_events(&all), QueryKind::Search),
            };
            let rows = self.select::<Row>(sql).await?;
            for (key, from_us) in all {
                let mut own = rows.iter().filter(|row| row.key() == key);
                let since_us = match is_failing {
                    true => failing_since(own),
                    false => own.next().and_then(|row| row.at_us),
                };
                let row = current.get(&key);
                health.problems.push(Problem {
                    state,
                    since: since_us.map(time),
                    requests: row.map_or(0.0, |row| row.requests),
                    failed: row.map_or(0.0, |row| row.failed),
                    events: search(&key, &kind),
                    from: time(since_us.filter(|_| is_failing).unwrap_or(from_us) - 1000),
                    name: key.0,
                    environment: key.1,
                });
            }
        }
        Ok(health)
    }
}

#[cfg(test)]
mod tests {
    use watershed_alerts::RuleFile;

    use super::*;

    #[test]
    fn first_rule_has_the_same_definition() {
        let file = RuleFile::read(include_bytes!("../../../console/first-rules.yml")).unwrap();
        let rule = file.groups[0].stored_rules().next().unwrap().unwrap();
        assert_eq!(rule.query.search(), COUNTED);
        assert_eq!(rule.query.by, FIELDS);
        assert!(rule.accepts(FAILED_SHARE_MAX.next_up()) && !rule.accepts(FAILED_SHARE_MAX));
        assert_eq!(rule.window_ms * 1000, WINDOW_US);
    }
}
