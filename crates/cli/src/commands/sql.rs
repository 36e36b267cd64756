//! `watershed sql`: an interactive prompt with history and completion.

mod editor;

use std::path::PathBuf;
use std::time::Instant;

use clap::ValueEnum as _;
use rustyline::error::ReadlineError;
use rustyline::history::FileHistory;
use rustyline::{CompletionType, Config, Editor};
use tokio::runtime::Runtime;
use watershed_client::Client;

use super::query::{self, Flags};
use crate::out::{self, Failure};
use crate::progress::Progress;
use crate::render::Format;
use crate::statements;

pub(crate) const EXAMPLES: &str = "Examples:
  watershed sql
  watershed sql --since 1h --tz local";

const HELP: &str = r"End a statement with ;   Tab completes, Ctrl-R searches the history, Ctrl-C cancels.
\d columns   \x vertical on/off   \w wide on/off   \f FORMAT   \? help   \q quit";

pub(crate) fn run(runtime: &Runtime, mut flags: Flags) -> Result<(), Failure> {
    if flags.has_input() {
        let _progress = Progress::start();
        return runtime.block_on(query::run(flags));
    }
    let client = runtime.block_on(flags.target.connect())?;
    let history = history_file();
    let mut editor = open_editor().map_err(anyhow::Error::from)?;
    if let Some(path) = &history {
        // There is none at the first start.
        drop(editor.load_history(path));
    }
    out::print_note(HELP);
    loop {
        let input = match editor.readline("watershed> ") {
            Ok(input) => input,
            Err(ReadlineError::Interrupted) => continue,
            Err(ReadlineError::Eof) => return Ok(()),
            Err(error) => return Err(anyhow::Error::from(error).into()),
        };
        if let Some(Err(error)) = history.as_ref().map(|path| editor.append_history(path)) {
            out::print_note(&format!("cannot save the history: {error}"));
        }
        let layout = &mut flags.layout;
        match input
            .trim()
            .trim_end_matches(';')
            .split_whitespace()
            .collect::<Vec<_>>()[..]
        {
            [r"\q" | "quit" | "exit"] => return Ok(()),
            [r"\x"] if layout.format == Format::Vertical => layout.format = Format::Table,
            [r"\x"] => layout.format = Format::Vertical,
            [r"\w"] => layout.wide = !layout.wide,
            [r"\f", name] => match Format::from_str(name, true) {
                Ok(format) => layout.format = format,
                Err(_) => {
                    out::print_note("formats: table, vertical, json, ndjson, csv, csv-spreadsheet");
                }
            },
            [r"\d", ..] => runtime.block_on(execute(&client, &flags, "DESCRIBE events;")),
            _ if editor::is_command(&input) => out::print_note(HELP),
            _ => runtime.block_on(execute(&client, &flags, &input)),
        }
    }
}

async fn execute(client: &Client, flags: &Flags, input: &str) {
    for sql in statements::split(input).0 {
        let (_progress, started) = (Progress::start(), Instant::now());
        let rows = tokio::select! {
            rows = async { flags.execute(client, &flags.prepare(sql)?).await } => rows,
            _ = tokio::signal::ctrl_c() => Err(Failure::refused("cancelled")),
        };
        match rows {
            Ok(rows) => out::print_note(&format!(
                "({rows} rows, {:.2} s)",
                started.elapsed().as_secs_f64()
            )),
            Err(failure) => {
                let _status = failure.report();
                return;
            }
        }
    }
}

fn open_editor() -> rustyline::Result<Editor<editor::Sql, FileHistory>> {
    let config = Config::builder()
        .auto_add_history(true)
        .completion_type(CompletionType::List);
    let mut editor = Editor::with_config(config.max_history_size(1_000)?.build())?;
    editor.set_helper(Some(editor::Sql::new()));
    Ok(editor)
}

fn history_file() -> Option<PathBuf> {
    let state = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from);
    let folder = state
        .or_else(|| Some(std::env::home_dir()?.join(".local/state")))?
        .join("watershed");
    std::fs::create_dir_all(&folder).ok()?;
    Some(folder.join("sql_history"))
}
