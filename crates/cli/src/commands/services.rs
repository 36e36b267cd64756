//! `watershed services`: rate, errors and latency of requests.

use std::sync::Arc;

use arrow::array::{ArrayRef, Float64Array, RecordBatch, StringArray};
use clap::Args;
use watershed_reports::Population;
use watershed_reports::services::{self, Group, Report};
use watershed_traces::{Figures, Scope, Table};

use crate::out::{self, Failure};
use crate::render::{Layout, Printer};
use crate::time::Time;
use crate::{Target, hint};

pub(crate) const EXAMPLES: &str = "Examples:
  watershed services
  watershed services checkout --since 15m --environment production
  watershed services --search 'service.version:2.*' --format csv";

#[derive(Args)]
pub(crate) struct Flags {
    #[command(flatten)]
    target: Target,
    /// Show the operations of this service.
    service: Option<String>,
    /// Only requests from this time on (15m, 2026-03-01). The default is one hour.
    #[arg(long, visible_alias = "from", value_name = "TIME")]
    since: Option<Time>,
    /// Only requests up to this time; a date includes that day.
    #[arg(long, value_name = "TIME")]
    to: Option<Time>,
    /// Only this deployment environment.
    #[arg(long, value_name = "NAME")]
    environment: Option<String>,
    /// Only requests that match this search.
    #[arg(long, value_name = "SEARCH", allow_hyphen_values = true)]
    search: Option<String>,
    #[command(flatten)]
    layout: Layout,
}

pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    let from = flags
        .since
        .map(Time::to_rfc3339)
        .transpose()
        .map_err(Failure::Usage)?;
    let to = flags
        .to
        .map(|to| to.as_end()?.to_rfc3339())
        .transpose()
        .map_err(Failure::Usage)?;
    let now_us = chrono::Utc::now().timestamp_micros();
    let scope = Scope::between(from.as_deref(), to.as_deref(), now_us);
    let mut scope = scope.map_err(|error| Failure::Usage(error.into()))?;
    scope.service = flags.service.unwrap_or_default();
    scope.environment = flags.environment.unwrap_or_default();
    scope.search = flags.search.unwrap_or_default();
    let client = flags.target.connect().await?;
    let bins = client.query(&services::sql(&scope)).await?;
    let report = Table::new(bins).and_then(|table| Report::of(&scope, &table));
    let report = report.map_err(anyhow::Error::from)?;
    let batch = batch(&scope, &report.groups, flags.layout.is_for_people())?;
    let mut printer = Printer::new(flags.layout);
    printer.batch(&batch)?;
    printer.end()?;
    if report.groups.is_empty() {
        hint::nothing(&client, "no requests match", Population::REQUESTS).await;
    } else if report.groups_omitted > 0 {
        out::print_note(&format!(
            "{} less busy rows are left out; to see them, add --search",
            report.groups_omitted
        ));
    }
    Ok(())
}

/// For people, numbers are rounded and empty columns are left out.
fn batch(scope: &Scope, groups: &[Group], is_for_people: bool) -> anyhow::Result<RecordBatch> {
    let texts = |text: fn(&Group) -> Option<&str>| -> ArrayRef {
        Arc::new(groups.iter().map(text).collect::<StringArray>())
    };
    let numbers = |scale: f64, number: fn(&Figures) -> Option<f64>| -> ArrayRef {
        let round = |value: f64| {
            if is_for_people {
                (value * scale).round() / scale
            } else {
                value
            }
        };
        let values = groups.iter().map(|group| number(&group.figures).map(round));
        Arc::new(values.collect::<Float64Array>())
    };
    let name = if scope.service.is_empty() {
        "service"
    } else {
        "operation"
    };
    let mut columns = vec![
        (name, texts(|group| Some(&group.name))),
        ("namespace", texts(|group| group.namespace.as_deref())),
        ("environment", texts(|group| group.environment.as_deref())),
        ("requests", numbers(1.0, |figures| Some(figures.requests))),
        (
            "per_minute",
            numbers(100.0, |figures| Some(figures.per_minute)),
        ),
        (
            "error_rate",
            numbers(10_000.0, |figures| figures.error_rate),
        ),
        ("p50_ms", numbers(100.0, |figures| figures.p50_ms)),
        ("p95_ms", numbers(100.0, |figures| figures.p95_ms)),
        ("p99_ms", numbers(100.0, |figures| figures.p99_ms)),
    ];
    if is_for_people && !groups.is_empty() {
        columns.retain(|(_, values)| values.null_count() < groups.len());
    }
    Ok(RecordBatch::try_from_iter(columns)?)
}
