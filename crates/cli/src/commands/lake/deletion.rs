//! `watershed lake delete` and `watershed lake deletions`.

use std::convert::Infallible;
use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use watershed_client::{Client, CountRowsToDeleteResponse, Deletion, MaintenanceJob, UpkeepStep};

use crate::out::{self, Failure};
use crate::time::Time;
use crate::{Target, progress, text};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// Without any of these: all rows of the tenant.
#[derive(Args)]
#[group(multiple = false)]
pub(super) struct Rows {
    /// A user with their anonymous events and replays, or an anonymous id that is not linked. Can be repeated.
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
}

#[derive(Args)]
pub(super) struct Range {
    /// With --search: from this time on (2d, 2026-03-01).
    #[arg(long, visible_alias = "from", value_name = "TIME")]
    since: Option<Time>,
    /// With --search: up to this time; a date includes that day. The default is now.
    #[arg(long, value_name = "TIME")]
    to: Option<Time>,
}

impl Range {
    fn matching<'a>(&self, search: &'a str) -> anyhow::Result<Deletion<'a>> {
        let from = self.since.map(Time::resolve).transpose()?;
        let to = self.to.map(|to| to.as_end()?.resolve()).transpose()?;
        let [from_us, to_us] =
            [from, to].map(|time| time.unwrap_or_else(chrono::Utc::now).timestamp_micros());
        Ok(Deletion::Matching {
            search,
            from_us,
            to_us,
        })
    }
}

fn read_ids(file: &Path) -> Result<Vec<String>, Failure> {
    let ids = if file == Path::new("-") {
        watershed_import::read_ids(&mut std::io::stdin().lock())
    } else {
        std::fs::File::open(file).and_then(|mut file| watershed_import::read_ids(&mut file))
    };
    ids.map_err(|error| Failure::usage(&format!("{}: {error}", file.display())))
}

pub(super) async fn run(
    target: &Target,
    rows: Rows,
    range: Range,
    with_traces: bool,
    dry_run: bool,
) -> Result<Vec<UpkeepStep>, Failure> {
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
    let (flag, deletion) = match (&persons[..], &actors[..], &rows.import) {
        ([], ..) if with_traces => {
            return Err(Failure::usage("--traces needs --person or --persons-from"));
        }
        _ if let Some(search) = &rows.search => {
            ("--search", range.matching(search).map_err(Failure::Usage)?)
        }
        _ if range.since.or(range.to).is_some() => {
            return Err(Failure::usage("--since and --to need --search"));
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
        .any(String::is_empty)
    {
        return Err(Failure::usage(&format!("{flag} must not be empty")));
    }
    let client = target.connect().await?;
    if !dry_run {
        // Afterwards, nothing leads to the rows that stay. The deletion reports its own failures.
        if !persons.is_empty()
            && let Ok(counts) = client.count_deleted_by(deletion).await
        {
            note_what_stays(&counts);
        }
        return tokio::select! {
            steps = client.delete(deletion) => Ok(steps?),
            never = show_progress(&client) => match never {},
        };
    }
    let counts = client.count_deleted_by(deletion).await?;
    note_what_stays(&counts);
    let CountRowsToDeleteResponse {
        lake_rows,
        hot_rows,
        dead_letter_rows,
        ..
    } = counts;
    out::data(&format!(
        "{} rows would be deleted: {lake_rows} in the lake, {hot_rows} in the hot tier, {dead_letter_rows} in dead letters\n",
        lake_rows + hot_rows + dead_letter_rows
    ))?;
    Ok(Vec::new())
}

fn note_what_stays(counts: &CountRowsToDeleteResponse) {
    if counts.trace_rows_left > 0 {
        out::print_note(&format!(
            "{} rows of their traces name no person and stay; --traces deletes them too, but only together with the person",
            counts.trace_rows_left
        ));
    }
    if !counts.users_left.is_empty() {
        out::print_note(&format!(
            "an alias names other users, whose rows stay unless you delete them too: {}",
            text::plain(&counts.users_left.join(", "))
        ));
    }
}

/// Shows the tenant's running deletion, which is this one or one that it waits for.
async fn show_progress(client: &Client) -> Infallible {
    let mut shown = String::new();
    loop {
        tokio::time::sleep(PROGRESS_INTERVAL).await;
        let jobs = client.deletions().await.unwrap_or_default();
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
            "{started}\t{}\t{}\n",
            describe(&job),
            text::plain(&job.failed)
        ))?;
    }
    Ok(())
}
