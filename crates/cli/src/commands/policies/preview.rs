//! The preview of a policy, and the confirmation that follows it.

use std::time::Duration;

use watershed_client::{Loss, Policies, PolicyChange, PolicyPreview, RulePreview};

use crate::out::{self, Failure};
use crate::{loss, text};

/// With `--yes`, no person waits for the counts.
const COUNTING_DEADLINE: Duration = Duration::from_secs(30);

/// Prints the preview, and fails unless the change may be made. `action` is such as "stored".
pub(super) async fn confirm(
    policies: &Policies,
    file: &str,
    action: &str,
    has_yes: bool,
) -> Result<(), Failure> {
    let preview = match read(policies, file, has_yes).await {
        Ok(preview) => preview,
        Err(error) if has_yes => {
            // If the file has a mistake, storing it fails too.
            out::print_note(&format!("there is no preview: {error}"));
            return Ok(());
        }
        Err(error) => return Err(error.into()),
    };
    show(&preview)?;
    let reason = if !preview.warnings.is_empty() {
        "the file may be a mistake"
    } else if preview.adds_loss && !out::is_interactive() {
        "this change loses data"
    } else if preview.adds_loss || !preview.changes.is_empty() {
        return loss::confirm("Make this change?", has_yes).await;
    } else {
        return Ok(());
    };
    match has_yes {
        true => Ok(()),
        false => Err(Failure::refused(&format!(
            "{reason}, so nothing was {action}; repeat the command with --yes"
        ))),
    }
}

/// A limit must not wait for queries over a tenant that floods the cluster.
async fn read(
    policies: &Policies,
    file: &str,
    has_yes: bool,
) -> Result<PolicyPreview, watershed_client::Error> {
    let brief = policies.changes(file).await?;
    if !brief.changes.is_empty() && brief.changes.iter().all(|change| change.kind == "limit") {
        return Ok(brief);
    }
    let deadline = if has_yes {
        COUNTING_DEADLINE
    } else {
        Duration::MAX
    };
    let reason = match tokio::time::timeout(deadline, policies.preview(file)).await {
        Ok(Ok(preview)) => return Ok(preview),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("no result after {} s", COUNTING_DEADLINE.as_secs()),
    };
    out::print_note(&format!("the stored events could not be counted: {reason}"));
    Ok(brief)
}

pub(super) fn show(preview: &PolicyPreview) -> Result<(), Failure> {
    let print = |headline: String, rows: Option<&Loss>| {
        let details = rows.map(loss::describe).unwrap_or_default();
        out::data(&format!("{}\n{details}", text::plain(&headline)))
    };
    for change in &preview.changes {
        print(changed(change), None)?;
    }
    // A node of release 0.1.3 reports no changes.
    if preview.changes.is_empty() && !preview.adds_loss {
        out::data("no change of the effective policy is reported\n")?;
    }
    for rule in &preview.rules {
        print(effect(rule, preview.events), rule.loss.as_ref())?;
    }
    for one in &preview.retention {
        let headline = format!(
            "retention of {} in {}: {} deletes up to {} stored events",
            one.event_type, one.tenant, one.retention, one.events
        );
        print(headline, one.loss.as_ref())?;
    }
    for wait in &preview.waits {
        print(wait.description.clone(), None)?;
    }
    for warning in &preview.warnings {
        out::print_note(&format!("warning: {warning}"));
    }
    Ok(())
}

fn changed(change: &PolicyChange) -> String {
    let (subject, before, after) = (&change.subject, &change.before, &change.after);
    if before.is_empty() {
        format!("{subject} is new: {after}")
    } else if after.is_empty() {
        format!("{subject} no longer applies: {before}")
    } else {
        format!("{subject} changes from `{before}` to `{after}`")
    }
}

fn effect(rule: &RulePreview, events: u64) -> String {
    let effect = match &rule.loss {
        Some(loss) if rule.removes => format!(" and changes {}", loss.rows),
        None if rule.dropped == 0 => String::new(),
        _ => format!(" and drops {}", rule.dropped),
    };
    let mut line = format!(
        "rule \"{}\": matches {}{effect} of the {events} events of the last 24 hours",
        rule.name, rule.matched
    );
    if rule.loss.is_some() && rule.examined < rule.matched {
        line += &format!("; only {} of the matches were examined", rule.examined);
    }
    if !rule.columns.is_empty() {
        line += &format!("; it changes {}", rule.columns.join(", "));
    }
    if !rule.removed_fields.is_empty() {
        line += &format!(
            "; warning: its real effect is unknown, because it depends on what the current policy has removed from these events: {}",
            rule.removed_fields.join(", ")
        );
    }
    line
}
