//! Suggestions: commands that can be pasted into a shell, and names similar to a mistyped one.

use futures::FutureExt as _;
use watershed_client::{Client, Search};
use watershed_reports::Population;
use watershed_reports::unmatched::Unmatched;
use watershed_schema::sql::literal;

use crate::{out, text};

const CONNECTION_FLAGS: [&str; 6] = [
    "--endpoint",
    "--tenant",
    "--key-file",
    "--ca-file",
    "--client-cert-file",
    "--client-key-file",
];
/// A hint is not worth a longer wait.
const LOOKUP_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(3);
const NAMES_READ: usize = 10_000;
const NAMES_SHOWN: usize = 10;

/// Returns `watershed ARGUMENTS` with the connection flags of the running command.
pub(crate) fn command(arguments: &[&str]) -> String {
    let (connection, _) = split_arguments(&CONNECTION_FLAGS);
    line(
        arguments
            .iter()
            .copied()
            .chain(connection.iter().map(String::as_str)),
    )
}

/// Returns the running `tail` command, continuing from `token`.
pub(crate) fn resume(token: &str) -> String {
    let (_, mut arguments) = split_arguments(&["--from", "--since"]);
    arguments.push("--from".to_owned());
    // Scripts take the last word. A token needs no quotes, because its `~` is never at the start.
    format!("{} {token}", line(arguments.iter().map(String::as_str)))
}

/// Separates `flags` with their values from the other arguments of this process.
fn split_arguments(flags: &[&str]) -> (Vec<String>, Vec<String>) {
    let mut is_value = false;
    let arguments = std::env::args_os()
        .skip(1)
        .map(|argument| argument.to_string_lossy().into_owned());
    arguments.partition(|argument| {
        std::mem::replace(&mut is_value, flags.contains(&argument.as_str()))
            || argument
                .split('=')
                .next()
                .is_some_and(|name| flags.contains(&name))
    })
}

fn line<'a>(arguments: impl Iterator<Item = &'a str>) -> String {
    arguments.fold("watershed".to_owned(), |line, argument| {
        let is_literal = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./:=,@+".contains(&byte);
        if !argument.is_empty() && argument.bytes().all(is_literal) {
            format!("{line} {argument}")
        } else {
            format!("{line} '{}'", argument.replace('\'', r"'\''"))
        }
    })
}

/// Returns `; did you mean NAME?` for the most similar name, or nothing.
pub(crate) fn did_you_mean<'a>(typed: &str, names: impl Iterator<Item = &'a str>) -> String {
    let typed = typed.to_lowercase();
    names
        .map(|name| {
            (
                strsim::damerau_levenshtein(&typed, &name.to_lowercase()),
                name,
            )
        })
        .min()
        .filter(|(distance, _)| *distance <= typed.len().div_ceil(3))
        .map_or_else(String::new, |(_, name)| {
            format!("; did you mean {}?", text::plain(name))
        })
}

/// Prints the note of an empty report, and whether the tenant has the events that it is made of.
pub(crate) async fn nothing(client: &Client, note: &str, population: Population) {
    out::print_note(note);
    let sql = population.newest_sql();
    let newest = tokio::time::timeout(Population::DEADLINE, client.query_as::<(i64,)>(&sql, ()));
    if let Ok(Ok(rows)) = newest.await {
        out::print_note(&population.explain(rows.first().map(|row| row.0)));
    }
}

/// Prints the term of a search that no event of its range matches, and a similar one that some do.
pub(crate) async fn unmatched(client: &Client, search: &Search) {
    let bounds = [(">=", &search.from), ("<=", &search.to)].map(|(side, time)| match time {
        Some(time) => format!("timestamp {side} {}", literal(time)),
        None => "true".to_owned(),
    });
    let run = |sql: String| async move { client.query(&sql).await.ok() }.boxed();
    let (mut known, range) = (Unmatched::default(), bounds.join(" AND "));
    let all = known.find(&search.text, &range, &run);
    tokio::time::timeout(LOOKUP_TIMEOUT, all).await.ok();
    if let Some(note) = known.note() {
        out::print_note(&text::plain(&note));
    }
}

/// Explains an empty result: which of the `wanted` event names do not exist, and which do.
pub(crate) async fn explain_empty(client: &Client, wanted: &[&str]) {
    let sql = format!(
        "SELECT event_name, count(*) FROM events GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT {NAMES_READ}"
    );
    let lookup = tokio::time::timeout(LOOKUP_TIMEOUT, client.query_as::<(String, u64)>(&sql, ()));
    let Ok(Ok(names)) = lookup.await else { return };
    if names.is_empty() {
        return out::print_note(&format!(
            "this tenant has no events; send samples with:  {}",
            command(&["send"])
        ));
    }
    for wanted in wanted.iter().filter(|name| !name.is_empty()) {
        match names.iter().find(|(name, _)| name == wanted) {
            Some((_, count)) => out::print_note(&format!(
                "{count} events named {wanted} exist; check the time range and conditions"
            )),
            None if names.len() == NAMES_READ => {}
            None => {
                let suggestion = did_you_mean(wanted, names.iter().map(|(name, _)| name.as_str()));
                out::print_note(&format!("no event is named {wanted}{suggestion}"));
            }
        }
    }
    let frequent: Vec<String> = (names.iter().take(NAMES_SHOWN))
        .map(|(name, count)| format!("{} ({count})", text::fit(&text::plain(name), 60).trim_end()))
        .collect();
    out::print_note(&format!(
        "most frequent event names: {}",
        frequent.join(", ")
    ));
}
