//! `to_char` of times, with PostgreSQL's patterns.

use std::fmt::Write as _;

use chrono::{Datelike as _, NaiveDateTime, Timelike as _};

use super::calendar;
use crate::error::{Result, fail};

const PATTERN_BYTES_MAX: usize = 1_000;

#[derive(Clone, Copy)]
enum Part {
    Literal(char),
    /// A number and its digits.
    Number(fn(NaiveDateTime) -> i64, usize),
    /// A format of chrono, and the width of the result.
    Word(&'static str, usize),
    Offset,
    Unsupported,
}

/// A pattern precedes those that are the start of it.
#[rustfmt::skip]
const PATTERNS: &[(&str, Part)] = &[
    ("YYYY", Part::Number(|time| time.year_ce().1.into(), 4)),
    ("YYY", Part::Unsupported),
    ("YY", Part::Number(|time| (time.year_ce().1 % 100).into(), 2)),
    ("IYYY", Part::Number(|time| time.iso_week().year().max(1 - time.iso_week().year()).into(), 4)),
    ("IW", Part::Number(|time| time.iso_week().week().into(), 2)),
    ("IDDD", Part::Unsupported),
    ("ID", Part::Number(|time| time.weekday().number_from_monday().into(), 1)),
    ("Q", Part::Number(|time| (time.month0() / 3 + 1).into(), 1)),
    ("MONTH", Part::Word("%B", 9)),
    ("MON", Part::Word("%b", 3)),
    ("MM", Part::Number(|time| time.month().into(), 2)),
    ("WW", Part::Number(|time| (time.ordinal0() / 7 + 1).into(), 2)),
    ("W", Part::Number(|time| (time.day0() / 7 + 1).into(), 1)),
    ("DAY", Part::Word("%A", 9)),
    ("DY", Part::Word("%a", 3)),
    ("DDD", Part::Number(|time| time.ordinal().into(), 3)),
    ("DD", Part::Number(|time| time.day().into(), 2)),
    ("D", Part::Number(|time| time.weekday().number_from_sunday().into(), 1)),
    ("HH24", Part::Number(|time| time.hour().into(), 2)),
    ("HH12", Part::Number(|time| time.hour12().1.into(), 2)),
    ("HH", Part::Number(|time| time.hour12().1.into(), 2)),
    ("MI", Part::Number(|time| time.minute().into(), 2)),
    ("SSSS", Part::Unsupported),
    ("SS", Part::Number(|time| time.second().into(), 2)),
    ("MS", Part::Number(|time| (time.nanosecond() / 1_000_000).into(), 3)),
    ("US", Part::Number(|time| (time.nanosecond() / 1_000).into(), 6)),
    ("AM", Part::Word("%p", 2)),
    ("PM", Part::Word("%p", 2)),
    ("OF", Part::Offset),
];
/// The starts of PostgreSQL's other patterns, which must not pass as plain text.
const OTHERS: [&str; 17] = [
    "Y", "I", "J", "CC", "RM", "TZ", "TH", "TM", "FF", "FX", "SP", "AD", "BC", "A.D.", "B.C.",
    "A.M.", "P.M.",
];

struct Item<'a> {
    part: Part,
    written: &'a str,
    /// False after the prefix `FM`.
    is_padded: bool,
}

/// The last pattern, which is mostly a constant.
#[derive(Default)]
pub(crate) struct Parsed<'a>(&'a str, Vec<Item<'a>>);

fn parse(pattern: &str) -> Result<Vec<Item<'_>>> {
    if pattern.len() > PATTERN_BYTES_MAX {
        let bytes = pattern.len();
        return fail(format!(
            "to_char: the pattern has {bytes} bytes, limit {PATTERN_BYTES_MAX}"
        ));
    }
    let (mut items, mut rest, mut is_quoted, mut is_padded) = (Vec::new(), pattern, false, true);
    while let Some(first) = rest.chars().next() {
        let starts = |name: &str| {
            let start = rest.get(..name.len()).filter(|_| !is_quoted);
            start.is_some_and(|start| start.eq_ignore_ascii_case(name))
        };
        let others = OTHERS.iter().map(|name| (*name, Part::Unsupported));
        let mut known = PATTERNS.iter().copied().chain(others);
        let (bytes, part) = match known.find(|(name, _)| starts(name)) {
            Some((name, Part::Unsupported)) => {
                return fail(format!(
                    "to_char: the pattern {name} is not supported; put plain text in double quotes"
                ));
            }
            Some((name, part)) => (name.len(), Some(part)),
            None if starts("FM") => (2, None),
            None if first == '"' => (1, None),
            None if first == '\\'
                && let Some(next) = rest[1..].chars().next()
                && (is_quoted || next == '"') =>
            {
                (1 + next.len_utf8(), Some(Part::Literal(next)))
            }
            None => (first.len_utf8(), Some(Part::Literal(first))),
        };
        let written;
        (written, rest) = rest.split_at(bytes);
        is_quoted ^= written == "\"";
        items.extend(part.map(|part| Item {
            part,
            written,
            is_padded,
        }));
        is_padded = !written.eq_ignore_ascii_case("FM");
    }
    Ok(items)
}

/// `None` for an empty pattern.
pub(crate) fn format<'a>(
    last: &mut Parsed<'a>,
    pattern: &'a str,
    local_us: i64,
    offset_us: i64,
) -> Result<Option<String>> {
    if last.0 != pattern {
        *last = Parsed(pattern, parse(pattern)?);
    }
    let text = write(&last.1, calendar(local_us)?, offset_us);
    Ok(text.filter(|_| !pattern.is_empty()))
}

fn write(items: &[Item<'_>], time: NaiveDateTime, offset_us: i64) -> Option<String> {
    let mut text = String::new();
    for item in items {
        let padded = |width| if item.is_padded { width } else { 0 };
        match item.part {
            Part::Literal(character) => text.write_char(character),
            Part::Number(of, digits) => write!(text, "{:01$}", of(time), padded(digits)),
            Part::Word(format, width) => {
                let word = time.format(format).to_string();
                let word = match item.written.as_bytes() {
                    [b'a'..=b'z', ..] => word.to_lowercase(),
                    [_, b'A'..=b'Z', ..] => word.to_uppercase(),
                    _ => word,
                };
                write!(text, "{word:0$}", padded(width))
            }
            Part::Offset | Part::Unsupported => {
                let minutes = offset_us.abs() / 60_000_000;
                let sign = if offset_us < 0 { '-' } else { '+' };
                write!(text, "{sign}{:01$}", minutes / 60, padded(2)).ok()?;
                match minutes % 60 {
                    0 => Ok(()),
                    minutes => write!(text, ":{minutes:02}"),
                }
            }
        }
        .ok()?;
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_pattern_is_refused_or_has_a_bounded_result_and_quotes_keep_text() {
        let mut random = fastrand::Rng::with_seed(1);
        let names = PATTERNS.iter().map(|(name, _)| *name);
        let pieces: Vec<_> = names.chain(["FM", "\"", "\\", "ü", "-", "th"]).collect();
        for _ in 0..5_000 {
            let pattern: String = (0..random.usize(..6))
                .map(|_| pieces[random.usize(..pieces.len())])
                .collect();
            let us = random.i64(-(1 << 60)..1 << 60);
            if let Ok(Some(text)) = format(&mut Parsed::default(), &pattern, us, 0) {
                assert!(text.len() <= 16 * pattern.len());
            }
            let quoted = format!("{pattern:?}");
            assert_eq!(
                format(&mut Parsed::default(), &quoted, us, 0)
                    .unwrap()
                    .unwrap(),
                pattern
            );
        }
    }
}
