//! Runs the panels of a dashboard, a few at a time, and sends each result as it is ready.

mod analytics;
pub(crate) mod series;
pub(crate) mod table;
mod visits;

use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use watershed_access::{Access, Caller, Refusal};
use watershed_memory::{Purpose, request};
use watershed_panels::{
    Display, Labels, PANELS_MAX, Panel, QueryKind, check_variable, panel_list, step_title,
};
use watershed_query::Frame;
use watershed_reports::measures::{self, MARKS_MAX};
use watershed_schema::Search;

use crate::objects::mistake;
use crate::{Selection, Service, TimeRange, to_json_within_limits};
use series::{ROWS_MAX, Series, Shape};
use table::Bounds;

/// Half of the queries that the smallest node runs at once.
const PANELS_AT_ONCE: usize = 4;
const SERIES_MAX: usize = 200;
const BOUNDS: Bounds = Bounds {
    rows_max: ROWS_MAX,
    series_max: SERIES_MAX,
    label_bytes_max: usize::MAX,
};
const TABLE_ROWS_MAX: usize = 500;
const EVENTS_MAX: usize = 50;
const BUCKETS_MAX: i64 = 150;
const STEPS_S: [i64; 15] = [
    1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1_800, 3_600, 10_800, 21_600, 43_200,
];
const DAY_S: i64 = 86_400;
/// The columns of a list of events.
const EVENT_COLUMNS: &str = "timestamp, _shard, _seq, event_type, service_name, \
    left(coalesce(log_message, error_message, event_name), 300) AS text, duration_ms, outcome, log_level, is_error";

/// Panels, and what they share.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct PanelsRequest {
    #[serde(deserialize_with = "panel_list")]
    #[schemars(with = "Vec<Panel>", length(max = PANELS_MAX))]
    panels: Vec<Panel>,
    since: String,
    from: String,
    to: String,
    timezone: String,
    /// The values of up to 16 variables, which queries use as `$name`.
    variables: Labels,
    /// Accepted and ignored: results are always complete.
    known_until_ms: Option<i64>,
}

/// A line of the response: the `data` or the `error` of one panel.
#[derive(Debug, Serialize, JsonSchema)]
pub struct PanelResult {
    /// The position of the panel in the request.
    index: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<Data>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    /// With `error`: its cause, such as `deadline` (`docs/reference/http-api.md`).
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<&'static str>,
}

/// The result of a panel: series, or the rows of a table.
#[derive(Debug, Default, Serialize, JsonSchema)]
#[schemars(rename = "PanelData")]
struct Data {
    from_ms: i64,
    to_ms: i64,
    /// 0 if each series has one value for the whole range.
    step_ms: i64,
    series: Vec<Series>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Vec<serde_json::Map<String, Value>>>")]
    rows: Option<Box<RawValue>>,
    /// The columns of `rows`, in their order.
    columns: Vec<String>,
    /// The search for all events behind the panel.
    events: String,
    /// The panel's thresholds, in the unit of its values.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(default)]
    thresholds: Vec<f64>,
    /// With `releases`: a series with the labels `service` and `version` and one point for each.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(default)]
    releases: Vec<Series>,
    warnings: Vec<String>,
}

impl Data {
    fn keep_largest(&mut self, left_out: usize) {
        let count = self.series.len() + left_out;
        if count > SERIES_MAX {
            let size = |series: &Series| {
                series
                    .points
                    .iter()
                    .map(|(_, value)| value.abs().max(0.0))
                    .sum::<f64>()
            };
            self.warnings.push(format!(
                "only the largest {SERIES_MAX} of {count} series are shown"
            ));
            self.series
                .sort_by_cached_key(|series| std::cmp::Reverse(size(series).to_bits()));
            self.series.truncate(SERIES_MAX);
        }
    }
}

/// A round width that divides a range into few enough buckets.
fn step_ms(length_ms: i64) -> i64 {
    let least_s = (length_ms / BUCKETS_MAX + 999) / 1000;
    let round = STEPS_S.into_iter().find(|step| *step >= least_s);
    1000 * round.unwrap_or((least_s + DAY_S - 1) / DAY_S * DAY_S)
}

