//! Translates the functions, casts and operators that only PostgreSQL has.
//!
//! An expression that is not recognised stays as it is, so the planner reports it.

use datafusion::sql::sqlparser::ast::{
    ArrayElemTypeDef, BinaryOperator, DataType, Expr, Function, FunctionArguments, Ident,
    ObjectName, TimezoneInfo, Value,
};

use super::tree::{self, constant_text, take, template};
use super::variables::Variables;
use super::{array_literal, catalog, to_char};
use crate::QueryError;
use crate::error::within;

/// The patterns of texts that a cast reads.
const ISO_PATTERNS: [&str; 4] = [
    "YYYY-MM-DD",
    "YYYY-MM-DD HH24:MI:SS",
    "YYYY-MM-DD HH24:MI:SS.MS",
    "YYYY-MM-DD HH24:MI:SS.US",
];
/// The limit for what a translation adds, and the shares of it for a value and for a subquery.
const ADDED_BYTES_MAX: usize = 8 << 20;
const VALUE_BYTES: usize = 64;
const SUBQUERY_BYTES: usize = 8 << 10;
const NO_TEXT: &str = "CAST(NULL AS TEXT)";

/// Functions that an expression replaces. There are no defaults, indexes or privileges to describe.
fn definition(function: &str) -> Option<&'static str> {
    Some(match function {
        "current_schema" => "'public'",
        "current_schemas" => "CASE WHEN $1 THEN ['pg_catalog', 'public'] ELSE ['public'] END",
        "current_date" => "CAST(now() AS DATE)",
        "current_time" | "localtime" => "CAST(now() AS TIME)",
        "localtimestamp" => "CAST(now() AS TIMESTAMP)",
        "statement_timestamp" | "clock_timestamp" => "now()",
        "array_upper" => "CAST(array_length($1, $2) AS BIGINT)",
        "array_lower" => "CASE WHEN array_length($1, $2) > 0 THEN 1 END",
        "pg_encoding_to_char" => "CASE $1 WHEN 6 THEN 'UTF8' END",
        "pg_is_in_recovery" | "pg_is_other_temp_schema" => "false",
        "pg_my_temp_schema" => "0",
        "has_table_privilege" | "has_any_column_privilege" | "has_column_privilege" => "true",
        "has_schema_privilege" | "has_database_privilege" => "true",
        "pg_table_is_visible" | "pg_type_is_visible" | "pg_function_is_visible" => "true",
        "pg_table_size" | "pg_relation_size" | "pg_total_relation_size" | "pg_database_size" => {
            "CAST(NULL AS BIGINT)"
        }
        "pg_get_expr" | "pg_get_constraintdef" | "pg_get_indexdef" | "pg_get_partkeydef" => NO_TEXT,
        "pg_get_viewdef" | "pg_get_serial_sequence" | "pg_tablespace_location" => NO_TEXT,
        "obj_description" | "shobj_description" => NO_TEXT,
        "col_description" => {
            "(SELECT max(description) FROM pg_description WHERE objoid = $1 AND objsubid = $2)"
        }
        "pg_size_pretty" => "CAST($1 AS TEXT) || ' bytes'",
        _ => return None,
    })
}

