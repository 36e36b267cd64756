//! Runs each kind of query, and returns its result as series. Panels and alert rules share this.

use schemars::JsonSchema;
use serde::Serialize;
use watershed_access::{Caller, Refusal};
use watershed_memory::request;
use watershed_panels::{Labels, Measure, Query, QueryKind};
use watershed_promql::{Steps, Value};
use watershed_query::{Frame, PromQuery, QueryError, search_condition, search_field};
use watershed_reports::measures::{self, Times, grouping};
use watershed_reports::{summaries, time};
use watershed_schema::proto::{Coverage, MissingEvent};
use watershed_schema::sql;
use watershed_schema::sql::Sql;

use super::analytics::{of_cohorts, of_count, of_funnel};
use super::table::{Bounds, Layout, Points, Table};
use crate::failure::Failures;
use crate::objects::mistake;
use crate::{Question, Reply, Service};

pub(crate) const ROWS_MAX: usize = 50_000;
/// OpenTelemetry's default. A rate needs two points, also when some are late or lost.
const EXPORT_INTERVAL_MS: i64 = 60_000;
const DAY_MS: i64 = 86_400_000;
const UNITS: [(&str, i64); 5] = [
    ("minute", 60_000),
    ("hour", 3_600_000),
    ("day", DAY_MS),
    ("week", 7 * DAY_MS),
    ("month", 30 * DAY_MS),
];

/// The form in which a result is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    OverTime,
    /// Over time, with a series for each band of `duration_ms`.
    Durations,
    /// One value for each series.
    Totals,
    /// Like totals, but a funnel has only its conversion, and cohorts their newest return rate.
    Single,
}

#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "PanelSeries")]
pub(crate) struct Series {
    pub(crate) labels: Labels,
    /// Pairs of a time in milliseconds and a value, which is null if it is not finite.
    #[schemars(with = "Vec<(i64, Option<f64>)>")]
    pub(crate) points: Vec<(i64, f64)>,
    /// The search for its events.
    pub(crate) events: String,
    /// Of a funnel's step: the label `step` for people, in which a page view is titled by its page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) step_title: Option<String>,
}

#[derive(Default)]
pub(crate) struct Found {
    pub(crate) series: Vec<Series>,
    /// 0 without times.
    pub(crate) step_ms: i64,
    pub(crate) warnings: Vec<String>,
    pub(crate) is_cut: bool,
    pub(crate) series_left_out: usize,
    /// The names in an analysis that no event has.
    pub(crate) missing_events: Vec<MissingEvent>,
}

impl From<Table> for Found {
    fn from(table: Table) -> Self {
        let warning = || {
            format!(
                "the result is incomplete: only its first {} rows were read",
                table.rows
            )
        };
        Self {
            warnings: Vec::from_iter(table.is_cut.then(warning)),
            is_cut: table.is_cut,
            series_left_out: table.series_left_out,
            ..Self::of(table.points, 0)
        }
    }
}

impl Found {
    fn with_missing(self, coverage: Option<Coverage>) -> Self {
        Self {
            missing_events: coverage.unwrap_or_default().missing_events,
            ..self
        }
    }

    pub(super) fn of(points: Points, step_ms: i64) -> Self {
        let series = points.into_iter().map(|(labels, points)| Series {
            labels,
            points,
            events: String::new(),
            step_title: None,
        });
        Self {
            series: series.collect(),
            step_ms,
            ..Self::default()
        }
    }
}

pub(crate) fn condition(
    caller: &Caller,
    search: &str,
    variables: &Labels,
) -> Result<String, Refusal> {
    search_condition(search, variables).map_err(|error| Failures::of(caller).query(&error))
}

/// SQL for the fields of a split, each named as it was written and followed by a comma.
pub(crate) fn split(caller: &Caller, by: &[String]) -> Result<Sql, Refusal> {
    let values: Result<Vec<_>, _> = by.iter().map(|name| search_field(name)).collect();
    Ok(named(
        by,
        &values.map_err(|error| Failures::of(caller).query(&error))?,
    ))
}

