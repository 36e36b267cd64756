//! Turns DataFusion's errors into ours, with short messages that name the next step.

use std::error::Error;

use datafusion::common::{Column as ColumnName, DataFusionError, SchemaError};
use datafusion::sql::sqlparser::parser::ParserError;
use watershed_lake::LakeError;
use watershed_schema::Column;
use watershed_schema::arrow::data_type;

use crate::functions::function_names;
use crate::{HotTierError, QueryError, SearchIncomplete};

/// Messages quote values and expressions, which can be huge.
const MESSAGE_BYTES_MAX: usize = 1_000;

const ONLY_TABLE: &str = "the only table is events, and DESCRIBE events lists its columns";

impl QueryError {
    /// An error that the client's `text` caused, with its position if that is known.
    pub fn in_text(error: &DataFusionError, text: &str) -> Self {
        let message = message(error, text);
        let span = error.diagnostic().and_then(|diagnostic| diagnostic.span);
        match span.filter(|_| !message.contains(" at Line: ")) {
            Some(span) => Self::sql(format!(
                "{message} (at Line: {}, Column: {})",
                span.start.line, span.start.column
            )),
            None => Self::sql(message),
        }
    }

    pub fn of(error: DataFusionError, memory_bytes: usize) -> Self {
        Self::classify(&error, memory_bytes, "")
    }

    /// Decides whether the statement `sql` or the node is at fault.
    pub fn classify(error: &DataFusionError, memory_bytes: usize, sql: &str) -> Self {
        if let Some(cause) = storage_failure(error) {
            return cause.to_unavailable().into();
        }
        let message = message(error, sql);
        match error.find_root() {
            DataFusionError::External(inner)
                if let Some(hot) = inner.downcast_ref::<HotTierError>() =>
            {
                Self::Hot(hot.clone())
            }
            DataFusionError::External(inner)
                if let Some(search) = inner.downcast_ref::<SearchIncomplete>() =>
            {
                Self::SearchIncomplete(search.clone())
            }
            DataFusionError::External(inner)
                if let Some(Self::Disk(reason)) = inner.downcast_ref() =>
            {
                Self::Disk(reason.clone())
            }
            DataFusionError::ResourcesExhausted(_) => Self::Memory {
                limit: memory_bytes,
                message: "sorting, joining or grouping holds too much".to_owned(),
            },
            DataFusionError::SQL(..)
            | DataFusionError::Plan(_)
            | DataFusionError::SchemaError(..)
            | DataFusionError::NotImplemented(_)
            | DataFusionError::Configuration(_)
            | DataFusionError::Execution(_)
            | DataFusionError::ArrowError(..) => Self::sql(message),
            _ if is_caused_by_sql(error) => Self::sql(message),
            _ => Self::Internal(message),
        }
    }
}