/// Translates one expression whose parts are translated already. `added` is the size of what has
/// been put into the statement after its own size was checked.
pub(super) fn translate(
    expr: &mut Expr,
    variables: &Variables,
    added: &mut usize,
) -> Result<(), QueryError> {
    let mut grow = |bytes| {
        *added += bytes;
        within(
            *added,
            ADDED_BYTES_MAX,
            "bytes of arrays and of the values of functions",
        )
    };
    if let Expr::Cast { expr: value, .. }
    | Expr::AnyOp { right: value, .. }
    | Expr::AllOp { right: value, .. } = expr
        && let Some(text) = constant_text(value).filter(|text| text.trim_start().starts_with('{'))
    {
        grow(VALUE_BYTES * text.matches(',').count())?;
    }
    let translated = match expr {
        Expr::Function(call) => {
            let value = function(call, variables)?;
            grow(match &value {
                Some(Expr::Subquery(_)) => SUBQUERY_BYTES,
                Some(value) => VALUE_BYTES + constant_text(value).map_or(0, |text| text.len()),
                None => 0,
            })?;
            value
        }
        Expr::Identifier(name) if name.quote_style.is_none() => match &*tree::folded(name) {
            "current_schema" => Some(tree::text("public")),
            _ => None,
        },
        Expr::Cast {
            expr, data_type, ..
        } => cast(expr, data_type)?,
        Expr::TypedString(typed) => {
            let mut text = Expr::Value(typed.value.clone());
            drop_offset(&mut text, &typed.data_type);
            if let Expr::Value(value) = text {
                typed.value = value;
            }
            None
        }
        Expr::Interval(interval) if interval.leading_field.is_none() => {
            spell_out_clock(&mut interval.value);
            None
        }
        Expr::AtTimeZone {
            timestamp,
            time_zone,
        } => Some(template(
            "timezone($1, $2)",
            [take(time_zone), take(timestamp)],
        )),
        // Texts are compared by their bytes, which is what these collations do here.
        Expr::Collate { expr, collation } => {
            let name = tree::parts(collation).pop().unwrap_or_default();
            matches!(&*name, "default" | "C" | "POSIX").then(|| take(expr))
        }
        Expr::BinaryOp { op, .. } => {
            unqualify_operator(op);
            None
        }
        Expr::AnyOp {
            left,
            compare_op: BinaryOperator::Eq,
            right,
            ..
        } => in_list(left, right, false)?,
        Expr::AllOp {
            left,
            compare_op: BinaryOperator::NotEq,
            right,
        } => in_list(left, right, true)?,
        Expr::Like {
            pattern,
            escape_char,
            ..
        }
        | Expr::ILike {
            pattern,
            escape_char,
            ..
        } => {
            if let Some(escape) = escape_char.clone().and_then(|value| value.into_string())
                && let Some(text) = constant_text(pattern)
            {
                (**pattern, *escape_char) = (tree::text(with_backslashes(&text, &escape)), None);
            }
            None
        }
        _ => None,
    };
    if let Some(translated) = translated {
        *expr = translated;
    }
    Ok(())
}

fn function(call: &mut Function, variables: &Variables) -> Result<Option<Expr>, QueryError> {
    if call.name.0.len() == 2 && tree::parts(&call.name)[0] == "pg_catalog" {
        call.name.0.remove(0);
    }
    let name = tree::parts(&call.name).join(".");
    let arguments = match &mut call.args {
        FunctionArguments::List(list) => tree::arguments(&mut list.args),
        _ => Vec::new(),
    };
    let text = |index: usize| arguments.get(index).and_then(|value| constant_text(value));
    Ok(Some(match &*name {
        "version" => tree::text(format!(
            "PostgreSQL {}",
            variables.setting("server_version").unwrap_or_default()
        )),
        "current_database" | "current_catalog" => tree::text(&variables.database),
        "current_user" | "session_user" | "user" | "pg_get_userbyid" => tree::text(&variables.user),
        "current_setting" if let Some(name) = text(0) => match variables.setting(&name) {
            Some(value) => tree::text(value),
            None if arguments.len() > 1 => template(NO_TEXT, []),
            None => return Err(QueryError::sql(format!("no setting {name:.100}"))),
        },
        "pg_backend_pid" => oid(Some(variables.process_id)),
        "to_timestamp" if text(1).is_some_and(|pattern| ISO_PATTERNS.contains(&&*pattern)) => {
            template(
                "CAST($1 AS TIMESTAMPTZ(6))",
                arguments.into_iter().map(take),
            )
        }
        "to_date" if text(1).is_some_and(|pattern| pattern == ISO_PATTERNS[0]) => {
            template("CAST($1 AS DATE)", arguments.into_iter().map(take))
        }
        "to_regtype" if let Some(name) = text(0) => oid(catalog::type_named(&name)),
        "to_regclass" if let Some(name) = text(0) => oid(catalog::table_named(&name)),
        // Patterns with `%` keep the meaning that they have over HTTP.
        "to_char" if text(1).is_some_and(|pattern| !pattern.contains('%')) => {
            call.name = ObjectName::from(vec![Ident::new(to_char::NAME)]);
            return Ok(None);
        }
        _ if let Some(sql) = definition(&name) => template(sql, arguments.into_iter().map(take)),
        _ => return Ok(None),
    }))
}

fn oid(found: Option<i32>) -> Expr {
    let number = found.map(|oid| tree::number(oid.into()));
    template("CAST($1 AS INT)", number)
}

