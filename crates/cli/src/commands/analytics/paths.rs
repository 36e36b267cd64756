//! `watershed paths`: the most frequent sequences of events after or before an event.

use clap::Args;
use watershed_client::{EventPath, PathsRequest, PathsResponse};

use super::{Actor, Common, chart, duration_text, narrow, progress, step};
use crate::out::Failure;
use crate::time;

pub(crate) const EXAMPLES: &str = "Examples:
  watershed paths Signup --since 7d
  watershed paths Purchase --before --depth 5
  watershed paths page_view --event-where \"http_path = '/pricing'\" --label http_path --where \"event_type = 'page'\"";

#[derive(Args)]
pub(crate) struct Flags {
    #[command(flatten)]
    common: Common,
    /// Name of the event that the paths begin with; * is any event.
    event: String,
    /// SQL condition for that event alone.
    #[arg(long, value_name = "SQL")]
    event_where: Vec<String>,
    /// Show the paths that lead to the event.
    #[arg(long)]
    before: bool,
    /// Events in a path, besides the given one.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    depth: u32,
    /// Paths to show.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    /// Field that names an event in a path [default: event_name].
    #[arg(long, value_name = "FIELD")]
    label: Option<String>,
    /// Longest pause within a session.
    #[arg(long, value_name = "DURATION", default_value = "30m", value_parser = time::duration)]
    gap: std::time::Duration,
    #[command(flatten)]
    actor: Actor,
}

pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    let mut request = PathsRequest {
        event: Some(step(&flags.event, flags.event_where)),
        direction: if flags.before { "before" } else { "after" }.to_owned(),
        depth: flags.depth,
        limit: flags.limit,
        gap: duration_text(flags.gap),
        label: flags.label.unwrap_or_default(),
        actor: flags.actor.name(),
        ..PathsRequest::default()
    };
    narrow!(request, flags.common);
    let client = flags.common.target.connect().await?;
    let paths = client.paths("").with_request(request);
    let answer = paths.on_progress(progress::update).await?;
    (flags.common).print(&answer, answer.coverage.as_ref(), drawn)?;
    let listed: u64 = answer.paths.iter().map(|path| path.sessions).sum();
    if listed < answer.sessions {
        let others = answer.sessions - listed;
        (flags.common).note(&format!(
            "{others} more sessions took rarer paths; raise --limit"
        ));
    }
    let empty = answer.paths.is_empty().then_some(flags.event.as_str());
    flags.common.explain_empty(&client, empty.as_slice()).await;
    Ok(())
}

fn drawn(answer: &PathsResponse) -> String {
    let row = |path: &EventPath| {
        let labels = chart::plain(&path.labels.join(" → "));
        vec![
            path.sessions.to_string(),
            chart::percent(path.share),
            labels,
        ]
    };
    let head = ["sessions", "share", "path"].map(str::to_owned).into();
    chart::table(&Vec::from_iter(
        std::iter::once(head).chain(answer.paths.iter().map(row)),
    ))
}
