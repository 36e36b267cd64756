//! `watershed track`, `funnel`, `cohort`, `ratio`, `sessions`, `paths`: analytics as charts or JSON.

pub(crate) mod chart;
pub(crate) mod cohort;
mod dropoff;
pub(crate) mod funnel;
pub(crate) mod paths;
mod progress;
pub(crate) mod ratio;
pub(crate) mod sessions;
pub(crate) mod track;

use clap::Args;
use watershed_client::analytics::ANY_EVENT;
use watershed_client::{Client, Coverage, EventStep};

use crate::out::{self, Failure};
use crate::time::{self, Time};
use crate::{Target, hint};

/// Flags of all analytics commands.
#[derive(Args)]
pub(crate) struct Common {
    #[command(flatten)]
    pub(crate) target: Target,
    /// From this time until now: 7d, 2026-03-01.
    #[arg(long, value_name = "TIME", conflicts_with_all = ["from", "to"])]
    since: Option<Time>,
    /// From this time on, inclusive.
    #[arg(long, value_name = "TIME")]
    from: Option<Time>,
    /// Until this time, inclusive; a date includes that day.
    #[arg(long, value_name = "TIME")]
    to: Option<Time>,
    /// SQL condition; if repeated, all must hold.
    #[arg(long = "where", value_name = "SQL")]
    filters: Vec<String>,
    /// Print the JSON of the HTTP API.
    #[arg(long)]
    json: bool,
}

/// The flag of the commands that follow actors.
#[derive(Args)]
pub(crate) struct Actor {
    /// Identity to follow: person, unlinked (actor_id, else anonymous_id), session, trace or a field [default: person].
    #[arg(long, value_name = "FIELD")]
    actor: Option<String>,
}

impl Actor {
    fn name(&self) -> String {
        self.actor.clone().unwrap_or_default()
    }
}

fn step(event: &str, filters: Vec<String>) -> EventStep {
    EventStep {
        event: event.to_owned(),
        filters,
    }
}

/// The name of a group in a chart.
fn group_name(group: Option<&str>) -> String {
    group.map_or_else(|| "(none)".to_owned(), chart::plain)
}

/// Copies the common flags into a request.
macro_rules! narrow {
    ($request:expr, $common:expr) => {{
        [$request.since, $request.from, $request.to] = $common.range().map_err(Failure::Usage)?;
        $request.timezone = crate::time::Zone::selected_name().map_err(Failure::Usage)?;
        $request.filters = $common.filters.clone();
    }};
}
pub(crate) use narrow;

impl Common {
    /// Returns `since`, `from` and `to` of the request.
    fn range(&self) -> anyhow::Result<[String; 3]> {
        let text = |time: Option<Time>| time.map_or(Ok(String::new()), Time::to_rfc3339);
        Ok(match self.since {
            Some(Time::Ago(since)) => [duration_text(since), String::new(), String::new()],
            since => [
                String::new(),
                text(since.or(self.from))?,
                text(self.to.map(Time::as_end).transpose()?)?,
            ],
        })
    }

    /// Prints a note beside a chart.
    fn note(&self, text: &str) {
        if !self.json {
            out::print_note(text);
        }
    }

    /// Names `--follow` if the range may hide what actors did later.
    fn suggest_following(&self, follows: bool) {
        if self.to.is_some() && !follows {
            self.note("events after --to are not counted; --follow counts them");
        }
    }

    /// Explains why no events with these names were found.
    async fn explain_empty(&self, client: &Client, names: &[&str]) {
        self.explain(client, "no matching events", names).await;
    }

    async fn explain(&self, client: &Client, finding: &str, names: &[&str]) {
        if !self.json && !names.is_empty() {
            out::print_note(finding);
            let names = Vec::from_iter(names.iter().copied().filter(|name| *name != ANY_EVENT));
            hint::explain_empty(client, &names).await;
        }
    }

    /// Prints the result and its coverage.
    pub(crate) fn print<T: serde::Serialize>(
        &self,
        answer: &T,
        coverage: Option<&Coverage>,
        chart: impl FnOnce(&T) -> String,
    ) -> Result<(), Failure> {
        if self.json {
            let text = serde_json::to_string(answer).map_err(anyhow::Error::from)?;
            return Ok(out::data(&format!("{text}\n"))?);
        }
        out::data(&chart(answer))?;
        if let Some(coverage) = coverage {
            let Coverage {
                hot_events,
                lake_events,
                complete_to,
                ..
            } = coverage;
            out::print_note(&format!(
                "{hot_events} events from hot, {lake_events} from the lake; complete to {}",
                time::localize(complete_to)
            ));
        }
        Ok(())
    }
}

/// Uses seconds where possible, which every release reads.
fn duration_text(duration: std::time::Duration) -> String {
    match duration.subsec_micros() {
        0 => format!("{}s", duration.as_secs()),
        _ => format!("{}us", duration.as_micros()),
    }
}