/// The cause of an error, if that is a failure of the storage or the catalog.
fn storage_failure(error: &DataFusionError) -> Option<&LakeError> {
    let first: &(dyn Error + 'static) = error;
    std::iter::successors(Some(first), |error| (*error).source())
        .filter_map(|cause| match cause.downcast_ref() {
            Some(QueryError::Lake(lake)) => Some(lake),
            _ => cause.downcast_ref(),
        })
        .find(|lake| lake.is_retryable())
}

/// Recognizes mistakes in SQL that DataFusion reports as internal, external or Parquet errors.
fn is_caused_by_sql(error: &DataFusionError) -> bool {
    let text = error.to_string();
    let marks = [
        "regex parse error",
        "Compiled regex exceeds",
        "Regular expression did not compile",
        "Error evaluating filter predicate",
        "type_coercion\n",
        "array_resize: failed to convert size",
        "Min/Max accumulator not implemented",
        "DISTINCT aggregate should have exactly one argument",
    ];
    marks.iter().any(|mark| text.contains(mark))
}

/// The error of a condition inside the Parquet reader, which turns it into text with `Debug`.
#[derive(thiserror::Error)]
#[error("{0}")]
pub(crate) struct InScan(String);

impl InScan {
    pub(crate) fn of(error: &DataFusionError) -> Self {
        Self(error.find_root().message().into_owned())
    }

    /// The original message, if `text` is the reader's.
    fn find(text: &str) -> Option<&str> {
        let (_, rest) = text.split_once("Error evaluating filter predicate: External(")?;
        Some(rest.rsplit_once(')')?.0)
    }
}

impl std::fmt::Debug for InScan {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

/// The message for an error in `sql`, which is empty if the text is not known.
fn message(error: &DataFusionError, sql: &str) -> String {
    let root = error.find_root();
    let mut message = match root {
        DataFusionError::SchemaError(cause, _) => match cause.as_ref() {
            SchemaError::FieldNotFound {
                field,
                valid_fields,
            } => unknown_column(field, valid_fields, sql),
            other => other.to_string(),
        },
        DataFusionError::SQL(cause, _) => syntax(cause, sql),
        DataFusionError::NotImplemented(what) => format!("not supported: {}", unsupported(what)),
        _ => {
            let text = root.message();
            let text = InScan::find(&text).unwrap_or(&text);
            unknown_function(text)
                .or_else(|| unknown_table(text))
                .or_else(|| wrong_arguments(text, sql))
                .unwrap_or_else(|| without_bug_report(text))
        }
    };
    if message.len() > MESSAGE_BYTES_MAX {
        let start = message.floor_char_boundary(MESSAGE_BYTES_MAX / 2);
        let end = message.floor_char_boundary(message.len() - MESSAGE_BYTES_MAX / 2);
        message.replace_range(start..end, " … ");
    }
    message
}

/// Explains an expression that cannot be computed where it is.
fn unsupported(what: &str) -> &str {
    match between(what, "does not support logical expression ", "(") {
        Some("Exists" | "InSubquery" | "ScalarSubquery") => {
            "this subquery; IN and EXISTS belong in WHERE or HAVING, and other forms can be \
             computed for all keys and joined"
        }
        Some("WindowFunction") => "a window function in this place; filter by it with QUALIFY",
        _ => what,
    }
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    Some(text.split_once(start)?.1.split_once(end)?.0)
}

fn without_bug_report(text: &str) -> String {
    let lines = text
        .lines()
        .filter(|line| !line.contains("bug in DataFusion"));
    lines
        .map(str::trim)
        .collect::<Vec<_>>()
        .join(" ")
        .replace("Internal error: ", "")
        .replace("\"?table?\".", "")
}

fn syntax(error: &ParserError, sql: &str) -> String {
    match error {
        ParserError::RecursionLimitExceeded => {
            "too complex: expressions or subqueries are nested too deeply (limit 50 levels)"
                .to_owned()
        }
        // The parser reports the position, except at the end of the text.
        ParserError::ParserError(message) if message.ends_with("found: EOF") => {
            let column = sql.lines().last().unwrap_or_default().chars().count() + 1;
            format!(
                "{message} at Line: {}, Column: {column}",
                sql.lines().count().max(1)
            )
        }
        ParserError::ParserError(message) | ParserError::TokenizerError(message) => message.clone(),
    }
}

/// The candidate that `name` is most likely a misspelling or a part of.
pub fn closest<'a>(name: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    if name.len() > 64 {
        return None;
    }
    let name = name.to_lowercase();
    let rank = |candidate: &'a str| {
        let distance = strsim::osa_distance(&name, &candidate.to_lowercase());
        let is_close = distance <= name.len().div_ceil(4)
            || candidate.split('_').any(|part| part == name)
            || (name.len() > 3 && candidate.starts_with(&name));
        is_close.then_some((distance, candidate.len().abs_diff(name.len()), candidate))
    };
    candidates
        .filter_map(rank)
        .min()
        .map(|(.., candidate)| candidate)
}