fn named(names: &[String], values: &[Sql]) -> Sql {
    let column =
        |(name, value): (&String, &Sql)| sql!("{value} AS {name}, ", value, name = Sql::name(name));
    Sql::join(names.iter().zip(values).map(column), "")
}

/// The statement that counts the events of a search. Without `may_read`, it reads no summary.
fn counting(query: &Query, frame: &Frame, shape: Shape, may_read: bool) -> Result<Sql, QueryError> {
    let mut conditions = summaries::conditions(query.search(), &frame.variables)?;
    conditions.extend((frame.hidden_names.iter()).map(|name| sql!("event_name <> '{name}'", name)));
    let values = query.by.iter().map(|name| search_field(name));
    let values = values.collect::<Result<Vec<_>, _>>()?;
    let is_over_time = matches!(shape, Shape::OverTime | Shape::Durations);
    let times = if is_over_time {
        Times::Buckets
    } else {
        Times::Whole
    };
    let (wanted, is_long) = measures::in_frame(frame, &conditions, &values, times);
    let rows = match shape {
        _ if !(may_read && is_long) => None,
        Shape::Durations => summaries::REQUESTS.read(&wanted),
        _ => wanted.counts(),
    };
    let (time, band) = match &rows {
        Some(rows) => (
            sql!("to_timestamp_micros({us})", us = rows.micros),
            rows.key,
        ),
        None => ("timestamp".into(), summaries::POWER_OF_TWO),
    };
    let rows = rows.unwrap_or_else(|| wanted.events());
    let (count, from, keys) = (rows.count(), &rows.from, query.by.len());
    let time = sql!(
        "date_bin(INTERVAL '{step_s} seconds', {time}) AS time",
        time,
        step_s = frame.step_ms / 1000
    );
    let columns = named(&query.by, &values);
    Ok(match shape {
        Shape::Durations => sql!(
            "SELECT time, power(2.0, band) AS le, value FROM (SELECT {time}, {band} AS band, {count} AS value \
             FROM {from} GROUP BY 1, 2) WHERE band IS NOT NULL",
            time,
            band,
            count,
            from
        ),
        Shape::OverTime => sql!(
            "SELECT {time}, {columns}{count} AS value FROM {from}{grouping}",
            time,
            columns,
            count,
            from,
            grouping = grouping(keys + 1)
        ),
        _ => sql!(
            "SELECT {columns}{count} AS value FROM {from}{grouping}",
            columns,
            count,
            from,
            grouping = grouping(keys)
        ),
    })
}

/// The calendar unit of a count's buckets: its own, or the longest that is not far above the step.
fn unit(every: &str, step_ms: i64) -> (&'static str, i64) {
    let fitting = UNITS.into_iter().rfind(|(_, ms)| *ms <= 10 * step_ms);
    (UNITS
        .into_iter()
        .find(|(name, _)| *name == every)
        .or(fitting))
    .unwrap_or(UNITS[0])
}

/// The times at which PromQL is evaluated.
fn steps_of(frame: &Frame, is_over_time: bool) -> Steps {
    let (step_ms, to_ms) = (frame.step_ms, frame.to_us / 1000);
    if !is_over_time {
        return Steps::instant(to_ms);
    }
    let start_ms = ((frame.from_us / 1000).div_euclid(step_ms) + 1) * step_ms;
    Steps {
        start_ms: start_ms.min(to_ms),
        end_ms: to_ms,
        step_ms,
    }
}

