//! `watershed lake`: contents, dead letters, maintenance and deletion.

mod contents;
mod dead_letters;
mod deletion;

use clap::{Args, Subcommand};
use watershed_client::UpkeepStep;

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
  watershed lake delete --tenant acme --person user-17 --person user-18
  watershed lake delete --tenant acme --search 'service:checkout level:debug' --since 2d --dry-run
  watershed lake delete --tenant acme --text sk_live_4f9Qx --dry-run
  watershed lake deletions --tenant acme";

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
    /// Run retention, compaction, snapshot expiry and orphan cleanup now. They also run automatically, but then a retention that a policy has shortened waits a day.
    Maintain {
        #[command(flatten)]
        target: Target,
        /// Only list orphan files.
        #[arg(long)]
        dry_run: bool,
    },
    /// Delete the rows of a tenant, of persons, of actors, of an import, of a search or with a text. Their files are removed after `lake.snapshot_retention`.
    Delete(Box<deletion::Flags>),
    /// List a tenant's unfinished deletions, or cancel one.
    Deletions {
        #[command(flatten)]
        target: Target,
        /// End the deletion with this id. The rows that it has removed do not come back.
        #[arg(long, value_name = "ID")]
        cancel: Option<String>,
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

pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    match flags.what {
        What::Contents(what) => contents::run(what).await,
        What::DeadLetters(dead_letters) => dead_letters::run(dead_letters).await,
        What::Delete(flags) => print_steps(&deletion::run(*flags).await?),
        What::Deletions { target, cancel } => match cancel {
            Some(id) => print_steps(&target.connect().await?.cancel_deletion(&id).await?),
            None => deletion::list(&target).await,
        },
        What::MoveCatalog {
            warehouse,
            settings,
        } => {
            let config = settings.load_storage()?;
            for file in watershed_storage::move_catalog(&config, &warehouse).await? {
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
