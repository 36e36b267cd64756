//! Writes the tree of a search as a SQL condition. A client's text becomes only literals.

use watershed_documents::duration::{self, Place};
use watershed_grouping::{fingerprints_in, is_earlier};
use watershed_lake::shown;
use watershed_schema::conventions::LEVELS;
use watershed_schema::sql::literal;
use watershed_schema::{Column, Kind};

use super::field::{Field, TEMPLATE_FIELD, is_known, is_message, is_word};
use super::parse::{Node, Term};
use super::text::{self, pattern};
use super::{Mistake, Reading, access_log, traceback};
use crate::fingerprint::joined_value_sql;
use crate::functions::shown::SHOWN_PATH;

/// The units that a number may have.
#[derive(Clone, Copy)]
enum Units {
    None,
    Milliseconds,
    Bytes,
}

const BYTES: &[(&str, f64)] = &[
    ("b", 1.0),
    ("kb", 1e3),
    ("mb", 1e6),
    ("gb", 1e9),
    ("kib", 1_024.0),
    ("mib", 1_048_576.0),
    ("gib", 1_073_741_824.0),
];

/// `http_route` with the escapes of its path.
const STORED_ROUTE: &str = "coalesce(json_get(attributes, 'http.route'), \
    url_route(CASE WHEN http_url LIKE '%#%/%' THEN http_url ELSE http_path END))";

/// The template of a line in release 0.1.4. No other SQL of a search has this text.
pub(super) const EARLIER_TEMPLATE: &str = "_earlier_template(\"log_message\")";
const FINGERPRINT: &str = "error_fingerprint";

pub(super) fn of(node: &Node<'_>, reading: Reading) -> Result<String, Mistake> {
    tree(node, reading, &|term| of_term(term, reading))
}

type OfTerm<'a> = dyn Fn(&Term<'_>) -> Result<String, Mistake> + 'a;

fn tree(node: &Node<'_>, reading: Reading, leaf: &OfTerm<'_>) -> Result<String, Mistake> {
    let of = |node| tree(node, reading, leaf);
    let joined = |nodes: &[Node<'_>], operator: &str| {
        let parts = (nodes.iter()).map(|node| Ok(format!("({})", tree(node, reading, leaf)?)));
        Ok(parts.collect::<Result<Vec<_>, _>>()?.join(operator))
    };
    match node {
        Node::All(nodes) if nodes.is_empty() => Ok("true".to_owned()),
        Node::All(nodes) => joined(nodes, " AND "),
        Node::Any(nodes) => one_list(nodes, reading).map_or_else(|| joined(nodes, " OR "), Ok),
        Node::Not(node) => Ok(format!("({}) IS NOT TRUE", of(node)?)),
        Node::Bracket(node) => of(node),
        Node::Term(term) => leaf(term),
        Node::Attribute { values, text } => {
            let text = text::anywhere(*text, reading);
            // A value that no attribute can be compared with is only text.
            let attribute = tree(values, reading, &of_attribute).ok();
            Ok(attribute.map_or_else(|| text.clone(), |sql| format!("{text} OR ({sql})")))
        }
    }
}

fn of_attribute(term: &Term<'_>) -> Result<String, Mistake> {
    check_foreign_syntax(term)?;
    let name = term.field.map(|name| name.read()).unwrap_or_default();
    let places = Field::in_any_case(&name).map(|field| (field, term.value.read()));
    any_of(places, term, Reading::Shown)
}