impl Service {
    pub(crate) async fn series_of(
        &self,
        caller: &Caller,
        query: &Query,
        frame: &Frame,
        shape: Shape,
        bounds: Bounds,
        timezone: &str,
    ) -> Result<Found, Refusal> {
        let is_over_time = matches!(shape, Shape::OverTime | Shape::Durations);
        let hidden = frame.hidden_names.iter();
        let mut filters = Vec::from_iter(hidden.map(|name| format!("event_name <> '{name}'")));
        let kind = query.kind().map_err(mistake)?;
        if !matches!(kind, QueryKind::Sql(_) | QueryKind::Promql(_)) {
            filters.push(condition(caller, query.search(), &frame.variables)?);
        }
        let range = (time(frame.from_us + 1), time(frame.to_us));
        let mut complete =
            |own: (&mut String, &mut String), zone: &mut String, conditions: &mut Vec<String>| {
                (*own.0, *own.1) = range.clone();
                conditions.append(&mut filters);
                zone.extend(zone.is_empty().then_some(timezone));
            };
        let (by, mut step_ms, question) = match kind {
            QueryKind::Sql(sql) => return self.series_of_sql(caller, sql, frame, bounds).await,
            QueryKind::Promql(texts) => {
                let steps = steps_of(frame, is_over_time);
                return self.series_of_promql(caller, texts, frame, steps).await;
            }
            QueryKind::Visits(visits) => {
                return self
                    .series_of_visits(caller, visits, filters, frame, bounds.series_max)
                    .await;
            }
            QueryKind::Search => {
                let sql = |may_read| counting(query, frame, shape, may_read);
                let found = self.series_of_either(caller, sql, frame, bounds).await?;
                let step_ms = if is_over_time { frame.step_ms } else { 0 };
                return Ok(Found { step_ms, ..found });
            }
            QueryKind::Measure(measure) => {
                let times = if is_over_time {
                    Times::Buckets
                } else {
                    Times::Whole
                };
                return self
                    .series_of_measure(caller, measure, query, frame, times, bounds)
                    .await;
            }
            QueryKind::Count(mut count) => {
                complete(
                    (&mut count.from, &mut count.to),
                    &mut count.timezone,
                    &mut count.filters,
                );
                if let Some(window) = frame.window() {
                    count.from.clear();
                    (count.filters).push(frame.seen_sql(window.from_us, window.to_us).into());
                }
                let (every, ms) = if is_over_time {
                    unit(&count.every, frame.step_ms)
                } else {
                    ("", 0)
                };
                every.clone_into(&mut count.every);
                (count.by.clone(), ms, Question::Track(*count))
            }
            QueryKind::Funnel(mut funnel) => {
                complete(
                    (&mut funnel.from, &mut funnel.to),
                    &mut funnel.timezone,
                    &mut funnel.filters,
                );
                (funnel.by.clone(), 0, Question::Funnel(*funnel))
            }
            QueryKind::Cohort(mut cohort) => {
                complete(
                    (&mut cohort.from, &mut cohort.to),
                    &mut cohort.timezone,
                    &mut cohort.filters,
                );
                (
                    cohort.by.clone(),
                    unit(&cohort.granularity, DAY_MS).1,
                    Question::Cohort(*cohort),
                )
            }
        };
        let is_panel = frame.window().is_none();
        let (points, coverage) = match self.analysis(caller, &question, is_panel).await? {
            Reply::Track(response) => (of_count(&by, &response), response.coverage),
            Reply::Funnel(response) => (of_funnel(&by, &response, shape), response.coverage),
            Reply::Cohort(response) => {
                step_ms *= i64::from(shape != Shape::Single);
                (of_cohorts(&by, &response, shape), response.coverage)
            }
            _ => (Points::new(), None),
        };
        Ok(Found::of(points, step_ms).with_missing(coverage))
    }

    pub(crate) async fn series_of_measure(
        &self,
        caller: &Caller,
        measure: Measure,
        query: &Query,
        frame: &Frame,
        times: Times,
        bounds: Bounds,
    ) -> Result<Found, Refusal> {
        let sql = |may_read| {
            measures::statement(measure, query.search(), &query.by, frame, times, may_read)
        };
        let found = self.series_of_either(caller, sql, frame, bounds).await?;
        let step_ms = if matches!(times, Times::Whole) {
            0
        } else {
            frame.step_ms
        };
        Ok(Found { step_ms, ..found })
    }

