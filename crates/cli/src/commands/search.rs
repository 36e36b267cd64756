//! `watershed search`: prints the newest events that match a search.

use arrow::array::AsArray as _;
use clap::Args;
use futures::TryStreamExt as _;
use watershed_client::Search;
use watershed_reports::Population;

use crate::out::{self, Failure};
use crate::render::{Layout, Printer};
use crate::time::Time;
use crate::{Target, hint};

pub(crate) const EXAMPLES: &str = "Examples:
  watershed search 'level:>=warn timeout' --since 1h
  watershed search 'service.name:(web OR orders) duration_ms:>1s' --columns timestamp,event_name,trace_id
  watershed search --format ndjson --limit 1000 -- '-outcome:success'";

const COLUMNS_FOR_PEOPLE: &str =
    "timestamp event_type service_name event_name log_level log_message error_message trace_id";

#[derive(Args)]
pub(crate) struct Flags {
    #[command(flatten)]
    target: Target,
    /// The search. Several arguments are joined by spaces, so put a phrase's double quotes inside single ones.
    #[arg(value_name = "SEARCH")]
    words: Vec<String>,
    /// Only events from this time on (1h, 2026-03-01).
    #[arg(long, visible_alias = "from", value_name = "TIME")]
    since: Option<Time>,
    /// Only events up to this time; a date includes that day.
    #[arg(long, value_name = "TIME")]
    to: Option<Time>,
    /// The most events, up to 10000.
    #[arg(long, default_value_t = 100)]
    limit: u32,
    /// Continue after the event with this cursor.
    #[arg(long, value_name = "CURSOR", allow_hyphen_values = true)]
    after: Option<String>,
    #[command(flatten)]
    layout: Layout,
}

pub(crate) async fn run(mut flags: Flags) -> Result<(), Failure> {
    if flags.layout.columns.is_empty() && flags.layout.format == crate::render::Format::Table {
        flags.layout.columns = COLUMNS_FOR_PEOPLE.split(' ').map(str::to_owned).collect();
    }
    let to = flags.to.map(|to| to.as_end()?.to_rfc3339());
    let search = Search {
        text: flags.words.join(" "),
        from: flags
            .since
            .map(Time::to_rfc3339)
            .transpose()
            .map_err(Failure::Usage)?,
        to: to.transpose().map_err(Failure::Usage)?,
        columns: flags.layout.columns.clone(),
        limit: Some(flags.limit),
        after: flags.after,
    };
    let client = flags.target.connect().await?;
    let mut batches = client.search(&search).await?;
    let (mut printer, mut cursor) = (Printer::new(flags.layout), None);
    while !printer.is_closed()
        && let Some(batch) = batches.try_next().await?
    {
        printer.batch(&batch)?;
        let cursors = batch
            .columns()
            .last()
            .and_then(|last| last.as_string_opt::<i32>());
        let last = cursors.and_then(|cursors| cursors.iter().next_back().flatten());
        cursor = last.map(str::to_owned).or(cursor);
    }
    printer.end()?;
    match cursor {
        None => {
            hint::nothing(&client, "no events match", Population::EVENTS).await;
            hint::unmatched(&client, &search).await;
        }
        Some(cursor) if printer.rows == flags.limit as usize => {
            out::print_note(&format!("for older events, add --after {cursor}"));
        }
        Some(_) => {}
    }
    Ok(())
}