fn of_term(term: &Term<'_>, reading: Reading) -> Result<String, Mistake> {
    let name = term.field.map(|name| name.read()).unwrap_or_default();
    if is_word(&name) {
        check_foreign_syntax(term)?;
        return text::whole_words(term, reading);
    }
    let field = term.field.map(Field::of).transpose()?;
    check_foreign_syntax(term)?;
    let Some(field) = field else {
        return Ok(text::anywhere(term.value, reading));
    };
    let value = term.value.read();
    let is_any = value == "*" && !term.value.is_quoted;
    if is_message(&name) && term.comparison.is_empty() && !is_any {
        return Ok(text::in_message(term.value, reading));
    }
    let path = shown::path(&value).into_owned();
    let is_plain = |one: char| one.is_ascii_alphanumeric() || "/*-_.:".contains(one);
    let decodes = reading == Reading::Shown && term.comparison.is_empty();
    let column = field.column;
    let (field, other) = match column {
        // Their rules may improve, and a stored rule must not gain rows by that.
        "db_template" | "called_host" if reading == Reading::Stored => {
            let message =
                "policies and deletions cannot select by it; use db_statement or http_url";
            return Mistake::at(term.value.at, format!("{column}: {message}"));
        }
        "is_crawler" if reading == Reading::Stored => {
            (field.read_from(access_log::is_crawler()), None)
        }
        TEMPLATE_FIELD | FINGERPRINT if reading == Reading::Stored => of_release(field, &value),
        "http_route" if reading == Reading::Stored => (field.read_from(STORED_ROUTE), None),
        "http_route" if decodes && path != value => (field.clone(), Some((field, path))),
        "http_path" if decodes && !value.chars().all(is_plain) => {
            let decoded = format!("{}(http_path)", SHOWN_PATH.name());
            (field.clone(), Some((field.read_from(decoded), path)))
        }
        _ => {
            let other = field.of_resource().map(|it| (it, value.clone()));
            (field, other)
        }
    };
    let sql = any_of(other.into_iter().chain([(field, value)]), term, reading)?;
    Ok(match reading {
        Reading::Stored => traceback::hidden(column, access_log::hidden(column, sql)),
        Reading::Shown => sql,
    })
}

fn any_of(
    places: impl IntoIterator<Item = (Field, String)>,
    term: &Term<'_>,
    reading: Reading,
) -> Result<String, Mistake> {
    let any = (places.into_iter()).map(|(field, value)| of_field(&field, &value, term, reading));
    Ok(any.collect::<Result<Vec<_>, _>>()?.join(" OR "))
}

/// The places at which a template or a fingerprint has the rows that it had in release 0.1.4.
fn of_release(field: Field, value: &str) -> (Field, Option<(Field, String)>) {
    if field.column == TEMPLATE_FIELD {
        (
            field.clone(),
            Some((field.read_from(EARLIER_TEMPLATE), value.to_owned())),
        )
    } else if fingerprints_in(value).any(|name| !is_earlier(name)) {
        (
            field.read_from(format!("coalesce({}, {FINGERPRINT})", joined_value_sql())),
            None,
        )
    } else {
        (field, None)
    }
}

