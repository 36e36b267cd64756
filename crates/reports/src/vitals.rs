//! Web vitals: the 75th percentile of the final values of page views (`docs/reference/browser.md`).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_panels::Labels;
use watershed_query::{QueryError, search_field};
use watershed_schema::sql;
use watershed_schema::sql::Sql;
use watershed_supervision::boxed;

use crate::Reader;
use crate::selection::{MICROS, Selection, between};
use crate::summaries::{self, VITALS, Wanted, all_of};

const GROUPS_MAX: usize = 200;
const VALUE_CHARS_MAX: usize = 1_000;
/// SQL for the figure of some final values.
pub(crate) const P75: &str = "percentile_cont(final, 0.75)";

/// A web vital and its thresholds.
#[derive(Clone, Copy, Debug, Serialize, JsonSchema)]
#[schemars(rename = "WebVitalThresholds")]
struct Metric {
    name: &'static str,
    /// A value is good up to this.
    good: f64,
    /// It is poor above this.
    poor: f64,
}

const fn metric(name: &'static str, good: f64, poor: f64) -> Metric {
    Metric { name, good, poor }
}

const METRICS: [Metric; 5] = [
    metric("LCP", 2500.0, 4000.0),
    metric("INP", 200.0, 500.0),
    metric("CLS", 0.1, 0.25),
    metric("FCP", 1800.0, 3000.0),
    metric("TTFB", 800.0, 1800.0),
];

/// The figures of each web vital.
#[derive(Debug, Serialize, JsonSchema)]
pub struct WebVitals {
    metrics: Vec<Metric>,
    /// Up to 200, those with the most samples first.
    groups: Vec<Group>,
    /// Whether there were more.
    is_truncated: bool,
}

/// The page views with one value of `by`, in one step of time.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "WebVitalGroup")]
struct Group {
    /// Null without `by`, and for the page views without that field.
    value: Option<String>,
    /// The start of the step, in milliseconds; null without `step_ms`.
    at_ms: Option<i64>,
    figures: Vec<Figures>,
}

/// One web vital of a group.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "WebVitalFigures")]
struct Figures {
    name: String,
    p75: Option<f64>,
    /// That of `p75`: `good`, `needs-improvement` or `poor`.
    rating: String,
    samples: u64,
    /// The samples that are good, and those that are poor.
    good: u64,
    poor: u64,
}

#[derive(Deserialize)]
struct Row {
    value: Option<String>,
    at_ms: Option<i64>,
    #[serde(flatten)]
    figures: Figures,
}

/// SQL for the last report of each page view, with its `name`, its value `final` and the `columns`, which take SQL for
/// its time. The conditions apply to that report, and not to those that it replaced.
pub(crate) fn finals(
    columns: impl Fn(&Sql) -> Sql,
    names: &[&str],
    wanted: &Wanted<'_>,
    may_read: bool,
) -> (Sql, bool) {
    let (names, is_match) = (Sql::list(names.iter().copied()), all_of(wanted.conditions));
    if may_read && VITALS.covers(wanted.conditions.iter().chain(wanted.values)) {
        let texts = VITALS.packed.split(' ').chain(["name"]);
        let texts =
            texts.map(|name| sql!("CAST(get_field(one, '{name}') AS TEXT) AS {name}, ", name));
        let sql = sql!(
            "SELECT {columns}, name, final FROM (SELECT {texts}get_field(one, 'at_us') AS at_us, get_field(one, 'final') AS final
               FROM (SELECT unnest(finals) AS one FROM {table})) WHERE name IN ({names}) AND {is_match}", names, is_match,
            columns = columns(&"at_us".into()),
            texts = Sql::join(texts, ""),
            table = VITALS.table(wanted.times, None)
        );
        return (sql, true);
    }
    let sql = sql!(
        "SELECT * FROM (
           SELECT {columns}, vital_name AS name, vital_value AS final, {is_match} AS is_match,
             row_number() OVER (PARTITION BY vital_name, coalesce(span_id, id) ORDER BY timestamp DESC, vital_value DESC) AS age
           FROM events WHERE event_type = 'vital' AND vital_name IN ({names}) AND vital_value IS NOT NULL AND {times})
         WHERE age = 1 AND is_match", is_match, names,
        columns = columns(&MICROS.into()),
        times = wanted.times
    );
    (sql, false)
}

