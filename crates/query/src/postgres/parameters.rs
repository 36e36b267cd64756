//! Puts the values of parameters into the syntax tree, where they act like constants of their types.

use std::ops::ControlFlow;

use arrow::datatypes::{DataType, Field};
use datafusion::common::DFSchema;
use datafusion::logical_expr::{Expr as Planned, ExprSchemable as _};
use datafusion::sql::sqlparser::ast::{Expr, Statement, visit_expressions_mut};

use super::types::{INTEGER, TYPES, element_oid};
use super::{array_literal, tree};
use crate::QueryError;
use crate::error::within;

const BOUND_BYTES_MAX: usize = 8 << 20;
/// The share of that limit for a value or an element, besides its text.
const VALUE_BYTES: usize = 64;

/// A value for `$1`, `$2`, …
#[derive(Clone, Debug)]
pub struct Parameter {
    /// Its type. One that is not known counts as text.
    pub oid: u32,
    /// Its text form; `None` for NULL.
    pub text: Option<String>,
}

pub(super) fn insert(statement: &mut Statement, values: &[Parameter]) -> Result<(), QueryError> {
    let mut bytes = 0;
    let mut insert = |expr: &mut Expr| {
        let Some(value) = tree::placeholder(expr).and_then(|index| values.get(index)) else {
            return Ok(());
        };
        let text = value.text.as_deref();
        *expr = match (element_oid(value.oid), text) {
            (None, _) => constant(value.oid, text),
            (Some(oid), None) => tree::array(vec![constant(oid, None)]),
            (Some(oid), Some(text)) => {
                let elements = array_literal::parse(text)?;
                bytes += VALUE_BYTES * elements.len();
                let elements = elements.iter().map(|text| constant(oid, text.as_deref()));
                tree::array(elements.collect())
            }
        };
        if text.is_none() && matches!(expr, Expr::Array(_)) {
            *expr = tree::template("CASE WHEN false THEN $1 END", [tree::take(expr)]);
        }
        bytes += VALUE_BYTES + text.map_or(0, str::len);
        let what = "bytes of parameters, counting each use";
        within(bytes, BOUND_BYTES_MAX, what)
    };
    let visited = visit_expressions_mut(statement, |expr| {
        insert(expr).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    });
    visited.break_value().map_or(Ok(()), Err)
}

/// Gives a parameter the type that its place implies, where DataFusion does not.
pub(super) fn infer(expr: &mut Planned, schema: &DFSchema, is_limit: bool) {
    let (place, kind) = match expr {
        Planned::Cast(cast) => (&mut *cast.expr, cast.field.data_type().clone()),
        Planned::ScalarFunction(call) if call.name() == "array_has" => match &mut call.args[..] {
            [list, element] => match element.get_type(schema) {
                Ok(kind) => (list, DataType::new_list(kind, true)),
                Err(_) => return,
            },
            _ => return,
        },
        _ if is_limit => (expr, DataType::Int64),
        _ => return,
    };
    if let Planned::Placeholder(place) = place {
        (place.field).get_or_insert_with(|| Field::new("", kind, true).into());
    }
}

fn constant(oid: u32, text: Option<&str>) -> Expr {
    let known = TYPES.iter().find(|(known, ..)| *known == oid);
    let sql = known.map_or("$1", |(.., sql)| sql);
    match text {
        // `LIMIT` and several functions need a literal.
        Some(text)
            if sql == INTEGER
                && let Ok(whole) = text.trim().parse() =>
        {
            Expr::Nested(Box::new(tree::number(whole)))
        }
        Some(text) if sql == "$1" => tree::text(text),
        Some(text) => tree::template(sql, [tree::text(text)]),
        None if sql == "$1" => tree::template("CAST(NULL AS TEXT)", []),
        None => tree::template(sql, []),
    }
}
