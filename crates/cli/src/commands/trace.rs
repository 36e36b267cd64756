//! `watershed trace`: a waterfall in the terminal.

use std::fmt::Write as _;

use arrow::array::{AsArray as _, RecordBatch};
use clap::Args;
use watershed_traces::tree::{self, Row, Tree};
use watershed_traces::{Event, Table};

use crate::out::{self, Failure};
use crate::{Target, columns, text};

pub(crate) const EXAMPLES: &str = "Examples:
  watershed trace 5b8efff798038103d269b633813fc60c
  watershed trace --json 5b8efff798038103d269b633813fc60c";

#[derive(Args)]
pub(crate) struct Flags {
    #[command(flatten)]
    target: Target,
    /// Print each event as JSON.
    #[arg(long)]
    json: bool,
    /// 32 hexadecimal characters.
    trace_id: String,
}

const NAME_CHARS: usize = 44;
const BAR_CHARS: usize = 40;

/// The text of a row. Instrumentation often names a span by its verb alone.
const TITLE: &str = "CASE WHEN event_type <> 'trace' THEN coalesce(log_message, event_name) \
     WHEN event_name = http_method THEN concat_ws(' ', event_name, http_path) \
     WHEN starts_with(db_statement, event_name) THEN CASE WHEN strpos(db_statement, ' FROM ') > 48 \
     AND event_name = 'SELECT' THEN concat('SELECT …', substr(db_statement, strpos(db_statement, ' FROM '))) \
     ELSE db_statement END ELSE event_name END";

pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    let (client, id) = (flags.target.connect().await?, &flags.trace_id);
    let unknown = || Failure::refused(&format!("this tenant has no events of trace {id}"));
    if flags.json {
        let events = client.get_trace(id).await?;
        if events.is_empty() {
            return Err(unknown());
        }
        return events
            .iter()
            .try_for_each(|event| Ok(out::data(&columns::json_line(event)?)?));
    }
    let title = format!("arrow_cast(left({TITLE}, 200), 'Utf8') AS title");
    let batches = client.query(&tree::sql(id, &title)).await?;
    let table = Table::new(batches.clone()).map_err(anyhow::Error::from)?;
    let (events, titles) = (Event::all(&table), titles(&batches));
    if events.is_empty() {
        return Err(unknown());
    }
    if events.len() > tree::EVENTS_MAX {
        let limit = tree::EVENTS_MAX;
        out::print_note(&format!(
            "the trace has more than {limit} events; the rest is left out"
        ));
    }
    let tree = Tree::of(&events);
    out::data(&waterfall(&tree, &events, &titles))?;
    for service in tree
        .summary
        .services
        .iter()
        .filter(|service| service.shift_ms != 0.0)
    {
        out::print_note(&format!(
            "clock skew: spans of {} are moved by up to {:+.0}ms",
            text::plain(&service.name),
            service.shift_ms
        ));
    }
    Ok(())
}

fn titles(batches: &[RecordBatch]) -> Vec<&str> {
    let columns = batches
        .iter()
        .filter_map(|batch| batch.column(0).as_string_opt::<i32>());
    columns.flatten().map(Option::unwrap_or_default).collect()
}

fn waterfall(tree: &Tree, events: &[Event<'_>], titles: &[&str]) -> String {
    let mut lines = String::new();
    for row in &tree.rows {
        let title = titles.get(row.index).copied().unwrap_or_default();
        let what = match row.folded {
            0 if row.kind.is_span() => title.to_owned(),
            0 => format!("· {title}"),
            count => format!("· replay events: {count}"),
        };
        let service = events[row.index].service.unwrap_or_default();
        let indent = (row.depth * 2).min(20);
        let name = format!("{:indent$}{service} {what}", "").replace(['\n', '\r'], " ");
        let name = text::fit(&text::plain(&name), NAME_CHARS);
        let took = if row.kind.is_span() || row.end_ms > row.start_ms {
            format!("{:.2}ms", row.end_ms - row.start_ms)
        } else {
            String::new()
        };
        let mark = if row.failed { " ERROR" } else { "" };
        let bar = bar(row, tree.summary.duration_ms);
        writeln!(lines, "{name} |{bar}| {took:>10}{mark}")
            .expect("invariant: a String takes every write");
    }
    lines
}

fn bar(row: &Row, whole_ms: f64) -> String {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the cast saturates, which puts events outside the trace at its edges"
    )]
    let place = |ms: f64| (ms * BAR_CHARS as f64 / whole_ms.max(0.001)) as usize;
    let from = place(row.start_ms).min(BAR_CHARS - 1);
    let length = place(row.end_ms - row.start_ms).clamp(1, BAR_CHARS - from);
    let sign = if row.kind.is_span() { "█" } else { "·" };
    let after = BAR_CHARS - from - length;
    format!("{:from$}{}{:after$}", "", sign.repeat(length), "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tree_with_bars_in_proportion() {
        let span = |id, parent_id, start_us, duration_us| Event {
            service: Some("shop"),
            span_id: Some(id),
            parent_id,
            start_us,
            duration_us,
            ..Event::default()
        };
        let events = [span("b", Some("a"), 1000, 2000), span("a", None, 0, 4000)];
        let text = waterfall(&Tree::of(&events), &events, &["op\nb", "op a"]);
        let expected = [
            format!("{:<44} |{}|     4.00ms", "shop op a", "█".repeat(40)),
            format!("{:<44} |{:^40}|     2.00ms", "  shop op b", "█".repeat(20)),
        ];
        assert_eq!(text.lines().collect::<Vec<_>>(), expected);
    }
}