impl Reader {
    /// The figures for each value of the field `by` and each step of time, if those are given.
    #[boxed]
    pub async fn web_vitals(
        &self,
        selection: &Selection,
        by: Option<&str>,
        step_ms: Option<u32>,
    ) -> Result<WebVitals, QueryError> {
        let value = by.map_or(Ok("NULL".into()), search_field)?;
        if step_ms == Some(0) {
            return Err(QueryError::invalid(
                "step_ms",
                "0 is too small, the minimum is 1",
            ));
        }
        let at_ms = |micros: &Sql| match step_ms {
            Some(step_ms) => sql!(
                "{micros} / {step_ms}000 * {step_ms} AS at_ms",
                micros,
                step_ms
            ),
            None => "CAST(NULL AS BIGINT) AS at_ms".into(),
        };
        let wanted = Wanted {
            times: &between(selection.from_us, selection.to_us),
            length_us: 0,
            conditions: &summaries::conditions(&selection.search, &Labels::new())?,
            values: std::slice::from_ref(&value),
            bucket_us: None,
        };
        let columns = |micros: &Sql| {
            let at_ms = at_ms(micros);
            sql!(
                "left(CAST({value} AS TEXT), {VALUE_CHARS_MAX}) AS value, {at_ms}",
                value,
                VALUE_CHARS_MAX,
                at_ms
            )
        };
        let [(packed, is_packed), (finals, _)] = [true, false]
            .map(|may_read| finals(columns, &METRICS.map(|it| it.name), &wanted, may_read));
        let [good, poor] =
            [|it: Metric| it.good, |it: Metric| it.poor].map(|limit: fn(Metric) -> f64| {
                let branches = METRICS.map(|metric| {
                    sql!(
                        "WHEN '{name}' THEN {value:e}",
                        name = metric.name,
                        value = limit(metric)
                    )
                });
                sql!(
                    "CASE name {branches} END",
                    branches = Sql::join(branches, " ")
                )
            });
        let sql = |finals: &Sql| {
            sql!(
            "SELECT *, CASE WHEN p75 > {poor} THEN 'poor' WHEN p75 > {good} THEN 'needs-improvement' ELSE 'good' END AS rating,
               sum(samples) OVER (PARTITION BY value, at_ms) AS total
             FROM (SELECT value, at_ms, name, {P75} AS p75, count(*) AS samples, count(*) FILTER (WHERE final <= {good}) AS good,
                 count(*) FILTER (WHERE final > {poor}) AS poor FROM ({finals}) GROUP BY 1, 2, 3)
             ORDER BY total DESC, value, at_ms, name LIMIT {limit}", poor, good, P75, finals,
            limit = (GROUPS_MAX + 1) * METRICS.len()
        )
        };
        let rows = match is_packed {
            true => self.select_packed(sql(&packed), sql(&finals)).await?,
            false => self.select(sql(&finals)).await?,
        };
        let mut groups = Vec::<Group>::new();
        for Row {
            value,
            at_ms,
            figures,
        } in rows
        {
            match groups
                .last_mut()
                .filter(|last| last.value == value && last.at_ms == at_ms)
            {
                Some(last) => last.figures.push(figures),
                None => groups.push(Group {
                    value,
                    at_ms,
                    figures: vec![figures],
                }),
            }
        }
        let is_truncated = groups.len() > GROUPS_MAX;
        groups.truncate(GROUPS_MAX);
        Ok(WebVitals {
            metrics: METRICS.into(),
            groups,
            is_truncated,
        })
    }
}
