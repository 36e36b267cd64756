//! `watershed lake dead-letters`: rows that the lake refused.

use std::fmt::Write as _;

use chrono::SecondsFormat;
use clap::{Args, Subcommand};
use watershed_client::{DeadLetter, DeadLetterRow};

use crate::Target;
use crate::out::{self, Failure};
use crate::text::plain;

#[derive(Subcommand)]
pub(super) enum Action {
    /// List dead letters with their reasons.
    List {
        #[command(flatten)]
        target: Target,
    },
    /// Show a dead letter and its rows.
    Show {
        #[command(flatten)]
        target: Target,
        /// A name from `list`.
        name: String,
        /// Maximum number of rows.
        #[arg(long, default_value_t = 100)]
        limit: u32,
    },
    /// Write dead letters to the lake. Repeating this adds no duplicates.
    Replay {
        #[command(flatten)]
        target: Target,
        /// Names from `list`. Default: all.
        names: Vec<String>,
    },
    /// Delete dead letters permanently.
    Purge {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        which: Which,
    },
}

#[derive(Args)]
#[group(required = true, multiple = false)]
pub(super) struct Which {
    /// Names from `list`.
    names: Vec<String>,
    /// All dead letters.
    #[arg(long)]
    all: bool,
}

pub(super) async fn run(dead_letters: Action) -> Result<(), Failure> {
    match dead_letters {
        Action::List { target } => list(&target).await,
        Action::Show {
            target,
            name,
            limit,
        } => show(&target, &name, limit).await,
        Action::Replay { target, names } => replay(&target, names).await,
        Action::Purge { target, which } => purge(&target, which).await,
    }
}

async fn list(target: &Target) -> Result<(), Failure> {
    let dead_letters = target.connect().await?.dead_letters().await?;
    if dead_letters.is_empty() {
        out::print_note("no dead letters");
    }
    let text = dead_letters
        .iter()
        .fold(String::new(), |mut text, dead_letter| {
            let DeadLetter {
                name,
                rows,
                attempts,
                reason,
                ..
            } = dead_letter;
            let reason = plain(reason);
            let (since, tenants) = (since(dead_letter), tenants(dead_letter));
            write(
                &mut text,
                format_args!(
                    "{name}\t{rows} rows\t{tenants}\t{since}\t{attempts} attempts\t{reason}\n"
                ),
            );
            text
        });
    Ok(out::data(&text)?)
}

async fn show(target: &Target, name: &str, limit: u32) -> Result<(), Failure> {
    let found = target.connect().await?.dead_letter(name, limit).await?;
    let dead_letter = found.letter.unwrap_or_default();
    let DeadLetter {
        name,
        rows,
        attempts,
        reason,
        file,
        shard,
        from_seq_inclusive,
        to_seq_exclusive,
        ..
    } = &dead_letter;
    let mut text = String::new();
    for (key, value) in [
        ("name", name.clone()),
        ("reason", plain(reason)),
        ("attempts", attempts.to_string()),
        ("since", since(&dead_letter)),
        (
            "run",
            format!("shard {shard}, {from_seq_inclusive} to {to_seq_exclusive}"),
        ),
        ("rows", rows.to_string()),
        ("tenants", tenants(&dead_letter)),
        ("file", file.clone()),
    ] {
        write(&mut text, format_args!("{key}\t{value}\n"));
    }
    for DeadLetterRow {
        seq,
        tenant,
        event,
        damage,
    } in &found.rows
    {
        let shown = plain(if damage.is_empty() { event } else { damage });
        write(&mut text, format_args!("{seq}\t{tenant}\t{shown}\n"));
    }
    Ok(out::data(&text)?)
}

async fn replay(target: &Target, names: Vec<String>) -> Result<(), Failure> {
    let replayed = target.connect().await?.replay_dead_letters(names).await?;
    outcomes(
        replayed
            .into_iter()
            .map(|one| (one.name, "in the lake".to_owned(), one.refused))
            .collect(),
    )
}

async fn purge(target: &Target, Which { names, all }: Which) -> Result<(), Failure> {
    let names = if all { vec!["*".to_owned()] } else { names };
    let purged = target.connect().await?.purge_dead_letters(names).await?;
    outcomes(
        purged
            .into_iter()
            .map(|one| (one.name, format!("{} rows are gone", one.rows), one.refused))
            .collect(),
    )
}

/// Prints each name with its result or its error.
fn outcomes(outcomes: Vec<(String, String, String)>) -> Result<(), Failure> {
    for (name, done, refused) in &outcomes {
        out::data(&format!(
            "{name}\t{}\n",
            if refused.is_empty() { done } else { refused }
        ))?;
    }
    let refused = outcomes
        .iter()
        .filter(|(_, _, refused)| !refused.is_empty())
        .count();
    if refused > 0 {
        Err(Failure::refused(&format!(
            "{refused} of {} were refused",
            outcomes.len()
        )))
    } else {
        Ok(())
    }
}

fn since(dead_letter: &DeadLetter) -> String {
    crate::time::format_micros(dead_letter.since_us, SecondsFormat::Secs)
}

/// The log keeps a limited number of tenant names.
fn tenants(dead_letter: &DeadLetter) -> String {
    dead_letter.tenants.join(",")
}

fn write(text: &mut String, what: std::fmt::Arguments<'_>) {
    text.write_fmt(what)
        .expect("invariant: a String takes every write");
}
