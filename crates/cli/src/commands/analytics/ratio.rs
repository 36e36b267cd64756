//! `watershed ratio`: events of one kind for each of another.

use clap::Args;
use watershed_client::RatioRequest;

use super::{Common, chart, narrow, progress, step};
use crate::out::Failure;

pub(crate) const EXAMPLES: &str = "Examples:
  watershed ratio Purchase Signup --since 7d";

#[derive(Args)]
pub(crate) struct Flags {
    #[command(flatten)]
    common: Common,
    /// Name of the events that are divided.
    a: String,
    /// Name of the events that they are divided by.
    b: String,
}

pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    let mut request = RatioRequest {
        a: Some(step(&flags.a, Vec::new())),
        b: Some(step(&flags.b, Vec::new())),
        ..RatioRequest::default()
    };
    narrow!(request, flags.common);
    let client = flags.common.target.connect().await?;
    let answer = client
        .ratio("", "")
        .with_request(request)
        .on_progress(progress::update)
        .await?;
    let names = [chart::plain(&flags.a), chart::plain(&flags.b)];
    flags
        .common
        .print(&answer, answer.coverage.as_ref(), |answer| {
            let [a, b] = &names;
            let counts = [
                (a.clone(), Some(answer.a as f64)),
                (b.clone(), Some(answer.b as f64)),
            ];
            let value = match answer.b {
                0 => "unknown".to_owned(),
                _ => answer.value.to_string(),
            };
            format!("{}{a} / {b} = {value}\n", chart::bars(&counts))
        })?;
    let counts = [(flags.a.as_str(), answer.a), (flags.b.as_str(), answer.b)];
    let empty: Vec<_> = counts
        .iter()
        .filter(|(_, count)| *count == 0)
        .map(|(name, _)| *name)
        .collect();
    flags.common.explain_empty(&client, empty.as_slice()).await;
    Ok(())
}
