//! The preview of a deletion, a rule or a retention, and the question that follows it.

use watershed_client::Loss;

use crate::out::{self, Failure};
use crate::text;

/// The indented lines that follow a headline with the total: rows by type and service, and examples.
pub(crate) fn describe(loss: &Loss) -> String {
    let kind = |event_type: &str, service: &str| match service {
        "" => text::plain(event_type),
        _ => text::plain(&format!("{event_type} of {service}")),
    };
    let width = loss.rows.to_string().len();
    let line = |rows: u64, errors: u64, kind: &str| match errors {
        0 => format!("  {rows:>width$}  {kind}\n"),
        _ => format!("  {rows:>width$}  {kind}, {errors} of them errors\n"),
    };
    let (mut lines, mut rows, mut errors) = (String::new(), loss.rows, loss.errors);
    for group in &loss.groups {
        lines += &line(
            group.rows,
            group.errors,
            &kind(&group.event_type, &group.service),
        );
        rows = rows.saturating_sub(group.rows);
        errors = errors.saturating_sub(group.errors);
    }
    if rows > 0 {
        lines += &line(rows, errors, "others");
    }
    for example in &loss.examples {
        let time = chrono::DateTime::from_timestamp_micros(example.timestamp_us);
        lines += &format!(
            "  for example {} {}{}: {}\n",
            time.unwrap_or_default().format("%FT%TZ"),
            kind(&example.event_type, &example.service),
            if example.is_error { " (error)" } else { "" },
            text::plain(&example.text)
        );
    }
    lines
}

/// Asks on a terminal, unless `--yes` was given. A script is not asked.
pub(crate) async fn confirm(question: &str, has_yes: bool) -> Result<(), Failure> {
    if has_yes || !out::is_interactive() || out::confirm(question).await {
        return Ok(());
    }
    Err(Failure::refused("not confirmed; nothing was changed"))
}
