//! PostgreSQL's regular expressions, run by Rust's library.
//!
//! Of several matches at one place, the library takes the first in the order of the pattern, and
//! PostgreSQL the longest. Released statements rely on the first.

use regex_automata::nfa::thompson;
use regex_automata::util::captures::Captures;
use regex_automata::{Input, meta};
use regex_syntax::hir::{Hir, HirKind};
use watershed_work::spend;

use crate::error::{Error, Result, fail};

const COMPILED_BYTES_MAX: usize = 4 << 20;
const PATTERN_BYTES_MAX: usize = 32 << 10;
/// The memory in which a search keeps the bounds of each group for each state.
const GROUP_BYTES_MAX: usize = 32 << 20;
/// Copying the bounds of so many groups takes about as long as a step.
const GROUPS_PER_STEP: usize = 16;
/// Up to this many [`positions`], all states of the engine fit into its cache.
pub const QUICK_POSITIONS_MAX: usize = 12;
/// With more, this is the most for their product with the bytes of a text. A search cannot be interrupted.
pub const ROW_STEPS_MAX: usize = 1 << 27;

/// The wildcards and character classes on the longest path through a pattern. In the worst case,
/// the engine takes so many steps for each byte.
#[must_use]
pub fn positions(regex: &Hir) -> usize {
    let parts = regex.kind().subs().iter().map(positions);
    match regex.kind() {
        HirKind::Class(_) => 1,
        HirKind::Alternation(_) => parts.max().unwrap_or(0).saturating_add(1),
        HirKind::Repetition(repeated) => {
            let times = repeated.max.unwrap_or(repeated.min).max(1);
            parts.sum::<usize>().max(1).saturating_mul(times as usize)
        }
        _ => parts.fold(0, usize::saturating_add),
    }
}

/// Adds what a backslash and `next` mean. Returns whether that is supported.
fn escape(next: char, is_in_class: bool, out: &mut String) -> bool {
    match (next, is_in_class) {
        ('d', _) => out.push_str("[0-9]"),
        ('D', _) => out.push_str("[^0-9]"),
        ('s' | 'S' | 'w' | 'W' | 'n' | 'r' | 't' | 'f', _) | ('A', false) => {
            out.extend(['\\', next]);
        }
        // PostgreSQL's `\b` is a backspace, and it has no `\z`. These mean the same as over HTTP.
        ('y' | 'b', false) => out.push_str(r"\b"),
        ('Y', false) => out.push_str(r"\B"),
        ('m', false) => out.push_str(r"\b{start}"),
        ('M', false) => out.push_str(r"\b{end}"),
        ('Z' | 'z', false) => out.push('$'),
        ('<' | '>', _) => out.push(next),
        _ if next.is_ascii_punctuation() || next == ' ' => out.extend(['\\', next]),
        _ => return false,
    }
    true
}

/// The members of a class such as `[:digit:]`.
fn named_class(name: &str) -> Option<&'static str> {
    Some(match name {
        ":digit:" => "0-9",
        ":alpha:" => r"\p{Alphabetic}",
        ":alnum:" => r"\p{Alphabetic}0-9",
        ":upper:" => r"\p{Uppercase}",
        ":lower:" => r"\p{Lowercase}",
        ":space:" => r"\s",
        ":xdigit:" => "0-9a-fA-F",
        _ => return None,
    })
}

/// The pattern in the library's syntax. One that only the library can read means the same as over HTTP.
pub(crate) fn translate(pattern: &str, flags: &str) -> Result<String> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return fail(format!(
            "a regular expression has {} bytes, limit {PATTERN_BYTES_MAX}",
            pattern.len()
        ));
    }
    rewrite(pattern, flags).or_else(|refusal| {
        let own = match &*flags.replace('g', "") {
            "" => pattern.to_owned(),
            flags if flags.chars().all(char::is_alphabetic) => format!("(?{flags}){pattern}"),
            _ => return Err(refusal),
        };
        let is_valid = regex_syntax::ast::parse::Parser::new().parse(&own).is_ok();
        is_valid.then_some(own).ok_or(refusal)
    })
}

fn rewrite(pattern: &str, flags: &str) -> Result<String> {
    let refused = |part: &str| {
        fail(format!(
            "{part} is not supported in the regular expression '{pattern:.60}'"
        ))
    };
    if let Some(flag) = flags.chars().find(|flag| !"icgs".contains(*flag)) {
        return refused(&format!("the flag {flag}"));
    }
    let (mut rest, ignores_case) = match pattern.strip_prefix("(?i)") {
        Some(rest) => (rest, true),
        None => (pattern, flags.trim_end_matches(['g', 's']).ends_with('i')),
    };
    let mut out = String::from(if ignores_case { "(?i)" } else { "" });
    // The start of the class that is open.
    let mut class = None;
    while let Some(character) = rest.chars().next() {
        rest = &rest[character.len_utf8()..];
        let is_first = class.is_some_and(|start: usize| matches!(&out[start..], "[" | "[^"));
        match (character, class) {
            ('\\', _) => {
                let Some(next) = rest.chars().next() else {
                    return refused("a backslash at the end");
                };
                rest = &rest[next.len_utf8()..];
                let property = rest.strip_prefix('{').and_then(|it| it.split_once('}'));
                if let ('p' | 'P', Some((name, after))) = (next, property) {
                    out.extend([if next == 'p' { r"\p{" } else { r"\P{" }, name, "}"]);
                    rest = after;
                } else if !escape(next, class.is_some(), &mut out) {
                    return refused(&format!("\\{next}"));
                }
            }
            ('[', Some(_)) if rest.starts_with([':', '.', '=']) => {
                let (name, after) = rest.split_once(']').unwrap_or_default();
                rest = after;
                let Some(members) = named_class(name) else {
                    return refused(&format!("[{name}]"));
                };
                out.push_str(members);
            }
            ('-', Some(_)) if rest.starts_with('-') => return refused("-- in a class"),
            (']', Some(_)) if !is_first => {
                class = None;
                out.push(']');
            }
            ('[' | ']' | '&' | '~', Some(_)) => out.extend(['\\', character]),
            (_, Some(_)) => out.push(character),
            ('[', None) => {
                class = Some(out.len());
                out.push('[');
            }
            ('(', None) => {
                out.push('(');
                let named = rest.strip_prefix("?P<").and_then(|it| it.split_once('>'));
                if let Some((_name, after)) = named {
                    rest = after;
                } else if let Some(after) = rest.strip_prefix('?') {
                    let Some(after) = after.strip_prefix(':') else {
                        return refused("(?");
                    };
                    rest = after;
                    out.push_str("?:");
                }
            }
            ('{', None) if !rest.starts_with(|next: char| next.is_ascii_digit()) => {
                out.push_str(r"\{");
            }
            ('.', None) => out.push_str("(?s:.)"),
            _ => out.push(character),
        }
    }
    Ok(out)
}

