//! Translates the functions and casts that describe the server and the session.
//!
//! An expression that is not recognised stays as it is, so the planner reports it.

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, DataType, Expr, Function, FunctionArguments,
};

use super::catalog;
use super::variables::Variables;
use crate::QueryError;
use crate::error::within;
use crate::tree::{self, constant_text, take, template};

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
        "statement_timestamp" | "clock_timestamp" => "now()",
        "array_upper" => "array_length($1, $2)",
        "pg_advisory_unlock_all" => "''",
        "array_lower" => "CASE WHEN array_length($1, $2) > 0 THEN 1 END",
        "pg_encoding_to_char" => "CASE $1 WHEN 6 THEN 'UTF8' END",
        "pg_is_in_recovery" | "pg_is_other_temp_schema" => "false",
        "pg_my_temp_schema" => "0",
        "has_table_privilege" | "has_any_column_privilege" | "has_column_privilege" => "true",
        "has_schema_privilege" | "has_database_privilege" => "true",
        "pg_table_is_visible" | "pg_type_is_visible" | "pg_function_is_visible" => "true",
        "pg_stat_get_numscans" => "CAST(0 AS BIGINT)",
        "pg_table_size" | "pg_relation_size" | "pg_total_relation_size" | "pg_database_size" => {
            "CAST(NULL AS BIGINT)"
        }
        "pg_get_expr" | "pg_get_constraintdef" | "pg_get_indexdef" | "pg_get_partkeydef" => NO_TEXT,
        "pg_get_viewdef" | "pg_get_serial_sequence" | "pg_tablespace_location" => NO_TEXT,
        "obj_description" | "shobj_description" | "pg_get_ruledef" => NO_TEXT,
        "col_description" => {
            "(SELECT max(description) FROM pg_description WHERE objoid = $1 AND objsubid = $2)"
        }
        "pg_size_pretty" => "CAST($1 AS TEXT) || ' bytes'",
        _ => return None,
    })
}

/// The functions of the start of the transaction.
fn of_start(function: &str) -> Option<&'static str> {
    Some(match function {
        "now" | "current_timestamp" | "transaction_timestamp" => "$1",
        "current_date" => "CAST($1 AS DATE)",
        "current_time" | "localtime" => "CAST($1 AS TIME)",
        "localtimestamp" => "CAST($1 AS TIMESTAMP)",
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
        } => cast(expr, data_type),
        // Texts are compared by their bytes, which is what these collations do here.
        Expr::Collate { expr, collation } => {
            let name = tree::parts(collation).pop().unwrap_or_default();
            matches!(&*name, "default" | "C" | "POSIX").then(|| take(expr))
        }
        Expr::BinaryOp { op, .. } => {
            unqualify_operator(op);
            None
        }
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
        "set_config" if let (Some(name), [_, value, is_local]) = (text(0), &arguments[..]) => {
            let Some(is_local) =
                tree::constant_boolean(is_local).filter(|_| constant_text(value).is_some())
            else {
                // A statement that is only described has no values yet.
                let sql = "CAST(CAST('set_config needs constants' || CAST($2 AS TEXT) || CAST($3 AS BOOLEAN) AS INT) AS TEXT)";
                return Ok(Some(template(sql, arguments.into_iter().map(take))));
            };
            variables
                .assignments
                .lock()
                .push((name, text(1).unwrap_or_default(), is_local));
            tree::text(text(1).unwrap_or_default())
        }
        _ if let Some(sql) = of_start(&name).filter(|_| arguments.is_empty()) => {
            let start = variables
                .began_at
                .map(|at| tree::cast(tree::text(at.to_rfc3339()), "timestamptz"));
            template(sql, [start.unwrap_or_else(|| tree::call("now", []))])
        }
        "to_regtype" if let Some(name) = text(0) => oid(catalog::type_named(&name)),
        "to_regclass" if let Some(name) = text(0) => oid(catalog::table_named(&name)),
        _ if let Some(sql) = definition(&name) => template(sql, arguments.into_iter().map(take)),
        _ => return Ok(None),
    }))
}

fn oid(found: Option<i32>) -> Expr {
    let number = found.map(|oid| tree::number(oid.into()));
    template("CAST($1 AS INT)", number)
}

/// The casts to the types whose values are the names of objects.
fn cast(value: &mut Expr, target: &DataType) -> Option<Expr> {
    let name = match target {
        DataType::Custom(name, _) => tree::parts(name).pop()?,
        DataType::Regclass => "regclass".to_owned(),
        _ => return None,
    };
    let constant = constant_text(value).filter(|text| text.parse::<u32>().is_err());
    let sql = match (&*name, constant) {
        ("regclass", Some(name)) => return Some(oid(catalog::table_named(&name))),
        ("regtype", Some(name)) => return Some(oid(catalog::type_named(&name))),
        ("regnamespace", Some(name)) => return Some(oid(catalog::schema_named(&name))),
        // The catalogs have the names of functions in place of their ids.
        ("regproc", Some(name)) => {
            return Some(tree::text(name.trim_start_matches("pg_catalog.")));
        }
        // A parameter here is a name.
        ("regclass" | "regtype" | "regnamespace", None) if tree::placeholder(value).is_some() => {
            "CAST(CAST($1 AS TEXT) AS INT)"
        }
        ("regtype", None) => "format_type(CAST($1 AS INT), -1)",
        ("regclass" | "regnamespace", _) => "CAST($1 AS INT)",
        _ => return None,
    };
    Some(template(sql, [take(value)]))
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
