//! `watershed promql`: a row for each sample of a PromQL query.

use std::time::{Duration, SystemTime};

use arrow::array::AsArray as _;
use clap::Args;
use futures::TryStreamExt as _;
use watershed_reports::Population;

use crate::out::{self, Failure};
use crate::render::{Layout, Printer};
use crate::time::{self, Time};
use crate::{Target, hint};

pub(crate) const EXAMPLES: &str = "Examples:
  watershed promql 'count by (__name__) ({__name__=~\".+\"})'
  watershed promql --time 2026-03-01T14:30 'sum by (job) (process_memory_usage_bytes)'
  watershed promql --since 1h --step 5m --format csv 'sum by (service) (rate(traces_spanmetrics_calls_total[5m]))'";

/// The number of steps without `--step`.
const STEPS: u64 = 60;

#[derive(Args)]
pub(crate) struct Flags {
    #[command(flatten)]
    target: Target,
    /// The query. Put `--` before one that starts with a minus.
    query: String,
    /// Evaluate at this time (15m, 2026-03-01T14:30). The default is now.
    #[arg(long, value_name = "TIME", conflicts_with_all = ["since", "to", "step"])]
    time: Option<Time>,
    /// Evaluate at each step from this time on (1h, 2026-03-01).
    #[arg(long, visible_alias = "from", value_name = "TIME")]
    since: Option<Time>,
    /// The end of the range; a date includes that day. The default is now.
    #[arg(long, value_name = "TIME", requires = "since")]
    to: Option<Time>,
    /// The time between steps (30s, 5m). The default is a 60th of the range, in whole seconds.
    #[arg(long, value_name = "DURATION", requires = "since", value_parser = time::duration)]
    step: Option<Duration>,
    #[command(flatten)]
    layout: Layout,
}

fn resolve(time: Time) -> Result<SystemTime, Failure> {
    Ok(time.resolve().map_err(Failure::Usage)?.into())
}

impl Flags {
    fn range(&self, since: Time) -> Result<(SystemTime, SystemTime, Duration), Failure> {
        let to = self.to.unwrap_or(Time::Ago(Duration::ZERO)).as_end();
        let (start, end) = (resolve(since)?, resolve(to.map_err(Failure::Usage)?)?);
        let length = end.duration_since(start);
        let length =
            length.map_err(|_negative| Failure::usage("--since is after the end of the range"))?;
        let step = Duration::from_secs(length.as_secs().div_ceil(STEPS).max(1));
        Ok((start, end, self.step.unwrap_or(step)))
    }
}

pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    let at = flags.time.map(resolve).transpose()?;
    let range = flags.since.map(|since| flags.range(since)).transpose()?;
    let client = flags.target.connect().await?;
    let query = client.promql(&flags.query);
    let query = match (at, range) {
        (Some(at), _) => query.at(at),
        (_, Some((start, end, step))) => query.range(start, end, step),
        _ => query,
    };
    let mut batches = query.rows().await?;
    let (mut printer, mut warnings) = (Printer::new(flags.layout), String::new());
    while !printer.is_closed()
        && let Some(mut batch) = batches.try_next().await?
    {
        if let Ok(at) = batch.schema().index_of("warnings") {
            let column = batch.remove_column(at);
            let first = column.as_string_opt::<i32>().into_iter().flatten().next();
            first
                .flatten()
                .unwrap_or_default()
                .clone_into(&mut warnings);
        }
        printer.batch(&batch)?;
    }
    printer.end()?;
    for warning in warnings.lines() {
        out::print_note(&format!("warning: {warning}"));
    }
    if printer.rows == 0 {
        hint::nothing(&client, "no samples", Population::METRICS).await;
    }
    Ok(())
}