pub(crate) struct Regex {
    source: (String, String),
    compiled: meta::Regex,
    /// For each byte of a text, at most.
    steps: usize,
}

impl Regex {
    fn new(pattern: &str, flags: &str) -> Result<Self> {
        let translated = translate(pattern, flags)?;
        let refused = || {
            Error(format!(
                "the regular expression '{pattern:.60}' is not valid, or too large"
            ))
        };
        let regex = regex_syntax::parse(&translated).ok().ok_or_else(refused)?;
        let groups = regex.properties().explicit_captures_len();
        if groups > 0 {
            let config = thompson::Config::new().nfa_size_limit(Some(COMPILED_BYTES_MAX));
            let built = thompson::Compiler::new()
                .configure(config)
                .build_from_hir(&regex);
            let states = built.ok().ok_or_else(refused)?.states().len();
            // Two sets of states, with two bounds for each group.
            let bytes = 4 * size_of::<usize>() * states * (groups + 1);
            if bytes > GROUP_BYTES_MAX {
                return fail(format!(
                    "too complex: the {groups} groups of the regular expression '{pattern:.60}' need {bytes} bytes, limit {GROUP_BYTES_MAX}; write (?: for groups that are not used"
                ));
            }
        }
        let config = meta::Config::new().nfa_size_limit(Some(COMPILED_BYTES_MAX));
        let built = meta::Builder::new()
            .configure(config)
            .build_from_hir(&regex);
        Ok(Self {
            source: (pattern.to_owned(), flags.to_owned()),
            compiled: built.ok().ok_or_else(refused)?,
            steps: (positions(&regex).max(1)).saturating_mul(1 + groups / GROUPS_PER_STEP),
        })
    }

    /// The next match that starts at `from` or later.
    fn find(&self, text: &str, from: usize) -> Result<Option<Captures>> {
        let steps = self.steps.saturating_mul(text.len() - from);
        if self.steps > QUICK_POSITIONS_MAX && steps > ROW_STEPS_MAX {
            return fail(format!(
                "too complex: the regular expression '{:.60}' may take {steps} steps for a text of {} bytes, limit {ROW_STEPS_MAX}",
                self.source.0,
                text.len()
            ));
        }
        spend(steps);
        let mut found = self.compiled.create_captures();
        self.compiled
            .search_captures(&Input::new(text).range(from..), &mut found);
        Ok(found.is_match().then_some(found))
    }
}

/// Calls `each` with all matches if there is the flag `g`, or else with one. `last` keeps the compiled pattern.
pub(crate) fn matches(
    text: &str,
    (pattern, flags): (&str, &str),
    last: &mut Option<Regex>,
    mut each: impl FnMut(&Captures),
) -> Result<()> {
    /// Each search may read the rest of the text.
    const STEPS_MAX: usize = 1 << 30;
    let regex = match last
        .take()
        .filter(|last| last.source.0 == pattern && last.source.1 == flags)
    {
        Some(regex) => last.insert(regex),
        None => last.insert(Regex::new(pattern, flags)?),
    };
    let (mut from, mut steps) = (0, 0);
    while from <= text.len()
        && let Some(found) = regex.find(text, from)?
        && let Some(whole) = found.get_match()
    {
        each(&found);
        steps += text.len() - from;
        if !flags.contains('g') {
            break;
        } else if steps > STEPS_MAX {
            return fail(format!(
                "a text of {} bytes has too many matches",
                text.len()
            ));
        }
        let next = text[whole.end()..].chars().next().map_or(1, char::len_utf8);
        from = whole.end() + if whole.is_empty() { next } else { 0 };
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_pattern_is_refused_or_runs_and_escaped_texts_match_themselves() {
        let mut random = fastrand::Rng::with_seed(1);
        let pieces = Vec::from_iter(r"ab1ü\[]^-(){}?*+|.:,&<".chars());
        for _ in 0..3_000 {
            let text =
                String::from_iter((0..random.usize(..7)).filter_map(|_| random.choice(&pieces)));
            drop(Regex::new(&text, "").and_then(|regex| regex.find("aüb", 0)));
            let escaped = text.chars().flat_map(|one| {
                one.is_ascii_punctuation()
                    .then_some('\\')
                    .into_iter()
                    .chain([one])
            });
            let found = Regex::new(&String::from_iter(escaped), "")
                .unwrap()
                .find(&text, 0);
            assert_eq!(
                found.unwrap().unwrap().get_match().unwrap().len(),
                text.len()
            );
        }
    }
}