    /// Runs the statement that may read a summary, and the one that does not if that is too large.
    async fn series_of_either(
        &self,
        caller: &Caller,
        sql: impl Fn(bool) -> Result<Sql, QueryError>,
        frame: &Frame,
        bounds: Bounds,
    ) -> Result<Found, Refusal> {
        let sql = |may_read| sql(may_read).map_err(|error| Failures::of(caller).query(&error));
        let (first, second) = (sql(true)?, sql(false)?);
        match Box::pin(self.series_of_sql(caller, &first, frame, bounds)).await {
            Err(Refusal::Overloaded { .. }) if first != second => {
                Box::pin(self.series_of_sql(caller, &second, frame, bounds)).await
            }
            found => found,
        }
    }

    pub(super) async fn series_of_sql(
        &self,
        caller: &Caller,
        sql: &str,
        frame: &Frame,
        bounds: Bounds,
    ) -> Result<Found, Refusal> {
        let table = self.framed_table(caller, sql, frame.clone(), Layout::Series, bounds);
        let table = table.await?;
        let gaps = (table.points.values())
            .flat_map(|points| points.windows(2).map(|pair| pair[1].0 - pair[0].0));
        let gap = gaps.filter(|gap| *gap > 0).min();
        let step_ms = gap
            .filter(|_| !sql.contains("$step"))
            .unwrap_or(frame.step_ms);
        Ok(Found {
            step_ms: if table.has_time { step_ms } else { 0 },
            ..table.into()
        })
    }

    /// `$step` and `$window` in brackets become durations. Variables are bound by the engine.
    pub(crate) async fn series_of_promql(
        &self,
        caller: &Caller,
        texts: &[String],
        frame: &Frame,
        steps: Steps,
    ) -> Result<Found, Refusal> {
        let (service, mut found) = (
            self.with_engine(self.engine.framed(frame.clone())),
            Found::default(),
        );
        let window_ms = (4 * EXPORT_INTERVAL_MS).max(frame.step_ms + EXPORT_INTERVAL_MS);
        for (text, number) in texts.iter().zip(1..) {
            let text = text
                .replace("[$step", &format!("[{}ms", frame.step_ms))
                .replace("[$window", &format!("[{window_ms}ms"));
            let quantile = text
                .strip_prefix("histogram_quantile(")
                .and_then(|rest| rest.split_once(','));
            let name = quantile.map_or_else(
                || format!("{number}"),
                |(share, _)| format!("{number}: quantile {share:.8}"),
            );
            let query = PromQuery {
                text,
                steps,
                lookback_ms: None,
                deadline: None,
            };
            let answer = service.promql(caller, query).await?;
            found.warnings.extend(answer.get().warnings.iter().cloned());
            let mut add = |mut labels: Labels, points| {
                labels.extend((texts.len() > 1).then(|| ("query".to_owned(), name.clone())));
                found.series.push(Series {
                    labels,
                    points,
                    events: String::new(),
                    step_title: None,
                });
            };
            match &answer.get().value {
                Value::Scalar(value) => add(Labels::new(), vec![(steps.end_ms, *value)]),
                Value::String(_) => {
                    return Err(Refusal::Invalid(
                        "promql: a text cannot be shown".to_owned(),
                    ));
                }
                Value::Vector(all) | Value::Matrix(all) => {
                    for series in all {
                        request::check()?;
                        let labels = series
                            .labels
                            .iter()
                            .map(|(name, value)| (name.to_string(), value.to_string()));
                        let floats = series
                            .floats
                            .times
                            .iter()
                            .copied()
                            .zip(series.floats.values.iter().copied());
                        add(labels.collect(), floats.collect());
                    }
                    if all.iter().any(|series| !series.histograms.times.is_empty()) {
                        return Err(Refusal::Invalid("promql: the result has native histograms; apply histogram_quantile, histogram_avg or histogram_count".to_owned()));
                    }
                }
            }
        }
        Ok(Found {
            step_ms: steps.step_ms,
            ..found
        })
    }
}