fn cast(value: &mut Expr, target: &mut DataType) -> Result<Option<Expr>, QueryError> {
    let name = match target {
        DataType::Custom(name, _) => tree::parts(name).pop().unwrap_or_default(),
        DataType::Regclass => "regclass".to_owned(),
        DataType::JSON | DataType::JSONB | DataType::Uuid => "text".to_owned(),
        DataType::Array(ArrayElemTypeDef::SquareBracket(..)) => {
            if let Some(text) = constant_text(value) {
                *value = tree::array(elements(&text)?);
            }
            return Ok(None);
        }
        DataType::Interval { .. } => {
            spell_out_clock(value);
            return Ok(None);
        }
        _ => {
            drop_offset(value, target);
            return Ok(None);
        }
    };
    let constant = constant_text(value).filter(|text| text.parse::<u32>().is_err());
    let sql = match (&*name, constant) {
        ("regclass", Some(name)) => return Ok(Some(oid(catalog::table_named(&name)))),
        ("regtype", Some(name)) => return Ok(Some(oid(catalog::type_named(&name)))),
        ("regnamespace", Some(name)) => return Ok(Some(oid(catalog::schema_named(&name)))),
        // The catalogs have the names of functions in place of their ids.
        ("regproc", Some(name)) => {
            return Ok(Some(tree::text(name.trim_start_matches("pg_catalog."))));
        }
        // A parameter here is a name.
        ("regclass" | "regtype" | "regnamespace", None) if tree::placeholder(value).is_some() => {
            "CAST(CAST($1 AS TEXT) AS INT)"
        }
        ("regtype", None) => "format_type(CAST($1 AS INT), -1)",
        ("oid" | "regclass" | "regnamespace" | "int4", _) => "CAST($1 AS INT)",
        ("text" | "varchar" | "bpchar" | "char" | "name", _) => "CAST($1 AS TEXT)",
        ("int2", _) => "CAST($1 AS SMALLINT)",
        ("int8", _) => "CAST($1 AS BIGINT)",
        ("bool", _) => "CAST($1 AS BOOLEAN)",
        _ => return Ok(None),
    };
    Ok(Some(template(sql, [take(value)])))
}

/// PostgreSQL ignores the offset in a text that becomes a date or a local time; Arrow would apply it.
fn drop_offset(value: &mut Expr, target: &DataType) {
    const DATE_BYTES: usize = "2000-01-01".len();
    if matches!(
        target,
        DataType::Date | DataType::Timestamp(_, TimezoneInfo::None | TimezoneInfo::WithoutTimeZone)
    ) && let Expr::Value(literal) = value
        && let Value::SingleQuotedString(text) = &mut literal.value
        && let Some(at) = text.rfind(['+', '-']).filter(|at| *at >= DATE_BYTES)
    {
        text.truncate(text[..at].trim_end().len());
    }
}

/// Arrow does not read the end of an interval such as `2 days -01:30:00`.
fn spell_out_clock(value: &mut Expr) {
    if let Some(text) = constant_text(value).filter(|text| text.contains(':')) {
        let (start, clock) = text.rsplit_once(' ').unwrap_or(("", &text));
        let (sign, clock) = clock.split_at(usize::from(clock.starts_with(['+', '-'])));
        let sign = sign.trim_start_matches('+');
        let parts = clock.splitn(3, ':').zip(["hours", "minutes", "seconds"]);
        let parts: Vec<_> = parts
            .map(|(count, unit)| format!("{sign}{count} {unit}"))
            .collect();
        *value = tree::text(format!("{start} {}", parts.join(" ")).trim());
    }
}

fn unqualify_operator(operator: &mut BinaryOperator) {
    if let BinaryOperator::PGCustomBinaryOperator(parts) = operator {
        *operator = match parts.last().map(String::as_str) {
            Some("~") => BinaryOperator::PGRegexMatch,
            Some("!~") => BinaryOperator::PGRegexNotMatch,
            Some("=") => BinaryOperator::Eq,
            _ => return,
        };
    }
}

fn elements(text: &str) -> Result<Vec<Expr>, QueryError> {
    let elements = array_literal::parse(text)?.into_iter();
    Ok(elements
        .map(|element| element.map_or_else(tree::null, tree::text))
        .collect())
}

/// `= ANY` and `<> ALL` of a written array become `IN`, by which scans are pruned.
fn in_list(value: &mut Expr, array: &mut Expr, negated: bool) -> Result<Option<Expr>, QueryError> {
    let list = match array {
        Expr::Array(array) => std::mem::take(&mut array.elem),
        _ if let Some(text) = constant_text(array) => elements(&text)?,
        _ => return Ok(None),
    };
    Ok(Some(match list.is_empty() {
        true => tree::boolean(negated),
        false => Expr::InList {
            expr: Box::new(take(value)),
            list,
            negated,
        },
    }))
}

/// A pattern of `LIKE` with the only escape character that DataFusion knows.
fn with_backslashes(pattern: &str, escape: &str) -> String {
    let (mut converted, mut characters) = (String::new(), pattern.chars());
    while let Some(mut character) = characters.next() {
        let is_escape = escape.starts_with(character);
        if is_escape {
            character = characters.next().unwrap_or(character);
        }
        if character == '\\' || is_escape && matches!(character, '%' | '_') {
            converted.push('\\');
        }
        converted.push(character);
    }
    converted
}