/// One list for alternatives that are all templates or fingerprints, so that a rule computes that of an event once.
fn one_list(nodes: &[Node<'_>], reading: Reading) -> Option<String> {
    let mut lists = std::collections::BTreeMap::<_, Vec<_>>::new();
    for node in nodes {
        let Node::Term(term) = node else {
            return None;
        };
        let (field, value) = (Field::of(term.field?).ok()?, term.value.read());
        let is_literal = term.value.is_quoted || !term.value.raw.contains('*');
        if ![TEMPLATE_FIELD, FINGERPRINT].contains(&field.column)
            || !term.comparison.is_empty()
            || !is_literal
        {
            return None;
        }
        check_foreign_syntax(term).ok()?;
        let (field, other) = match reading {
            Reading::Stored => of_release(field, &value),
            Reading::Shown => (field, None),
        };
        for field in other.map(|(other, _)| other).into_iter().chain([field]) {
            let list = lists.entry((field.column, field.sql()));
            list.or_default().push(literal(&value));
        }
    }
    let any = lists.iter().map(|((column, sql), values)| {
        let condition = format!("{sql} IN ({})", values.join(", "));
        match reading {
            Reading::Stored => traceback::hidden(column, condition),
            Reading::Shown => condition,
        }
    });
    Some(Vec::from_iter(any).join(" OR "))
}

/// Refuses the syntax of other tools, which would be searched as text.
fn check_foreign_syntax(term: &Term<'_>) -> Result<(), Mistake> {
    let (word, has_field) = (term.value.raw, term.field.is_some());
    let compared = word
        .split(['=', '<', '>', '!', '~'])
        .next()
        .filter(|name| name.len() < word.len());
    let advice = match word {
        _ if term.value.is_quoted => return Ok(()),
        "" => {
            return Mistake::at(
                term.value.at,
                "a value must follow the colon, without a space",
            );
        }
        "&&" | "||" | "|" | "&" => "write AND or OR".to_owned(),
        "=" | "==" | "!=" | "<" | ">" | "<=" | ">=" => {
            "write field:value or field:>value, without spaces".to_owned()
        }
        _ if word.starts_with(['“', '„', '‘'])
            || word.starts_with('\'') && (has_field || !word[1..].contains('\'')) =>
        {
            "write a phrase in plain double quotes".to_owned()
        }
        _ if has_field && word.starts_with(['[', '{']) && !word.contains([']', '}']) => {
            "write a range as field:>=1 field:<=5".to_owned()
        }
        _ if has_field && word.starts_with(['=', '!', '~']) => {
            "write field:value, -field:value or field:*part*".to_owned()
        }
        _ if !has_field && word.starts_with('!') && word.len() > 1 => {
            "write NOT or - to exclude".to_owned()
        }
        _ if !has_field && let Some(name) = compared.filter(|name| is_known(name)) => {
            format!("write {name}:value, -{name}:value or {name}:>value")
        }
        _ => return Ok(()),
    };
    Mistake::at(
        term.value.at,
        format!("{word} is not understood: {advice}; to search for this text, put it in quotes"),
    )
}

fn of_field(
    field: &Field,
    value: &str,
    term: &Term<'_>,
    reading: Reading,
) -> Result<String, Mistake> {
    let column = field.sql();
    let read = |function| match &field.path {
        Some(path) => format!("{function}({column}, {})", literal(path)),
        None => column.clone(),
    };
    let is_equality = term.comparison.is_empty();
    let operator = if is_equality { "=" } else { term.comparison };
    let wrong = |expected: &str| {
        Mistake::at(
            term.value.at,
            format!("{}: {value:?} is not {expected}", field.column),
        )
    };
    if !term.value.is_quoted && value.contains('*') {
        let (text, pattern) = (read("json_get"), literal(&pattern(value, false)));
        return match (value, field.kind) {
            _ if !is_equality => wrong("a value that can be compared"),
            ("*", _) => Ok(format!("{text} IS NOT NULL")),
            (_, Kind::Bytes) => wrong("*, the only search in bytes"),
            _ => Ok(format!("CAST({text} AS TEXT) LIKE {pattern}")),
        };
    }
    match field.kind {
        Kind::Text if field.column == Column::LogLevel.name() => level(value, operator)
            .map_or_else(
                || wrong("one of trace, debug, info, warn, error, fatal"),
                Ok,
            ),
        Kind::Json | Kind::Payload if is_equality && field.path.is_some() => {
            let path = literal(field.path.as_deref().unwrap_or_default());
            let has = |text: &String| format!("json_has({column}, {path}, {})", literal(text));
            let mut any = Vec::from_iter(spellings(value).iter().map(has));
            if [Column::DbBefore, Column::DbAfter]
                .map(Column::name)
                .contains(&field.column)
            {
                any.push(format!(
                    "{} ~ {}",
                    read("json_get"),
                    literal(&in_array(value))
                ));
            }
            let class = statuses(value).filter(|_| reading == Reading::Shown);
            any.extend(class.map(|class| format!("{} {class}", read("json_number"))));
            Ok(any.join(" OR "))
        }
        Kind::Json | Kind::Payload if field.path.is_some() => match number(value, Units::None) {
            Some(number) => Ok(format!("{} {operator} {number}", read("json_number"))),
            None => wrong("a number"),
        },
        Kind::Json | Kind::Payload if !is_equality => {
            wrong("comparable with JSON; name a key after a dot")
        }
        Kind::Int
            if is_equality
                && field.column == Column::HttpStatus.name()
                && let Some(class) = statuses(value) =>
        {
            Ok(format!("{column} {class}"))
        }
        Kind::Int | Kind::Int32 | Kind::Float => {
            match (number(value, units(field.column)), units(field.column)) {
                (Some(number), _) => Ok(format!("{column} {operator} {number}")),
                (None, Units::None) => wrong("a number"),
                (None, Units::Milliseconds) => {
                    wrong("a number of milliseconds, or with units of time such as 1.5s or 1m30s")
                }
                (None, Units::Bytes) => wrong(&format!(
                    "a number, with one of the units {} or none",
                    Vec::from_iter(BYTES.iter().map(|unit| unit.0)).join(", ")
                )),
            }
        }
        Kind::Bool => match value.to_lowercase().parse::<bool>() {
            Ok(truth) if is_equality => Ok(format!("{column} = {truth}")),
            _ => wrong("true or false"),
        },
        Kind::Time
            if arrow::compute::kernels::cast_utils::string_to_datetime(&chrono::Utc, value)
                .is_err() =>
        {
            wrong("a time such as 2026-03-01T12:00:00Z")
        }
        Kind::Bytes => wrong("*, the only search in bytes"),
        _ => Ok(format!("{column} {operator} {}", literal(value))),
    }
}

/// The comparison for a class such as `5xx`.
fn statuses(value: &str) -> Option<String> {
    let [class @ b'1'..=b'5', b'x' | b'X', b'x' | b'X'] = value.as_bytes() else {
        return None;
    };
    Some(format!("BETWEEN {0}00 AND {0}99", char::from(*class)))
}

/// Levels are compared by severity.
fn level(name: &str, operator: &str) -> Option<String> {
    let name = name.to_lowercase();
    let Some(rank) = LEVELS
        .iter()
        .position(|names| names.contains(&name.as_str()))
    else {
        return (operator == "=").then(|| format!("lower(log_level) = {}", literal(&name)));
    };
    let levels = match operator {
        "<" => &LEVELS[..rank],
        "<=" => &LEVELS[..=rank],
        ">" => &LEVELS[rank + 1..],
        ">=" => &LEVELS[rank..],
        _ => &LEVELS[rank..=rank],
    };
    let names = Vec::from_iter(levels.iter().copied().flatten().map(|name| literal(name)));
    Some(match names.is_empty() {
        true => "false".to_owned(),
        false => format!("lower(log_level) IN ({})", names.join(", ")),
    })
}

fn units(column: &str) -> Units {
    if column.ends_with("_ms")
        || column.ends_with("_time")
        || ["vital_value", "snippet_ttfb"].contains(&column)
    {
        Units::Milliseconds
    } else if column.ends_with("_size") && column != Column::MsgBatchSize.name() {
        Units::Bytes
    } else {
        Units::None
    }
}

/// A SQL literal. Whole numbers without a unit stay exact.
fn number(text: &str, units: Units) -> Option<String> {
    if let Ok(whole) = text.parse::<i64>() {
        return Some(whole.to_string());
    }
    let digits = text.trim_end_matches(char::is_alphabetic);
    let unit = text[digits.len()..].to_lowercase();
    let ms = |text: &str| Some(duration::parse(text, Place::Query)?.as_secs_f64() * 1e3);
    // Units have no case here, so `1M` is a minute.
    let factor = || match units {
        _ if unit.is_empty() => Some(1.0),
        Units::None => None,
        Units::Milliseconds => ms(&format!("1{unit}")),
        Units::Bytes => Some(BYTES.iter().find(|(name, _)| *name == unit)?.1),
    };
    let value = match (digits.parse::<f64>(), units) {
        (Ok(count), _) => count * factor()?,
        (Err(_), Units::Milliseconds) => ms(&text.to_lowercase())?,
        (Err(_), _) => return None,
    };
    // Fifteen digits remove the error of the product, so that 1.1s is 1100.
    let rounded = if unit.is_empty() {
        format!("{value:e}")
    } else {
        format!("{value:.14e}")
    };
    value.is_finite().then_some(rounded)
}

/// The pattern of an array of PostgreSQL with this item. Such an array is a text, as in `{a,"b c"}`.
fn in_array(item: &str) -> String {
    let exactly = |text: &str| {
        String::from_iter(text.chars().map(|it| format!(r"\x{{{:x}}}", u32::from(it))))
    };
    let mut forms = exactly(&format!(
        "\"{}\"",
        item.replace('\\', r"\\").replace('"', "\\\"")
    ));
    if !item.is_empty() && !item.contains(['"', ',', '{', '}']) && item != "NULL" {
        forms = format!("{forms}|{}", exactly(item));
    }
    format!(r#"(?s)^\{{+(?:(?:"(?:[^"\\]|\\.)*"|[^",{{}}]+)\}}*,\{{*)*(?:{forms})[,}}]"#)
}

/// The texts that a JSON value may have: a whole number can be stored as `1` or as `1.0`.
fn spellings(value: &str) -> Vec<String> {
    let whole = value.strip_suffix(".0").unwrap_or(value);
    match whole
        .parse::<i64>()
        .is_ok_and(|number| number.to_string() == whole)
    {
        true => vec![whole.to_owned(), format!("{whole}.0")],
        false => vec![value.to_owned()],
    }
}
