//! The sentence that says what an alert is about, unless its rule has a `summary` of its own.

use watershed_panels::{Labels, QueryKind};

use crate::rule::{Rule, Source};

/// The fields of a service and of its environment, each with its short name.
const NAMED: [[&str; 2]; 2] = [["service_name", "service"], ["resource_ns", "env"]];
const UNITS: [(&str, i64); 4] = [
    ("day", 86_400_000),
    ("hour", 3_600_000),
    ("minute", 60_000),
    ("second", 1_000),
];

fn length(ms: i64) -> String {
    let (unit, size) = (UNITS.into_iter().find(|(_, size)| ms % size == 0)).unwrap_or(UNITS[3]);
    match ms / size {
        1 => format!("1 {unit}"),
        count => format!("{count} {unit}s"),
    }
}

/// The service and the environment to which a search is confined, and its other terms.
fn divide(search: &str) -> ([Option<&str>; 2], String) {
    let terms = Vec::from_iter(search.split_whitespace().filter(|term| *term != "AND"));
    let is_plain = |term: &&str| {
        !matches!(*term, "OR" | "NOT")
            && !term.contains('(')
            && term.matches('"').count().is_multiple_of(2)
    };
    if !terms.iter().all(is_plain) {
        return ([None; 2], search.trim().to_owned());
    }
    let mut rest = terms.clone();
    let named = NAMED.map(|fields| {
        let is_own = |term: &&str| {
            term.split_once(':')
                .is_some_and(|it| fields.contains(&it.0))
        };
        let [term] = Vec::from_iter(terms.iter().copied().filter(is_own))[..] else {
            return None;
        };
        let (_, value) = term.split_once(':').filter(|_| !term.contains('*'))?;
        rest.retain(|other| *other != term);
        Some(value.trim_matches('"'))
    });
    (named, rest.join(" "))
}

impl Rule {
    /// It is in the past tense, because the end of an alert repeats it.
    pub(crate) fn summary(&self, labels: &Labels, value: f64) -> Option<String> {
        let is_search = self.query.kind() == Ok(QueryKind::Search);
        let is_of_errors = matches!(self.source, Source::Errors(_));
        if is_of_errors || !is_search && self.query.measure.is_none() {
            return None;
        }
        let (named, rest) = divide(self.query.search());
        let [of, within] = [(0, "of"), (1, "in")].map(|(at, word)| {
            let label = NAMED[at].iter().find_map(|field| labels.get(*field));
            let name = label.map(String::as_str).or(named[at]);
            name.filter(|name| !name.is_empty())
                .map_or_else(String::new, |name| format!(" {word} {name:.200}"))
        });
        let matching = match rest.is_empty() {
            true => rest,
            false => format!(" for the search \"{rest:.200}\""),
        };
        let (window, subject) = (length(self.window_ms), of + &within + &matching);
        let title = (self.query.measure).map_or("number of events", |measure| measure.title());
        Some(match self.reading(value) {
            _ if self.text.absent => format!("For {window}, there were no events{subject}"),
            reading if reading.is_empty() => {
                format!("Over {window}, the {title}{subject} was {value}")
            }
            reading => format!("Over {window}, the {title}{subject} was {reading}"),
        })
    }
}
