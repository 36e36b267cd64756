//! Checks text and names for private terms, dated prose and dead links.

use std::path::Path;

/// Terms to avoid, and the standard ones.
const TERMS: &[(&str, &str)] = &[
    ("said", "response, message, output"),
    ("told", "sent, reported"),
    ("upkeep", "maintenance"),
    ("doomed", "delete filter"),
    ("face", "API, protocol"),
    ("faces", "APIs, protocols"),
    ("door", "endpoint, ingestion"),
    ("doors", "endpoints"),
    ("asker", "client"),
    ("stands", "is, position"),
    ("lies", "is, location"),
    ("room", "space, capacity, crate"),
    ("hangs up", "disconnects, cancels"),
    ("by hand", "manually"),
    ("letter", "dead letter"),
    ("questions", "requests, queries"),
    ("nobody", "no client, no node"),
    ("somebody", "another client, another node"),
    ("everybody", "all clients, all nodes"),
    ("anew", "again"),
    ("for good", "permanently"),
    ("for ever", "indefinitely"),
];
/// Released names that must stay.
const RELEASED: &[&str] = &[
    "UpkeepStep",
    "upkeep_deadline",
    "watershed_upkeep_",
    "oneof said",
    "Response told",
    "Said::",
    "::Said",
    "Told(",
    "response.said",
    "said: Some",
    "DeadLetter letter",
    " letter: Some",
    "found.letter",
];
/// Standard phrases that contain one of the terms.
const PHRASES: &[&str] = &["dead letter", "letter case", "escaped letter"];
/// Ends a line that has to use a released name or another program's term.
const EXEMPT: &str = "tidy: allow";
const VAGUE_OPENINGS: &[&str] = &["Who ", "What ", "How "];
const DIARY: &[&str] = &[
    "used to be",
    "since then",
    "last session",
    "tonight",
    "the day before",
];

/// Returns one line for each violation in a file.
pub(super) fn violations(root: &Path, name: &str, text: &str) -> Vec<String> {
    let mut found = Vec::new();
    let (mut in_comment, mut in_fence) = (false, false);
    for (number, line) in (1..)
        .zip(text.lines())
        .filter(|(_, line)| !line.contains(EXEMPT))
    {
        let mut report = |problem: String| found.push(format!("{name}:{number}: {problem}"));
        let words = words(
            &RELEASED
                .iter()
                .fold(line.to_owned(), |line, name| line.replace(name, " ")),
        );
        let words = PHRASES
            .iter()
            .fold(words, |words, phrase| words.replace(phrase, ""));
        let has = |phrase: &str| words.contains(phrase) && words.contains(&format!(" {phrase} "));
        for (term, standard) in TERMS.iter().filter(|(term, _)| has(term)) {
            report(format!("instead of `{term}`, use: {standard}"));
        }
        let comment = line
            .trim_start()
            .strip_prefix("//")
            .map(|rest| rest.trim_start_matches(['/', '!', ' ']));
        if !in_comment
            && comment.is_some_and(|text| VAGUE_OPENINGS.iter().any(|word| text.starts_with(word)))
        {
            report("start the comment with its subject or a verb".to_owned());
        }
        in_comment = comment.is_some();
        in_fence ^= line.starts_with("```");
        if name.ends_with(".md") && !in_fence && !line.starts_with("    ") {
            let prose: String = line.split('`').step_by(2).collect();
            if has_date(&prose) || DIARY.iter().any(|phrase| has(phrase)) {
                report("docs describe the present; history belongs in git".to_owned());
            }
            let links = prose
                .split("](")
                .skip(1)
                .filter_map(|rest| rest.split(')').next());
            for link in
                links.filter(|link| !link.contains("://") && !resolves(&root.join(name), link))
            {
                report(format!("dead link {link}"));
            }
        }
    }
    found
}

/// Lower-case words between spaces; identifiers are split at `_` and at capitals.
fn words(line: &str) -> String {
    let (mut words, mut previous) = (" ".to_owned(), ' ');
    for character in line.chars() {
        if !character.is_alphanumeric() || (previous.is_lowercase() && character.is_uppercase()) {
            words.push(' ');
        }
        if character.is_alphanumeric() {
            words.push(character.to_ascii_lowercase());
        }
        previous = character;
    }
    words + " "
}

fn has_date(prose: &str) -> bool {
    let shape = prose.replace(|character: char| character.is_ascii_digit(), "0");
    shape
        .match_indices("0000-00-00")
        .any(|(at, _)| prose[at..].starts_with("20"))
}

pub(super) fn resolves(page: &Path, link: &str) -> bool {
    let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if path.is_empty() {
        page.to_owned()
    } else {
        page.with_file_name(path)
    };
    let is_anchor = |heading: &str| {
        let kept = heading.replace(
            |character: char| !character.is_alphanumeric() && !" -_".contains(character),
            "",
        );
        heading.starts_with('#') && kept.trim().replace(' ', "-").to_lowercase() == anchor
    };
    match anchor {
        "" => target.exists(),
        _ => std::fs::read_to_string(target).is_ok_and(|text| text.lines().any(is_anchor)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terms_dates_and_dead_links_are_found() {
        for (name, text, expected) in [
            ("a.rs", "struct PeerDoomed { was_told: bool }", 2),
            ("a.rs", "let interface = UpkeepStep::default();", 0),
            ("a.rs", "let letter = dead_letter(DeadLetter);", 1),
            ("a.rs", "let dead_letter = DeadLetter::default();", 0),
            ("a.rs", "/// What a node needs.", 1),
            ("a.md", "Measured on 2026-11-27.", 1),
            (
                "a.md",
                "Use `--from 2026-11-27`; see [this](README.md#watershed).",
                0,
            ),
            ("a.md", "[a](missing.md) and [b](README.md#missing)", 2),
        ] {
            assert_eq!(
                violations(&crate::root(), name, text).len(),
                expected,
                "{text}"
            );
        }
    }
}
