//! Web vitals: the 75th percentile of the final values of page views (`docs/reference/browser.md`).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_panels::Labels;
use watershed_query::{QueryError, search_condition, search_field};
use watershed_supervision::boxed;

use crate::Reader;
use crate::selection::{MICROS, Selection, between, list};

const GROUPS_MAX: usize = 200;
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

/// SQL for `columns` and the value `final` of each page view's last report. The search applies to that
/// report, and not to those that it replaced.
pub(crate) fn finals(columns: &str, names: &[&str], times: &str, search: &str) -> String {
    format!(
        "SELECT * FROM (
           SELECT {columns}, vital_name AS name, vital_value AS final, {search} AS is_match,
             row_number() OVER (PARTITION BY vital_name, coalesce(span_id, id) ORDER BY timestamp DESC, vital_value DESC) AS age
           FROM events WHERE event_type = 'vital' AND vital_name IN ({}) AND vital_value IS NOT NULL AND {times})
         WHERE age = 1 AND is_match",
        list(names.iter().copied())
    )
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
        let value = by.map_or(Ok("NULL".to_owned()), search_field)?;
        let at_ms = match step_ms {
            Some(0) => {
                return Err(QueryError::invalid(
                    "step_ms",
                    "0 is too small, the minimum is 1",
                ));
            }
            Some(step_ms) => format!("{MICROS} / {step_ms}000 * {step_ms}"),
            None => "CAST(NULL AS BIGINT)".to_owned(),
        };
        let finals = finals(
            &format!("left(CAST({value} AS TEXT), 1000) AS value, {at_ms} AS at_ms"),
            &METRICS.map(|metric| metric.name),
            &between(selection.from_us, selection.to_us),
            &format!("({})", search_condition(&selection.search, &Labels::new())?),
        );
        let [good, poor] =
            [|it: Metric| it.good, |it: Metric| it.poor].map(|limit: fn(Metric) -> f64| {
                let branches = METRICS
                    .map(|metric| format!("WHEN '{}' THEN {:e}", metric.name, limit(metric)));
                format!("CASE name {} END", branches.join(" "))
            });
        let sql = format!(
            "SELECT *, CASE WHEN p75 > {poor} THEN 'poor' WHEN p75 > {good} THEN 'needs-improvement' ELSE 'good' END AS rating,
               sum(samples) OVER (PARTITION BY value, at_ms) AS total
             FROM (SELECT value, at_ms, name, {P75} AS p75, count(*) AS samples, count(*) FILTER (WHERE final <= {good}) AS good,
                 count(*) FILTER (WHERE final > {poor}) AS poor FROM ({finals}) GROUP BY 1, 2, 3)
             ORDER BY total DESC, value, at_ms, name LIMIT {}",
            (GROUPS_MAX + 1) * METRICS.len()
        );
        let mut groups = Vec::<Group>::new();
        for Row {
            value,
            at_ms,
            figures,
        } in self.select(sql).await?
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
