//! Puts the values of parameters into the syntax tree, where they act like constants of their types.

use arrow::datatypes::{DataType, Field};
use datafusion::logical_expr::Expr as Planned;
use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr, Statement};
use watershed_pgtypes::Type;

use super::names;
use crate::QueryError;
use crate::error::within;
use crate::tree;
use crate::walk::{self, NodeMut};

const BOUND_BYTES_MAX: usize = 8 << 20;
/// The share of that limit for a value or an element, besides its text.
const VALUE_BYTES: usize = 64;

/// A value for `$1`, `$2`, …
#[derive(Clone, Debug)]
pub struct Parameter {
    /// Its type. One that is not known counts as text.
    pub oid: u32,
    /// Whether the client has left the type open.
    pub is_inferred: bool,
    /// Its text form; `None` for NULL.
    pub text: Option<String>,
}

pub(super) fn insert(statement: &mut Statement, values: &[Parameter]) -> Result<(), QueryError> {
    let mut binder = Binder { values, bytes: 0 };
    walk::try_change(statement, |node| match node {
        NodeMut::BeforeExpr(expr) => binder.bind(expr),
        _ => Ok(()),
    })
}

struct Binder<'a> {
    values: &'a [Parameter],
    bytes: usize,
}

impl Binder<'_> {
    /// A path has no type, so a value without one that spells a number is ordered as that, as it is over HTTP.
    fn beside_path(&self, path: &Expr, other: &mut Expr) {
        if let Some(Parameter {
            is_inferred: true,
            text: Some(text),
            ..
        }) = tree::placeholder(other).and_then(|at| self.values.get(at))
            && names::is_path(path)
            && text.len() < VALUE_BYTES
            && serde_json::from_str::<serde_json::Number>(text).is_ok()
        {
            let kind = if text.parse::<i64>().is_ok() {
                "int8"
            } else {
                "float8"
            };
            *other = tree::cast(tree::text(text), kind);
        }
    }

    fn bind(&mut self, expr: &mut Expr) -> Result<(), QueryError> {
        use BinaryOperator::{Gt, GtEq, Lt, LtEq};
        match expr {
            Expr::BinaryOp {
                left,
                op: Lt | LtEq | Gt | GtEq,
                right,
            } => {
                self.beside_path(left, right);
                self.beside_path(right, left);
            }
            Expr::Between {
                expr, low, high, ..
            } => [low, high]
                .into_iter()
                .for_each(|end| self.beside_path(expr, end)),
            _ => {}
        }
        let Some(value) = tree::placeholder(expr).and_then(|index| self.values.get(index)) else {
            return Ok(());
        };
        let (text, kind) = (
            value.text.as_deref(),
            Type::with_oid(value.oid).unwrap_or(Type::Text),
        );
        let elements = text
            .filter(|_| matches!(kind, Type::Array(_)))
            .map_or(0, |text| text.matches(',').count());
        self.bytes += VALUE_BYTES * (1 + elements) + text.map_or(0, str::len);
        within(
            self.bytes,
            BOUND_BYTES_MAX,
            "bytes of parameters, counting each use",
        )?;
        *expr = match (kind, text) {
            (Type::Text, Some(text)) => tree::text(text),
            (Type::Text, None) => tree::cast(tree::null(), "unknown"),
            _ => tree::cast(text.map_or_else(tree::null, tree::text), &kind.name()),
        };
        Ok(())
    }
}

/// Gives a parameter of `LIMIT` its type.
pub(super) fn infer_count(expr: &mut Planned) {
    if let Planned::Placeholder(place) = expr {
        (place.field).get_or_insert_with(|| Field::new("", DataType::Int64, true).into());
    }
}
