//! The functions of templates. The work of each grows with the size of its arguments only.

use std::cmp::Ordering::{Equal, Less};
use std::ops::RangeInclusive;

use watershed_panels::encoded;

use super::value::Value;
use crate::format;

const ANY: usize = usize::MAX;

/// Each with the number of its arguments. The renderer has those that need more than arguments.
#[rustfmt::skip]
pub(super) const FUNCTIONS: [(&str, RangeInclusive<usize>); 41] = [
    ("and", 1..=ANY), ("or", 1..=ANY), ("not", 1..=1),
    ("eq", 2..=ANY), ("ne", 2..=2), ("lt", 2..=2), ("le", 2..=2), ("gt", 2..=2), ("ge", 2..=2),
    ("len", 1..=1), ("index", 2..=2), ("slice", 2..=3),
    ("print", 1..=ANY), ("println", 1..=ANY), ("printf", 1..=ANY),
    ("query", 1..=1), ("first", 1..=1), ("label", 2..=2), ("value", 1..=1), ("sortByLabel", 2..=2),
    ("humanize", 1..=1), ("humanize1024", 1..=1), ("humanizeDuration", 1..=1),
    ("humanizePercentage", 1..=1), ("humanizeTimestamp", 1..=1), ("parseDuration", 1..=1),
    ("toUpper", 1..=1), ("toLower", 1..=1), ("title", 1..=1), ("stripPort", 1..=1),
    ("stripDomain", 1..=1), ("match", 2..=2), ("reReplaceAll", 3..=3), ("safeHtml", 1..=1),
    ("urlquery", 1..=1), ("urlQueryEscape", 1..=1), ("graphLink", 1..=1), ("tableLink", 1..=1),
    ("externalURL", 0..=0), ("strvalue", 1..=1), ("pathPrefix", 0..=0),
];

pub(super) fn call(name: &str, arguments: &[Value]) -> Result<Value, String> {
    let wrong = || format!("{name} has other arguments than it takes");
    let order = || arguments[0].compare(&arguments[1]);
    Ok(match (name, arguments) {
        ("eq", [first, others @ ..]) => Value::Truth(others.contains(first)),
        ("ne", [one, other]) => Value::Truth(one != other),
        // As in Go, `gt` is the opposite of `le`, also for NaN.
        ("lt" | "ge", _) => Value::Truth((order() == Some(Less)) == (name == "lt")),
        ("le" | "gt", _) => Value::Truth(matches!(order(), Some(Less | Equal)) == (name == "le")),
        ("not", [one]) => Value::Truth(!one.is_true()),
        ("len", [one]) => Value::Number(one.len().ok_or_else(wrong)? as f64),
        ("index", [Value::List(all), at]) => {
            let found = position(at).and_then(|at| all.get(at));
            found.ok_or("index: the list is shorter")?.clone()
        }
        ("index", [of, label]) | ("label", [label, of]) => {
            of.label(&label.text()).ok_or_else(wrong)?.into()
        }
        ("strvalue", [of]) => of.label("__value__").ok_or_else(wrong)?.into(),
        ("slice", [of, from, to @ ..]) => {
            slice(of, from, to.first()).ok_or("slice: out of range")?
        }
        ("first", [Value::List(all)]) => {
            all.first().ok_or("first: the query has no result")?.clone()
        }
        ("value", [Value::Sample(_, value)]) => Value::Number(*value),
        ("sortByLabel", [label, Value::List(all)]) => {
            let (mut all, label) = (all.to_vec(), label.text());
            all.sort_by(|one, other| one.label(&label).cmp(&other.label(&label)));
            Value::List(all.into())
        }
        ("parseDuration", [text]) => {
            let ms = watershed_promql::parse_duration(&text.text());
            Value::Number(ms.map_err(|error| error.to_string())? as f64 / 1000.0)
        }
        ("pathPrefix", _) => "".into(),
        ("print" | "println", _) => print(arguments, name == "println").into(),
        ("printf", [pattern, others @ ..]) => printf(&pattern.text(), others).into(),
        (_, [one]) => of_one(name, one).ok_or_else(wrong)?.into(),
        _ => return Err(wrong()),
    })
}