fn unknown_column(column: &ColumnName, known: &[ColumnName], sql: &str) -> String {
    let name = &column.name;
    let has = |name: &str| known.iter().any(|column| column.name == name);

    let mut hints = Vec::new();
    if sql.contains(&format!("\"{name}\"")) {
        hints.push(format!(
            "double quotes name a column, write text in single quotes: '{name}'"
        ));
    }
    if let Some(same) = known.iter().find(|column| column.name == *name) {
        hints.push(format!(
            "did you mean {}?",
            same.flat_name().replace("?table?.", "")
        ));
    } else if let Some(similar) = closest(name, known.iter().map(|column| column.name.as_str())) {
        let quote = if similar.contains(char::is_uppercase) {
            "\""
        } else {
            ""
        };
        hints.push(format!("did you mean {quote}{similar}{quote}?"));
    } else if has(Column::Properties.name()) {
        hints.push(format!(
            "perhaps json_get(properties, '{name}') or json_get(attributes, '{name}')"
        ));
        hints.push("DESCRIBE events lists the columns".to_owned());
    } else if known.is_empty() {
        hints.push("is FROM events missing?".to_owned());
    } else {
        let names: Vec<_> = known
            .iter()
            .take(20)
            .map(|column| column.name.as_str())
            .collect();
        hints.push(format!("the columns here include {}", names.join(", ")));
    }
    format!("no column {}; {}", column.flat_name(), hints.join("; "))
}

fn unknown_function(message: &str) -> Option<String> {
    let name = between(message, "Invalid function '", "'")?;
    let known = function_names().iter();
    Some(match closest(name, known.map(String::as_str)) {
        _ if name.contains("json") => format!(
            "no function {name}; read JSON with json_get(column, 'a.b') or json_number(column, 'a.b')"
        ),
        Some(similar) => format!("no function {name}; did you mean {similar}?"),
        None => format!("no function {name}"),
    })
}

fn unknown_table(message: &str) -> Option<String> {
    let name = between(message, "table '", "' not found")?;
    let name = name
        .trim_start_matches("datafusion.")
        .trim_start_matches("public.");
    Some(format!("no table {name}; {ONLY_TABLE}"))
}

fn wrong_arguments(message: &str, sql: &str) -> Option<String> {
    // A function that checks its own arguments gives the best reason.
    if let Some(reason) = between(message, "coercion failed with: ", ". No function matches") {
        let reason = reason
            .trim_start_matches("Error during planning: ")
            .trim_start_matches("Execution error: ");
        let function = between(message, "Function '", "'")?;
        let reason = without_bug_report(reason);
        return Some(if reason.contains(function) {
            reason
        } else {
            format!("{function}: {reason}")
        });
    }
    let (function, types) =
        between(message, "given name and argument types '", ")'")?.split_once('(')?;
    let candidates = message.split_once("Candidate functions:")?.1;
    let mentions = |names: &[&str]| names.iter().any(|name| candidates.contains(name));
    let is_numeric = mentions(&["Int", "Float", "Decimal", "Numeric"])
        && !mentions(&["String", "Utf8", "Timestamp", "Date", "array", "Any"]);
    if is_numeric && matches!(types, "Utf8" | "Utf8View" | "Boolean") {
        let sql = sql.to_lowercase();
        let call = format!("{function}(");
        let mut arguments = sql
            .split(&call)
            .skip(1)
            .filter_map(|rest| Column::from_name(rest.split_once(')')?.0.trim()));
        let column = arguments.find(|column| data_type(column.kind()).to_string() == types);
        return Some(format!(
            "{function} needs a number, but {} is {}; use CAST(… AS DOUBLE), or json_number for a value in JSON",
            column.map_or("its argument", Column::name),
            type_names(types)
        ));
    }
    let mut forms: Vec<_> = candidates
        .lines()
        .map(str::trim)
        .filter(|form| !form.is_empty())
        .map(type_names)
        .collect();
    forms.dedup();
    forms.truncate(3);
    forms.retain(|form| !form.contains("UserDefined"));
    let expected = if forms.is_empty() {
        String::new()
    } else {
        format!("; it accepts for example {}", forms.join(" or "))
    };
    Some(format!(
        "{function} does not accept the arguments ({}){expected}",
        type_names(types)
    ))
}

fn type_names(types: &str) -> String {
    let names = [
        ("LargeUtf8", "text"),
        ("Utf8View", "text"),
        ("Utf8", "text"),
        ("String", "text"),
        ("UInt64", "integer"),
        ("Int64", "integer"),
        ("Float64", "double"),
        ("Boolean", "boolean"),
    ];
    names.iter().fold(types.to_owned(), |text, (arrow, plain)| {
        text.replace(arrow, plain)
    })
}
