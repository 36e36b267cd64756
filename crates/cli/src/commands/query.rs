//! `watershed query`: runs SQL from an argument, a file or standard input.

use std::io::{IsTerminal as _, Read};
use std::path::PathBuf;

use anyhow::Context as _;
use arrow::array::RecordBatch;
use clap::Args;
use futures::TryStreamExt as _;
use serde_json::Value;
use watershed_client::Client;

use crate::out::{self, Failure};
use crate::render::{Layout, Printer};
use crate::time::Time;
use crate::{Target, hint, progress, statements};

pub(crate) const EXAMPLES: &str = "Examples:
  watershed query \"SELECT event_type, count(*) FROM events GROUP BY 1\"
  watershed query --since 1h --format vertical \"SELECT * FROM events LIMIT 1\"
  watershed query --param 100 --format csv 'SELECT id FROM events WHERE duration_ms > $1'
  echo 'DESCRIBE events' | watershed query";

const SCRIPT_BYTES_MAX: u64 = 16 << 20;

#[derive(Args)]
pub(crate) struct Flags {
    #[command(flatten)]
    pub(super) target: Target,
    /// Statements, separated by semicolons. Default: standard input.
    sql: Option<String>,
    /// Read the statements from a file.
    #[arg(long, short, value_name = "FILE", conflicts_with = "sql")]
    file: Option<PathBuf>,
    /// Read only events from this time on (1h, 2026-03-01). If the SQL has `$since`, the time goes there instead.
    #[arg(long, value_name = "TIME")]
    since: Option<Time>,
    /// Value for $1, then $2, and so on: JSON, or else text.
    #[arg(long = "param", value_name = "VALUE", allow_negative_numbers = true)]
    params: Vec<String>,
    /// Read the lake and the reachable replicas even without a quorum. Recent events may be missing.
    #[arg(long)]
    allow_stale: bool,
    #[command(flatten)]
    pub(super) layout: Layout,
}

pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    let script = flags.script().map_err(Failure::Usage)?;
    let (mut statements, last) = statements::split(&script);
    statements.extend(last);
    if statements.is_empty() {
        return Err(Failure::usage(
            "no SQL: give a statement, --file or standard input, or run `watershed sql`",
        ));
    }
    let statements = statements
        .into_iter()
        .map(|sql| flags.prepare(sql))
        .collect::<Result<Vec<_>, _>>()?;
    let client = flags.target.connect().await?;
    for sql in statements {
        flags.execute(&client, &sql).await?;
    }
    Ok(())
}

impl Flags {
    pub(super) fn has_input(&self) -> bool {
        self.sql.is_some() || self.file.is_some() || !std::io::stdin().is_terminal()
    }

    fn script(&self) -> anyhow::Result<String> {
        match (&self.sql, &self.file) {
            (Some(sql), _) if sql != "-" => Ok(sql.clone()),
            (_, Some(path)) if path.as_os_str() != "-" => std::fs::File::open(path)
                .map_err(anyhow::Error::from)
                .and_then(read)
                .with_context(|| format!("--file {}", path.display())),
            _ if self.has_input() => read(std::io::stdin()).context("standard input"),
            _ => Ok(String::new()),
        }
    }

    /// Applies `--since`.
    pub(super) fn prepare(&self, sql: &str) -> Result<String, Failure> {
        match self.since {
            Some(since) => since
                .to_rfc3339()
                .and_then(|time| statements::since(sql, &time))
                .map_err(Failure::Usage),
            None if sql.contains("$since") => Err(Failure::usage(
                "the SQL has $since; give its value with --since",
            )),
            None => Ok(sql.to_owned()),
        }
    }

    /// Prints the result of one statement and returns the number of rows.
    pub(super) async fn execute(&self, client: &Client, sql: &str) -> Result<usize, Failure> {
        let value = |text: &String| {
            serde_json::from_str(text).unwrap_or_else(|_| Value::from(text.as_str()))
        };
        let params: Vec<Value> = self.params.iter().map(value).collect();
        let mut batches = if self.allow_stale {
            out::print_note("stale read: recent events may be missing");
            client.query_stream_stale(sql, params).await?
        } else {
            client.query_stream_with(sql, params).await?
        };
        let mut printer = Printer::new(self.layout.clone());
        while !printer.is_closed()
            && let Some(batch) = batches.try_next().await?
        {
            printer.batch(&batch)?;
            progress::set(format!("{} rows", printer.rows));
        }
        let explains = printer.rows == 0 && self.layout.is_for_people();
        if let Some(schema) = batches.schema().filter(|_| explains) {
            printer.batch(&RecordBatch::new_empty(schema))?;
        }
        printer.end()?;
        if explains {
            out::print_note("no rows");
            hint::explain_empty(client, &[]).await;
        }
        Ok(printer.rows)
    }
}

fn read(source: impl Read) -> anyhow::Result<String> {
    let mut bytes = Vec::new();
    let length = source.take(SCRIPT_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    anyhow::ensure!(
        length as u64 <= SCRIPT_BYTES_MAX,
        "longer than the limit of {SCRIPT_BYTES_MAX} bytes"
    );
    String::from_utf8(bytes).context("save the SQL as UTF-8")
}
