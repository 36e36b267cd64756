//! `watershed funnel --why`: the features of the actors that left before a step.

use watershed_client::{Client, DropoffFeature, DropoffResponse, FunnelRequest};

use super::{Common, chart, progress};
use crate::out::Failure;

/// `step` counts from 1.
pub(super) async fn run(
    client: &Client,
    common: &Common,
    funnel: FunnelRequest,
    step: usize,
) -> Result<(), Failure> {
    let step = u32::try_from(step).unwrap_or(u32::MAX);
    let request = client.funnel("").with_request(funnel).dropoff(step);
    let answer = request.on_progress(progress::update).await?;
    common.print(&answer, answer.coverage.as_ref(), drawn)?;
    let missing = answer.coverage.iter().flat_map(|seen| &seen.missing_events);
    let names = Vec::from_iter(missing.map(|event| event.name.as_str()));
    common.explain_empty(client, &names).await;
    Ok(())
}

fn drawn(answer: &DropoffResponse) -> String {
    let mut text = format!("{} left, ", answer.left - answer.undecided);
    if answer.undecided > 0 {
        text.extend([
            answer.undecided.to_string(),
            " still have time, ".to_owned(),
        ]);
    }
    text.extend([answer.continued.to_string(), " went on\n".to_owned()]);
    text.extend(answer.unknowns.iter().map(|note| chart::plain(note) + "\n"));
    if answer.features.is_empty() {
        return text + "no difference was found\n";
    }
    let row = |feature: &DropoffFeature| {
        let star = if feature.significant { " *" } else { "" };
        vec![
            feature.kind.clone(),
            chart::plain(&feature.label),
            format!("{} ({})", feature.left, chart::percent(feature.left_share)),
            format!(
                "{} ({})",
                feature.continued,
                chart::percent(feature.continued_share)
            ),
            format!("{:.4}{star}", feature.p_value),
            chart::plain(feature.trace_id()),
        ]
    };
    let head = ["kind", "feature", "did not go on", "went on", "p", "trace"].map(str::to_owned);
    let rows = std::iter::once(head.into()).chain(answer.features.iter().map(row));
    text += &chart::table(&Vec::from_iter(rows));
    if answer.features.iter().any(|feature| feature.significant) {
        text += "* significant, given the number of features that were compared\n";
    } else {
        text += "chance can explain each of these\n";
    }
    if answer.is_truncated {
        text += "features with weaker evidence are left out\n";
    }
    text
}