impl Service {
    /// A line of JSON for each panel, a [`PanelResult`]. Each has the limits of a request.
    pub fn panels(
        &self,
        caller: Arc<Caller>,
        mut request: PanelsRequest,
    ) -> Result<BoxStream<'static, Bytes>, Refusal> {
        caller.tenant_for(Access::Query)?;
        for (name, value) in &request.variables {
            check_variable(name, value, request.variables.len()).map_err(mistake)?;
        }
        let range = TimeRange::of(
            &request.since,
            &request.from,
            &request.to,
            &request.timezone,
        )?;
        let Selection { from_us, to_us, .. } = range.selection(String::new())?;
        let panels = std::mem::take(&mut request.panels);
        let service = self.with_engine(self.engine.for_request());
        let shared = Arc::new((service.clone(), caller, request));
        let run = move |(index, panel): (usize, Panel)| {
            let line = move |data, refusal: Option<Refusal>| {
                let (error, reason) = refusal.map(|it| (it.to_string(), it.reason())).unzip();
                let mut line = to_json_within_limits(&PanelResult {
                    index,
                    data,
                    error,
                    reason,
                })?;
                line.push(b'\n');
                Ok::<_, Refusal>(line)
            };
            let shared = Arc::clone(&shared);
            let work = Box::pin(async move {
                let (service, caller, request) = &*shared;
                let from_us = panel.range.map_or(from_us, |range| to_us - range.0 * 1000);
                let found = Box::pin(service.panel(caller, &panel, request, (from_us, to_us)));
                line(Some(found.await?), None)
            });
            let (done, memory) = (
                service.scoped(Access::Query, work),
                service.memory().clone(),
            );
            async move {
                let failed = |refusal| line(None, Some(refusal));
                let line = done.await.flatten().or_else(failed).unwrap_or_default();
                memory.charge(Purpose::Query, line)
            }
        };
        Ok(stream::iter(panels.into_iter().enumerate())
            .map(run)
            .buffer_unordered(PANELS_AT_ONCE)
            .boxed())
    }

    async fn panel(
        &self,
        caller: &Caller,
        panel: &Panel,
        request: &PanelsRequest,
        (from_us, to_us): (i64, i64),
    ) -> Result<Data, Refusal> {
        let kind = panel
            .check()
            .and_then(|()| panel.query.kind())
            .map_err(mistake)?;
        let length_ms = ((to_us - from_us) / 1000).max(1);
        let mut frame = Frame {
            from_us,
            to_us,
            step_ms: step_ms(length_ms),
            variables: request.variables.clone(),
            ..Frame::default()
        };
        let mut data = Data {
            from_ms: from_us / 1000,
            to_ms: to_us / 1000,
            events: panel.query.events(&kind, None, &frame.variables),
            thresholds: panel.levels().map_err(mistake)?,
            ..Data::default()
        };
        let shape = match (panel.display, &kind) {
            (Display::Table | Display::Events, QueryKind::Sql(sql)) => {
                return self.listed(caller, sql, frame, TABLE_ROWS_MAX, data).await;
            }
            (Display::Table, QueryKind::Visits(visits)) => {
                let search = panel.query.search();
                return self
                    .table_of_visits(caller, visits, search, &frame, data)
                    .await;
            }
            (Display::Events, _) => {
                let condition = series::condition(caller, &data.events, &Labels::new())?;
                let own = series::condition(caller, panel.query.search(), &frame.variables)?;
                let condition = if kind == QueryKind::Search {
                    own
                } else {
                    condition
                };
                let sql = format!(
                    "SELECT {EVENT_COLUMNS} FROM events WHERE {condition} ORDER BY {} LIMIT {}",
                    Search::order("DESC"),
                    EVENTS_MAX + 1
                );
                return self.listed(caller, &sql, frame, EVENTS_MAX, data).await;
            }
            (Display::Number, _) => Shape::Single,
            (Display::Table, _) => Shape::Totals,
            (Display::Heatmap, QueryKind::Search) if panel.query.by.is_empty() => Shape::Durations,
            _ => Shape::OverTime,
        };
        if panel.releases && shape == Shape::OverTime {
            let sql = measures::releases(panel.query.search(), &frame.variables);
            let sql = sql.map_err(|error| Refusal::Invalid(error.to_string()))?;
            data.releases = self
                .series_of_sql(caller, &sql, &frame, BOUNDS)
                .await?
                .series;
        }
        if matches!(shape, Shape::Single | Shape::Totals) {
            frame.step_ms = length_ms;
        }
        let found = self
            .series_of(
                caller,
                &panel.query,
                &frame,
                shape,
                BOUNDS,
                &request.timezone,
            )
            .await?;
        (data.series, data.step_ms, data.warnings) = (found.series, found.step_ms, found.warnings);
        data.keep_largest(found.series_left_out);
        (data.warnings).extend(found.missing_events.iter().map(analytics::warning));
        if data.releases.len() == MARKS_MAX {
            (data.warnings).push(format!("only the newest {MARKS_MAX} releases are marked"));
        }
        for series in &mut data.series {
            request::check()?;
            series.events = panel
                .query
                .events(&kind, Some(&series.labels), &frame.variables);
            series.step_title = (kind.step(&series.labels))
                .map(|(number, step)| format!("{number}. {}", step_title(step)));
        }
        Ok(data)
    }

    async fn listed(
        &self,
        caller: &Caller,
        sql: &str,
        frame: Frame,
        rows_max: usize,
        mut data: Data,
    ) -> Result<Data, Refusal> {
        let table = self.framed_json(caller, sql, frame, rows_max).await?;
        let warning = || format!("only the first {} rows are shown", table.rows);
        data.warnings.extend(table.is_cut.then(warning));
        (data.columns, data.rows) = (table.columns, Some(table.json));
        Ok(data)
    }
}
