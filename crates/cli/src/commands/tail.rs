//! `watershed tail`: events as they are committed.

mod live;

use std::str::FromStr;
use std::time::Duration;

use chrono::SecondsFormat;
use clap::{Args, ValueEnum};
use watershed_client::{Cursor, Event, Filter, LiveQuery, OnLag, Start};

use crate::out::{self, Failure};
use crate::time::{self, Time};
use crate::{Target, columns, hint, text};

pub(crate) const EXAMPLES: &str = "Examples:
  watershed tail --topic 'trace.**'
  watershed tail --type log --service checkout --from earliest
  watershed tail --where \"duration_ms > 100 AND http_status >= 500\"
  watershed tail --from 5min --format ndjson
  watershed tail --sql \"SELECT service_name, count(*), avg(duration_ms) FROM events GROUP BY 1\" --every 10s --lateness 2s";

#[derive(Args)]
pub(crate) struct Flags {
    #[command(flatten)]
    target: Target,
    /// Topic pattern: `*`, `trace.*`, `cdc.orders.**`; several are alternatives.
    #[arg(long = "topic", value_name = "PATTERN")]
    topics: Vec<String>,
    /// Event type.
    #[arg(long = "type", value_name = "TYPE")]
    types: Vec<String>,
    /// Service name.
    #[arg(long = "service", value_name = "NAME")]
    services: Vec<String>,
    /// Trace id.
    #[arg(long = "trace", value_name = "ID")]
    traces: Vec<String>,
    /// Session id.
    #[arg(long = "session", value_name = "ID")]
    sessions: Vec<String>,
    /// SQL condition.
    #[arg(
        long = "where",
        value_name = "SQL",
        default_value = "",
        hide_default_value = true
    )]
    condition: String,
    /// Skip ahead, and report the gap, when more than 10 000 events behind on a shard.
    #[arg(long)]
    drop_on_lag: bool,
    /// now, earliest (includes the lake), a time (5min, 2026-03-01T14:30), or a resume token.
    #[arg(
        long,
        default_value = "now",
        visible_alias = "since",
        allow_hyphen_values = true,
        value_name = "START"
    )]
    from: String,
    /// Aggregates instead of events: `SELECT … FROM events [WHERE …] [GROUP BY …]` for each window of the events' own time.
    #[arg(long, value_name = "SQL", conflicts_with_all = ["condition", "drop_on_lag"])]
    sql: Option<String>,
    /// Length of a window, 100 ms to 24 h.
    #[arg(long, value_name = "DURATION", default_value = "1s", requires = "sql", value_parser = time::duration)]
    every: Duration,
    /// Time that a window waits for late events.
    #[arg(long, value_name = "DURATION", default_value = "5s", requires = "sql", value_parser = time::duration)]
    lateness: Duration,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Pretty)]
    format: Format,
    /// Stop after this many events, or rows with --sql.
    #[arg(long, value_name = "N")]
    count: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
    Pretty,
    Ndjson,
}

pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    let cursor: Cursor = start(&flags.from)?;
    let client = flags
        .target
        .builder()?
        .on_error(live::note_interruption)
        .connect()
        .await?;
    let filter = Filter {
        topics: flags.topics,
        event_types: flags.types,
        service_names: flags.services,
        trace_ids: flags.traces,
        session_ids: flags.sessions,
        where_sql: flags.condition,
    };
    if let Some(sql) = flags.sql {
        let (every, lateness) = (flags.every, flags.lateness);
        let query = LiveQuery {
            sql,
            every,
            lateness,
            filter,
            start: start(&flags.from)?,
        };
        return live::run(
            &client,
            query,
            flags.format == Format::Ndjson,
            flags.count.unwrap_or(u64::MAX),
        )
        .await;
    }
    let on_lag = if flags.drop_on_lag {
        OnLag::Drop
    } else {
        OnLag::CatchUp
    };
    let mut events = client
        .follow_filter(filter)
        .start(cursor)
        .on_lag(on_lag)
        .events();
    let mut interrupted = std::pin::pin!(tokio::signal::ctrl_c());
    let mut left = flags.count.unwrap_or(u64::MAX);
    while left > 0 {
        let next = tokio::select! {
            next = events.next() => next,
            _ = &mut interrupted => None,
        };
        match next {
            Some(Ok(followed)) => {
                left -= 1;
                out::data(&match flags.format {
                    Format::Pretty => pretty(&followed.event) + "\n",
                    Format::Ndjson => columns::json_line(&followed.event)?,
                })?;
            }
            Some(Err(error)) if error.is_gap() => out::print_note(&error.to_string()),
            Some(Err(error)) => return Err(error.into()),
            None => break,
        }
    }
    out::print_note(&format!("go on with:  {}", hint::resume(&events.token())));
    Ok(())
}

/// Reads `--from`, which is a [`Start`] or a [`Cursor`].
fn start<T: FromStr + From<Start>>(text: &str) -> Result<T, Failure> {
    /// Shorter text is a typing error, even if it is valid base64.
    const TOKEN_CHARS_MIN: usize = 20;
    let parsed = match text.parse::<Time>() {
        _ if matches!(text, "now" | "earliest") => text.parse().ok(),
        Ok(time) => Some(
            Start::TimestampUs(time.resolve().map_err(Failure::Usage)?.timestamp_micros()).into(),
        ),
        Err(_) => text.parse().ok().filter(|_| text.len() >= TOKEN_CHARS_MIN),
    };
    parsed.ok_or_else(|| {
        Failure::usage(&format!(
            "--from {text}: expected now, earliest, a resume token, {}",
            time::TIMES
        ))
    })
}

/// One line for people: time, type, service, name, outcome, trace.
fn pretty(event: &Event) -> String {
    let mut line = format!(
        "{} {:<6} {:<12} {}",
        time::format_micros(event.timestamp(), SecondsFormat::Millis),
        event.event_type(),
        event.service_name(),
        event.event_name()
    );
    line.extend(
        event
            .duration_ms
            .map(|duration| format!(" {duration:.2}ms")),
    );
    for (name, value) in [
        ("", &event.log_level),
        ("", &event.log_message),
        ("", &event.outcome),
        ("trace=", &event.trace_id),
    ] {
        line.extend(value.as_ref().map(|value| format!(" {name}{value}")));
    }
    text::plain(&line.replace(['\n', '\r'], " "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_one_line() {
        let event = Event {
            timestamp: Some(1_000_000),
            event_type: Some("log".into()),
            service_name: Some("shop".into()),
            event_name: Some("otel.log".into()),
            log_level: Some("warn".into()),
            log_message: Some("two\nlines".into()),
            ..Event::default()
        };
        assert_eq!(
            pretty(&event),
            "1970-01-01T00:00:01.000Z log    shop         otel.log warn two lines"
        );
    }
}
