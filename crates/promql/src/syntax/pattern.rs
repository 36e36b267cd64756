//! Regular expressions in the dialect of RE2, within a budget of memory.

use regex::{Regex, RegexBuilder};

use crate::error::{Result, at_most, excerpt, invalid};

/// A compiled expression is charged the first of these sizes that it fits in.
const SIZES_BYTES: [usize; 3] = [32 << 10, 512 << 10, 4 << 20];
const TOTAL_BYTES_MAX: usize = 16 << 20;
/// A class takes time and memory before the size of the expression is known.
const CLASSES_MAX: usize = 256;

/// Compiles the expressions of one query.
#[derive(Default)]
pub(super) struct Patterns {
    pub(super) bytes: usize,
    classes: usize,
}

impl Patterns {
    /// The expression must match a whole value, and `.` matches any character.
    pub(super) fn compile(&mut self, text: &str) -> Result<Regex> {
        let refuse = |why: &str| invalid(format!("regular expression {:?}: {why}", excerpt(text)));
        let count = |start: &str| text.matches(start).count();
        self.classes += count("[") + count("\\p") + count("\\P");
        at_most(CLASSES_MAX, self.classes, "classes in regular expressions")?;
        let Some(translated) = translate(text) else {
            return refuse("a parenthesis, bracket or escape is incomplete");
        };
        let mut builder = RegexBuilder::new(&format!("^(?s:{translated})$"));
        for size in SIZES_BYTES {
            if self.bytes + size > TOTAL_BYTES_MAX {
                return refuse(&format!(
                    "compiled, it and those before it exceed the limit of {TOTAL_BYTES_MAX} bytes"
                ));
            }
            match builder.size_limit(size).dfa_size_limit(size).build() {
                Ok(regex) => {
                    self.bytes += size;
                    return Ok(regex);
                }
                Err(regex::Error::CompiledTooBig(_)) => {}
                Err(error) => return refuse(error.to_string().lines().last().unwrap_or("")),
            }
        }
        refuse(&format!(
            "compiled, it exceeds the limit of {} bytes",
            SIZES_BYTES[2]
        ))
    }
}

/// Rewrites what the crate `regex` reads differently: RE2's classes are ASCII, it has `\Q…\E`, and
/// it takes more signs literally. `None` if the expression is incomplete.
#[must_use]
pub fn translate(text: &str) -> Option<String> {
    let (mut out, mut rest, mut depth) = (String::new(), text, 0_usize);
    // The length of `out` at the first member of the open class.
    let mut class: Option<usize> = None;
    while let Some(next) = rest.chars().next() {
        let mut length = next.len_utf8();
        let through = |end: &str| rest.find(end).map(|at| at + end.len());
        match (next, class) {
            ('\\', _) => length += escape(&rest[1..], &mut out)?,
            ('[', None) => {
                length += usize::from(rest.starts_with("[^"));
                out.push_str(&rest[..length]);
                class = Some(out.len());
            }
            ('[', Some(_)) if rest.starts_with("[:") && through(":]").is_some() => {
                length = through(":]")?;
                out.push_str(&rest[..length]);
            }
            (']', Some(start)) if out.len() > start => {
                out.push(']');
                class = None;
            }
            ('[' | ']' | '&' | '~', Some(_)) => out.extend(['\\', next]),
            ('-', Some(_)) if out.ends_with('-') || out.ends_with(":]") => out.push_str("\\-"),
            ('{', None) if !is_repetition(&rest[1..]) => out.push_str("\\{"),
            ('(', None) => {
                depth += 1;
                out.push(next);
            }
            (')', None) => {
                depth = depth.checked_sub(1)?;
                out.push(next);
            }
            _ => out.push(next),
        }
        rest = &rest[length..];
    }
    (depth == 0 && class.is_none()).then_some(out)
}

/// Translates what follows a backslash, and returns its length.
fn escape(text: &str, out: &mut String) -> Option<usize> {
    let first = text.chars().next()?;
    let mut length = first.len_utf8();
    match first {
        'd' => out.push_str("[[:digit:]]"),
        'D' => out.push_str("[[:^digit:]]"),
        'w' => out.push_str("[[:word:]]"),
        'W' => out.push_str("[[:^word:]]"),
        's' => out.push_str(r"[\t\n\f\r ]"),
        'S' => out.push_str(r"[^\t\n\f\r ]"),
        'b' => out.push_str(r"(?-u:\b)"),
        'B' => out.push_str(r"(?-u:\B)"),
        '<' | '>' => out.push(first),
        'Q' => {
            let end = text.find("\\E");
            out.push_str(&regex::escape(&text[1..end.unwrap_or(text.len())]));
            length = end.map_or(text.len(), |end| end + 2);
        }
        _ => {
            if matches!(text.as_bytes(), [b'p' | b'P' | b'x', b'{', ..]) {
                length = text.find('}')? + 1;
            }
            out.push('\\');
            out.push_str(&text[..length]);
        }
    }
    Some(length)
}

/// Whether a text starts with `2}`, `2,}` or `2,3}`.
fn is_repetition(text: &str) -> bool {
    let is_digit = |c: char| c.is_ascii_digit();
    let rest = text.trim_start_matches(is_digit);
    let rest = rest.strip_prefix(',').unwrap_or(rest);
    text.starts_with(is_digit) && rest.trim_start_matches(is_digit).starts_with('}')
}