fn of_one(name: &str, value: &Value) -> Option<String> {
    let (text, number) = (value.text(), value.number());
    Some(match name {
        "humanize" => format::humanize(number, false),
        "humanize1024" => format::humanize(number, true),
        "humanizeDuration" => format::duration(number),
        "humanizePercentage" => format::short(number * 100.0) + "%",
        "humanizeTimestamp" => format::timestamp(number),
        "toUpper" => text.to_uppercase(),
        "toLower" => text.to_lowercase(),
        "safeHtml" => text.to_string(),
        "title" => {
            let words = text.split_inclusive(|char: char| !char.is_alphanumeric() && char != '_');
            String::from_iter(words.map(|word| {
                let (head, tail) = word.split_at(word.ceil_char_boundary(1));
                head.to_uppercase() + tail
            }))
        }
        "stripPort" => without_port(&text).trim_matches(['[', ']']).to_owned(),
        "stripDomain" => match without_port(&text) {
            host if host.contains(':') || host.parse::<std::net::IpAddr>().is_ok() => {
                text.to_string()
            }
            host => [host.split('.').next()?, &text[host.len()..]].concat(),
        },
        "urlquery" | "urlQueryEscape" => encoded(&text, b"-_.~").replace("%20", "+"),
        "graphLink" | "tableLink" => format!("/console/metrics?query={}", encoded(&text, b"-_.~")),
        _ => return None,
    })
}

fn without_port(text: &str) -> &str {
    match text.rsplit_once(':') {
        Some((host, _)) if !host.contains(':') || host.ends_with(']') => host,
        _ => text,
    }
}

fn position(value: &Value) -> Option<usize> {
    value.text().parse().ok()
}

fn slice(of: &Value, from: &Value, to: Option<&Value>) -> Option<Value> {
    let range = position(from)?..to.map_or(of.len(), position)?;
    match of {
        Value::Text(text) => Some(String::from_utf8_lossy(text.as_bytes().get(range)?).into()),
        Value::List(all) => Some(Value::List(all.get(range)?.into())),
        _ => None,
    }
}

/// Without a line, a space goes only between two values that are not texts.
fn print(arguments: &[Value], is_line: bool) -> String {
    let is_text = |at: usize| matches!(arguments[at], Value::Text(_));
    let mut out = String::new();
    for (at, value) in arguments.iter().enumerate() {
        out.extend((at > 0 && (is_line || !is_text(at - 1) && !is_text(at))).then_some(' '));
        out.push_str(&value.text());
    }
    out.extend(is_line.then_some('\n'));
    out
}

/// Flags and widths are ignored.
fn printf(pattern: &str, arguments: &[Value]) -> String {
    let (mut out, mut rest, mut arguments) = (String::new(), pattern, arguments.iter());
    while let Some((text, spec)) = rest.split_once('%') {
        out.push_str(text);
        let verb = spec.find(|char: char| char.is_ascii_alphabetic() || char == '%');
        let Some(verb) = verb else { return out };
        let digits = spec[..verb]
            .split_once('.')
            .map(|(_, digits)| digits.parse().unwrap_or(0).min(20));
        rest = &spec[verb + 1..];
        let verb = spec.as_bytes()[verb];
        let piece = match (verb, (verb != b'%').then(|| arguments.next()).flatten()) {
            (_, None) => "%".to_owned(),
            (b'f', Some(value)) if value.number().is_finite() => {
                format!("{:.*}", digits.unwrap_or(6), value.number())
            }
            (b'd', Some(value)) => format!("{:.0}", value.number().trunc()),
            (b'g', Some(value)) => format::general(value.number(), digits),
            (b'q', Some(value)) => serde_json::Value::from(&*value.text()).to_string(),
            (_, Some(value)) => value.text().to_string(),
        };
        out.push_str(&piece);
    }
    out + rest
}
