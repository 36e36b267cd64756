//! `watershed lake`: contents, dead letters, maintenance and deletion.

mod contents;
mod dead_letters;

use clap::{Args, Subcommand};
use watershed_client::{CountRowsToDeleteResponse, Deletion, UpkeepStep};

use super::settings;
use crate::Target;
use crate::out::{self, Failure};

pub(crate) const EXAMPLES: &str = "Examples:
  watershed lake stats
  watershed lake stats --table events_acme
  watershed lake snapshots --json
  watershed lake files --partition hour=2026-11-26
  watershed lake dead-letters list
  watershed lake dead-letters show 0-32769-65537
  watershed lake dead-letters replay
  watershed lake dead-letters purge 0-32769-65537
  watershed lake maintain --dry-run
  watershed lake delete --tenant acme --person user-17 --dry-run
  watershed lake delete --tenant acme --person user-17";

#[derive(Args)]
pub(crate) struct Flags {
    #[command(subcommand)]
    what: What,
}

#[derive(Subcommand)]
enum What {
    #[command(flatten)]
    Contents(contents::Contents),
    /// Manage rows that the lake refused. Queries do not see them until they are replayed.
    #[command(subcommand)]
    DeadLetters(dead_letters::Action),
    /// Run compaction, snapshot expiry and orphan cleanup now. They also run automatically.
    Maintain {
        #[command(flatten)]
        target: Target,
        /// Only list orphan files.
        #[arg(long)]
        dry_run: bool,
    },
    /// Delete the rows of a tenant, a person, an actor or an import. Their files are removed after `lake.snapshot_retention`.
    Delete {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        rows: Rows,
        /// Only count the rows.
        #[arg(long)]
        dry_run: bool,
    },
    /// Move the tables from the configured REST catalog to the cluster's own. Stop all nodes first.
    MoveCatalog {
        /// The `lake.warehouse` of the new settings, such as `s3://BUCKET/PREFIX`.
        #[arg(value_name = "URL")]
        warehouse: String,
        #[command(flatten)]
        settings: settings::Flags,
    },
}

/// Without any of these: all rows of the tenant.
#[derive(Args)]
#[group(multiple = false)]
struct Rows {
    /// A user with their anonymous events and replays, or an anonymous id that is not linked.
    #[arg(long, value_name = "ID")]
    person: Option<String>,
    /// The rows with this `actor_id` or `anonymous_id`, without following links.
    #[arg(long, value_name = "ID")]
    actor: Option<String>,
    /// The rows of an import, as `watershed import --list` names it.
    #[arg(long, value_name = "NAME")]
    import: Option<String>,
}

pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    match flags.what {
        What::Contents(what) => contents::run(what).await,
        What::DeadLetters(dead_letters) => dead_letters::run(dead_letters).await,
        What::Delete {
            target,
            rows,
            dry_run,
        } => delete(&target, &rows, dry_run).await,
        What::MoveCatalog {
            warehouse,
            settings,
        } => {
            let config = settings.load_storage()?;
            for file in Box::pin(watershed_storage::move_catalog(&config, &warehouse)).await? {
                out::data(&format!("{file}\n"))?;
            }
            out::print_note(&format!(
                "start the nodes with lake.warehouse = {warehouse:?} and without the REST settings"
            ));
            Ok(())
        }
        What::Maintain { target, dry_run } => {
            print_steps(&target.connect().await?.maintain(dry_run).await?)
        }
    }
}

async fn delete(target: &Target, rows: &Rows, dry_run: bool) -> Result<(), Failure> {
    if target.tenant.is_none() {
        return Err(Failure::usage(
            "--tenant must be given: there is no default for deletion",
        ));
    }
    let (flag, id, deletion) = match (&rows.person, &rows.actor, &rows.import) {
        (Some(id), ..) => ("--person", Some(id), Deletion::Person(id)),
        (_, Some(id), _) => ("--actor", Some(id), Deletion::Actor(id)),
        (.., Some(name)) => ("--import", Some(name), Deletion::Import(name)),
        _ => ("", None, Deletion::All),
    };
    if id.is_some_and(String::is_empty) {
        return Err(Failure::usage(&format!("{flag} must not be empty")));
    }
    let client = target.connect().await?;
    if !dry_run {
        return print_steps(&client.delete(deletion).await?);
    }
    let CountRowsToDeleteResponse {
        lake_rows,
        hot_rows,
        dead_letter_rows,
    } = client.count_deleted_by(deletion).await?;
    out::data(&format!(
        "{} rows would be deleted: {lake_rows} in the lake, {hot_rows} in the hot tier, {dead_letter_rows} in dead letters\n",
        lake_rows + hot_rows + dead_letter_rows
    ))?;
    Ok(())
}

/// Prints one line for each step, followed by its file names.
fn print_steps(steps: &[UpkeepStep]) -> Result<(), Failure> {
    for step in steps {
        let UpkeepStep {
            job,
            snapshots_removed,
            files_removed,
            files_added,
            rows_removed,
            bytes_removed,
            ..
        } = step;
        out::data(&format!(
            "{job}\t{snapshots_removed} snapshots\t{files_removed} files removed\t{files_added} added\t{rows_removed} rows removed\t{bytes_removed} bytes\t{}\n",
            step.failed
        ))?;
        step.names
            .iter()
            .try_for_each(|name| out::data(&format!("  {name}\n")))?;
    }
    let failed = steps.iter().filter(|step| !step.failed.is_empty()).count();
    if failed > 0 {
        Err(Failure::refused(&format!(
            "{failed} of {} rounds failed",
            steps.len()
        )))
    } else {
        Ok(())
    }
}
