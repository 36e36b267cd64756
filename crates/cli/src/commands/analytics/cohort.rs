//! `watershed cohort`: retention by cohort, as a heat map.

use std::fmt::Write as _;

use clap::Args;
use watershed_client::{CohortEntry, CohortRequest, CohortResponse};

use super::{Actor, Common, chart, group_name, narrow, progress, step};
use crate::out::Failure;
use crate::time;

pub(crate) const EXAMPLES: &str = "Examples:
  watershed cohort Signup Login --since 60d
  watershed cohort Signup '*' --granularity month --periods 6 --by campaign_source
  watershed cohort Signup Login --granularity day --periods 14 --rolling --json";

#[derive(Args)]
pub(crate) struct Flags {
    #[command(flatten)]
    common: Common,
    /// An actor's first event of this name makes the cohort; * is any event.
    anchor: String,
    /// Event that counts as returning; * is any event.
    activity: String,
    /// Periods that are looked at, the cohort's own included.
    #[arg(long, default_value_t = 8)]
    periods: u32,
    /// day, week or month.
    #[arg(long, default_value = "week")]
    granularity: String,
    /// Measured from each actor's own anchor: 1, 7 or 30 days.
    #[arg(long)]
    rolling: bool,
    #[command(flatten)]
    actor: Actor,
    /// ever: leave out actors with an anchor before the range; in_range: ignore earlier events.
    #[arg(long, default_value = "ever")]
    first: String,
    /// Cohorts for each value that the first anchor has.
    #[arg(long, value_name = "FIELD")]
    by: Option<String>,
    /// Select only the anchor by the range, and count activity after --to.
    #[arg(long)]
    follow: bool,
    /// SQL condition for the anchor alone.
    #[arg(long, value_name = "SQL")]
    anchor_where: Vec<String>,
    /// SQL condition for the activity alone.
    #[arg(long, value_name = "SQL")]
    activity_where: Vec<String>,
}

pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    let mut request = CohortRequest {
        anchor: Some(step(&flags.anchor, flags.anchor_where)),
        activity: Some(step(&flags.activity, flags.activity_where)),
        periods: flags.periods,
        granularity: flags.granularity,
        rolling: flags.rolling,
        actor: flags.actor.name(),
        first: flags.first,
        follow: flags.follow,
        by: flags.by.unwrap_or_default(),
        ..CohortRequest::default()
    };
    narrow!(request, flags.common);
    let client = flags.common.target.connect().await?;
    let answer = client
        .cohort("", "")
        .with_request(request)
        .on_progress(progress::update)
        .await?;
    flags
        .common
        .print(&answer, answer.coverage.as_ref(), drawn)?;
    let mut entries = answer.cohorts.iter().flat_map(|cohort| &cohort.entries);
    if entries.any(|entry| entry.incomplete) {
        flags.common.suggest_following(flags.follow);
    }
    let has_activity = answer
        .cohorts
        .iter()
        .flat_map(|cohort| &cohort.entries)
        .any(|entry| entry.share > 0.0);
    let name = if answer.cohorts.is_empty() {
        &flags.anchor
    } else {
        &flags.activity
    };
    let empty = (!has_activity).then_some(name.as_str());
    flags.common.explain_empty(&client, empty.as_slice()).await;
    Ok(())
}

/// Darker is more; a star marks an unfinished period.
fn drawn(answer: &CohortResponse) -> String {
    let mut text = String::new();
    let periods = answer
        .cohorts
        .first()
        .map_or(0, |cohort| cohort.entries.len());
    let head = (0..periods).fold(String::new(), |mut head, period| {
        write!(head, " {period:>7}").expect("invariant: a String takes every write");
        head
    });
    writeln!(text, "{:10} {:>8}{head}", "cohort", "actors")
        .expect("invariant: a String takes every write");
    let is_split = answer.cohorts.iter().any(|cohort| cohort.group.is_some());
    let mut group = None;
    for cohort in &answer.cohorts {
        if is_split && group.replace(&cohort.group) != Some(&cohort.group) {
            text += &(group_name(cohort.group.as_deref()) + "\n");
        }
        let start = time::localize(&cohort.start);
        let day = start.split('T').next().unwrap_or_default();
        let entries: String = cohort.entries.iter().map(cell).collect();
        writeln!(text, "{day:10} {:>8}{entries}", cohort.actors)
            .expect("invariant: a String takes every write");
    }
    if answer
        .cohorts
        .iter()
        .flat_map(|cohort| &cohort.entries)
        .any(|entry| entry.incomplete)
    {
        text.push_str("* not over yet, or cut off by the range\n");
    }
    text
}

fn cell(entry: &CohortEntry) -> String {
    let shade = chart::shade(entry.share);
    let star = if entry.incomplete { '*' } else { ' ' };
    format!(" {shade}{shade}{:>3.0}%{star}", entry.share * 100.0)
}
