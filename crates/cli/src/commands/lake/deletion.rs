//! `watershed lake delete` and `watershed lake deletions`.

mod preview;

use std::convert::Infallible;
use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use watershed_client::tonic::Code;
use watershed_client::{Client, Deletion, DeletionPreview, Error, MaintenanceJob, UpkeepStep};

use crate::commands::dashboards::read_document;
use crate::out::{self, Failure};
use crate::time::Time;
use crate::{Target, loss, progress, text};
use preview::show;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Args)]
#[group(id = "deletion")]
pub(super) struct Flags {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    rows: Rows,
    #[command(flatten)]
    range: Range,
    /// With persons: also the rows of their traces that name no person, such as a job's spans and logs.
    #[arg(long)]
    traces: bool,
    /// Only show the preview.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask after the preview. A search with an empty phrase, or that only excludes text, needs it.
    #[arg(long)]
    yes: bool,
}

/// Without any of these: all rows of the tenant.
#[derive(Args)]
#[group(multiple = false)]
struct Rows {
    /// A user with their anonymous events and sessions, or an anonymous id that is not linked. Can be repeated.
    #[arg(long, value_name = "ID")]
    person: Vec<String>,
    /// The rows with this `actor_id` or `anonymous_id`, without following links. Can be repeated.
    #[arg(long, value_name = "ID")]
    actor: Vec<String>,
    /// A file with one person on each line; `-` is standard input.
    #[arg(long, value_name = "FILE")]
    persons_from: Option<PathBuf>,
    /// A file with one actor on each line.
    #[arg(long, value_name = "FILE")]
    actors_from: Option<PathBuf>,
    /// The rows of an import, as `watershed import --list` names it.
    #[arg(long, value_name = "NAME")]
    import: Option<String>,
    /// The rows that this search finds between --since and --to.
    #[arg(
        long,
        value_name = "SEARCH",
        allow_hyphen_values = true,
        requires = "since"
    )]
    search: Option<String>,
    /// The rows that have exactly this text in any column, such as a leaked secret; `-` reads it from standard input.
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    text: Option<String>,
}

#[derive(Args)]
struct Range {
    /// With --search or --text: from this time on (2d, 2026-03-01).
    #[arg(long, visible_alias = "from", value_name = "TIME")]
    since: Option<Time>,
    /// With --search or --text: up to this time; a date includes that day. A search ends now by default.
    #[arg(long, value_name = "TIME")]
    to: Option<Time>,
}

impl Range {
    fn resolve_us(&self) -> anyhow::Result<[Option<i64>; 2]> {
        let from = self.since.map(Time::resolve).transpose()?;
        let to = self.to.map(|to| to.as_end()?.resolve()).transpose()?;
        Ok([from, to].map(|time| time.map(|time| time.timestamp_micros())))
    }
}

/// One line from a terminal, or else all input; without the line breaks at its end.
fn read_text() -> Result<String, Failure> {
    let (stdin, mut text) = (std::io::stdin(), String::new());
    if stdin.is_terminal() {
        out::print_note("enter the text:");
        stdin.read_line(&mut text)?;
    } else {
        text = read_document(Path::new("-"))?;
    }
    Ok(text.trim_end_matches(['\r', '\n']).to_owned())
}

fn read_ids(file: &Path) -> Result<Vec<String>, Failure> {
    let ids = if file == Path::new("-") {
        watershed_import::read_ids(&mut std::io::stdin().lock())
    } else {
        std::fs::File::open(file).and_then(|mut file| watershed_import::read_ids(&mut file))
    };
    ids.map_err(|error| Failure::usage(&format!("{}: {error}", file.display())))
}

