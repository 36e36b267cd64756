//! The text of a deletion's preview.

use std::collections::BTreeMap;

use watershed_client::{Column, DeletionPreview, PersonRows, SharedRows};

use crate::{loss, out, text};

/// The ids without rows that the preview names. A dry run names all.
const UNMATCHED_MAX: usize = 20;
/// Fewer than a node sends of shared ids and their persons, so that it is known whether there are more.
const SHARED_MAX: usize = 9;

/// Only the total of a dry run is data.
pub(super) fn show(preview: &DeletionPreview, is_dry_run: bool) -> std::io::Result<()> {
    let counts = preview.counts.clone().unwrap_or_default();
    let (lake, hot, dead) = (counts.lake_rows, counts.hot_rows, counts.dead_letter_rows);
    let total = format!(
        "{} rows would be deleted: {lake} in the lake, {hot} in the hot tier, {dead} in dead letters",
        lake + hot + dead
    );
    match is_dry_run {
        true => out::data(&format!("{total}\n"))?,
        false => out::print_note(&total),
    }
    let details = preview.loss.as_ref().map(loss::describe);
    details
        .unwrap_or_default()
        .lines()
        .for_each(out::print_note);
    if !preview.persons.is_empty() {
        out::print_note(&whose(&preview.persons, lake + hot));
    }
    for rows in &preview.shared {
        out::print_note(&shared(rows));
    }
    show_ids_without_rows(
        preview,
        if is_dry_run {
            usize::MAX
        } else {
            UNMATCHED_MAX
        },
    );
    if !preview.text_found.is_empty() {
        let columns = columns(&preview.text_found);
        out::print_note(&format!("the text is in these columns: {columns}"));
    }
    if !preview.text_left.is_empty() {
        out::print_note(&format!(
            "the text stays in rows that the search does not select, in these columns: {}; --text deletes every row that has it",
            columns(&preview.text_left)
        ));
    }
    if is_dry_run && !preview.needs_confirmation.is_empty() {
        let doubt = &preview.needs_confirmation;
        out::print_note(&format!("the search needs --yes: {doubt}"));
    }
    if counts.trace_rows_left > 0 {
        out::print_note(&format!(
            "{} rows of their traces name no person and stay; --traces deletes them too, but only together with the person",
            counts.trace_rows_left
        ));
    }
    if !counts.users_left.is_empty() {
        out::print_note(&format!(
            "an alias names other users, whose rows stay unless you delete them too: {}",
            text::plain(&counts.users_left.join(", "))
        ));
    }
    Ok(())
}

fn show_ids_without_rows(preview: &DeletionPreview, shown: usize) {
    let (unmatched, linked) = (&preview.unmatched_ids, &preview.linked_ids);
    if !unmatched.is_empty() {
        let (count, ids) = (unmatched.len(), quoted(unmatched, shown));
        out::print_note(&format!("no row has {count} of the ids: {ids}"));
    }
    if !linked.is_empty() {
        let owners = (linked.iter()).map(|(id, user)| format!("{id:?} of {user:?}"));
        out::print_note(&format!(
            "{} of the ids select nothing, because they are anonymous ids of a user: {}; --person takes the user, and --actor the rows of the id",
            linked.len(),
            list(owners, shown)
        ));
    }
}

fn whose(persons: &[PersonRows], total: u64) -> String {
    let mut parts = Vec::from_iter(persons.iter().map(|one| match one.person.as_str() {
        "" => format!("without a person ({})", one.rows),
        person => format!("{person:?} ({})", one.rows),
    }));
    let rest = total.saturating_sub(persons.iter().map(|one| one.rows).sum());
    parts.extend((rest > 0).then(|| format!("others ({rest})")));
    format!("whose rows go: {}", parts.join(", "))
}

fn shared(rows: &SharedRows) -> String {
    let fate = match Column::from_name(&rows.column) {
        _ if rows.are_deleted => {
            "without a user go with the first user of their anonymous id, which others have too"
        }
        Some(Column::AnonymousId) => "stay, because their anonymous id belongs to another person",
        Some(Column::SessionId) => "name no person and stay, because others share their session",
        _ => "name no person and stay, because others share their trace",
    };
    format!(
        "{} rows {fate}; {}: {}; other persons: {}",
        rows.rows,
        text::plain(&rows.column),
        quoted(&rows.ids, SHARED_MAX),
        quoted(&rows.persons, SHARED_MAX)
    )
}

fn columns(rows: &BTreeMap<String, u64>) -> String {
    let columns = rows.iter().map(|(name, rows)| format!("{name} ({rows})"));
    text::plain(&list(columns, usize::MAX))
}

/// The escapes show what looks equal, such as a character with a combining mark.
fn quoted(ids: &[String], shown: usize) -> String {
    list(ids.iter().map(|id| format!("{id:?}")), shown)
}

fn list(items: impl ExactSizeIterator<Item = String>, shown: usize) -> String {
    let rest = (items.len() > shown).then(|| "…".to_owned());
    Vec::from_iter(items.take(shown).chain(rest)).join(", ")
}