pub(super) async fn run(flags: Flags) -> Result<Vec<UpkeepStep>, Failure> {
    let Flags {
        target,
        rows,
        range,
        traces: with_traces,
        dry_run,
        yes,
    } = flags;
    if target.tenant.is_none() {
        return Err(Failure::usage(
            "--tenant must be given: there is no default for deletion",
        ));
    }
    let persons = rows
        .persons_from
        .as_deref()
        .map_or(Ok(rows.person), read_ids)?;
    let actors = rows
        .actors_from
        .as_deref()
        .map_or(Ok(rows.actor), read_ids)?;
    // An empty variable without quotes leaves the next flag in the place of the value.
    if let Some(flag @ ("--dry-run" | "--yes")) = rows.text.as_deref().or(rows.search.as_deref()) {
        return Err(Failure::usage(&format!("a value is missing before {flag}")));
    }
    let secret = match rows.text {
        Some(text) if text == "-" => Some(read_text()?),
        text => text,
    };
    if secret.as_ref().is_some_and(|text| text.trim() != text) {
        out::print_note("the text begins or ends with white space, which rows must have too");
    }
    if (secret.as_ref()).is_some_and(|text| text.contains(['\r', '\n'])) {
        out::print_note(
            "the text has a line break, which rows must have too; delete several texts one at a time",
        );
    }
    let [from_us, to_us] = range.resolve_us().map_err(Failure::Usage)?;
    let (flag, deletion) = match (&persons[..], &actors[..], &rows.import) {
        ([], ..) if with_traces => {
            return Err(Failure::usage("--traces needs --person or --persons-from"));
        }
        _ if let Some(search) = &rows.search => {
            let now_us = chrono::Utc::now().timestamp_micros();
            let [from_us, to_us] = [from_us, to_us].map(|at_us| at_us.unwrap_or(now_us));
            (
                "--search",
                Deletion::Matching {
                    search,
                    from_us,
                    to_us,
                },
            )
        }
        _ if let Some(text) = &secret => (
            "--text",
            Deletion::Text {
                text,
                from_us,
                to_us,
            },
        ),
        _ if range.since.or(range.to).is_some() => {
            return Err(Failure::usage("--since and --to need --search or --text"));
        }
        _ if with_traces => ("--person", Deletion::PersonsWithTraces(&persons)),
        ([id], ..) => ("--person", Deletion::Person(id)),
        ([_, ..], ..) => ("--person", Deletion::Persons(&persons)),
        (_, [id], _) => ("--actor", Deletion::Actor(id)),
        (_, [_, ..], _) => ("--actor", Deletion::Actors(&actors)),
        (.., Some(name)) => ("--import", Deletion::Import(name)),
        _ => ("", Deletion::All),
    };
    if persons
        .iter()
        .chain(&actors)
        .chain(&rows.import)
        .chain(&secret)
        .any(String::is_empty)
    {
        return Err(Failure::usage(&format!("{flag} must not be empty")));
    }
    let client = target.connect().await?;
    if dry_run {
        show(&preview(&client, deletion).await?, true)?;
        return Ok(Vec::new());
    }
    delete(&client, deletion, yes).await
}

/// Shows the preview, asks, and deletes.
async fn delete(
    client: &Client,
    deletion: Deletion<'_>,
    yes: bool,
) -> Result<Vec<UpkeepStep>, Failure> {
    let mut doubt = String::new();
    match preview(client, deletion).await {
        Ok(preview) => {
            show(&preview, false)?;
            doubt = preview.needs_confirmation;
        }
        Err(error) if is_refusal(&error) => return Err(error.into()),
        // It reads more than the deletion, which reports its own failures.
        Err(error) => out::print_note(&format!("there is no preview: {error}")),
    }
    let needs_yes = !doubt.is_empty();
    if needs_yes && !yes {
        return Err(Failure::usage(&format!(
            "--search: {doubt}; nothing was deleted, add --yes if you mean that"
        )));
    }
    loss::confirm("Delete them permanently?", yes).await?;
    let delete = async {
        match needs_yes {
            true => client.delete_confirmed(deletion).await,
            false => client.delete(deletion).await,
        }
    };
    tokio::select! {
        steps = delete => Ok(steps?),
        never = show_progress(client) => match never {},
    }
}

/// Whether the deletion would fail in the same way as its preview.
fn is_refusal(error: &Error) -> bool {
    let codes = [
        Code::InvalidArgument,
        Code::PermissionDenied,
        Code::Unauthenticated,
    ];
    !matches!(error, Error::Status(status) if !codes.contains(&status.code()))
}

/// A node before release 0.1.4 has only the counts.
async fn preview(client: &Client, deletion: Deletion<'_>) -> Result<DeletionPreview, Error> {
    match client.preview_deletion(deletion).await {
        Err(Error::Status(status)) if status.code() == Code::Unimplemented => Ok(DeletionPreview {
            counts: Some(client.count_deleted_by(deletion).await?),
            ..DeletionPreview::default()
        }),
        preview => preview,
    }
}

/// Shows the tenant's running deletion, which is this one or one that it waits for.
async fn show_progress(client: &Client) -> Infallible {
    let (mut shown, mut named) = (String::new(), String::new());
    loop {
        tokio::time::sleep(PROGRESS_INTERVAL).await;
        let jobs = client.deletions().await.unwrap_or_default();
        if let Some(job) = jobs.first().filter(|job| job.id != named) {
            named.clone_from(&job.id);
            out::print_note(&format!(
                "the deletion {named} goes on if this command ends; `watershed lake deletions --cancel` stops it"
            ));
        }
        let line = jobs.first().filter(|job| job.files_left > 0).map(describe);
        if let Some(line) = line.filter(|line| *line != shown) {
            if std::io::stderr().is_terminal() {
                progress::set(line.clone());
            } else {
                out::print_note(&line);
            }
            shown = line;
        }
    }
}

fn describe(job: &MaintenanceJob) -> String {
    format!(
        "{} rows removed, {} files left to check",
        job.rows_removed, job.files_left
    )
}

pub(super) async fn list(target: &Target) -> Result<(), Failure> {
    let jobs = target.connect().await?.deletions().await?;
    if jobs.is_empty() {
        out::print_note("no deletion is unfinished");
    }
    for job in jobs {
        let started = chrono::DateTime::from_timestamp_micros(job.started_us).unwrap_or_default();
        let started = started.format("%FT%TZ");
        out::data(&format!(
            "{started}\t{}\t{}\t{}\n",
            describe(&job),
            text::plain(&job.failed),
            text::plain(&job.id)
        ))?;
    }
    Ok(())
}
