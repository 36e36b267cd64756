//! Gives each marked expression PostgreSQL's meaning, once the types of its parts are known.
//!
//! A call that matches no signature of PostgreSQL, such as `round(duration_ms, 1)` or one of our own
//! functions, has the same meaning as over HTTP.

mod aggregates;
mod arrays;
mod calls;
mod comparisons;
mod operands;
mod paths;

use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result, ScalarValue, internal_err};
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDFImpl, Signature, Volatility, cast,
};
use datafusion::sql::sqlparser::ast::BinaryOperator;
use watershed_pgtypes::{TimeZone, Type};

use crate::limits::expansion;

pub(super) use calls::has_function;
pub(super) use operands::Typed;

/// The function that carries the arguments of a [`Mark::Call`].
pub(super) const ARGUMENTS: &str = "_arguments";
/// In a [`Mark::Planned`], in place of the name of a function.
pub(super) const SUBSCRIPT: &str = "[]";
/// In a [`Mark::Operator`], a `||` before a JSON arrow without brackets.
pub(super) const CONCAT_ARROW: &str = "||->";

/// The meaning of the two sides of a mark.
#[derive(Clone, Copy)]
pub(super) enum Mark<'a> {
    /// A constant that is a column.
    Value,
    Cast(&'a str),
    /// The left side is a call of [`ARGUMENTS`].
    Call(&'a str),
    /// DataFusion has planned the left side, perhaps as a call of this function.
    Planned(&'a str),
    Operator(&'a str),
    /// The right side is an array.
    Any(&'a str),
    All(&'a str),
}

impl fmt::Display for Mark<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Value => write!(f, "value "),
            Self::Cast(name) => write!(f, "cast {name}"),
            Self::Call(name) => write!(f, "call {name}"),
            Self::Planned(name) => write!(f, "planned {name}"),
            Self::Operator(name) => write!(f, "operator {name}"),
            Self::Any(name) => write!(f, "any {name}"),
            Self::All(name) => write!(f, "all {name}"),
        }
    }
}

impl<'a> Mark<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        Some(match text.split_once(' ')? {
            ("value", _) => Self::Value,
            ("cast", name) => Self::Cast(name),
            ("call", name) => Self::Call(name),
            ("planned", name) => Self::Planned(name),
            ("operator", name) => Self::Operator(name),
            ("any", name) => Self::Any(name),
            ("all", name) => Self::All(name),
            _ => return None,
        })
    }
}

/// The planner of one statement.
#[derive(Debug)]
pub(super) struct Planner {
    zone: TimeZone,
    copied_nodes: AtomicUsize,
}

/// The planner at one place of the statement.
#[derive(Clone, Copy)]
pub(super) struct Typing<'a> {
    planner: &'a Planner,
    schema: &'a DFSchema,
}

impl Planner {
    pub(super) fn new(zone: TimeZone) -> Self {
        Self {
            zone,
            copied_nodes: AtomicUsize::new(0),
        }
    }

    pub(super) fn at<'a>(&'a self, schema: &'a DFSchema) -> Typing<'a> {
        Typing {
            planner: self,
            schema,
        }
    }
}

impl ExprPlanner for Planner {
    fn plan_binary_op(
        &self,
        raw: RawBinaryExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        let BinaryOperator::Custom(text) = &raw.op else {
            return Ok(PlannerResult::Original(raw));
        };
        let Some(mark) = Mark::parse(text) else {
            return Ok(PlannerResult::Original(raw));
        };
        crate::runtime::check_cancelled()?;
        let (typing, left, right) = (self.at(schema), raw.left, raw.right);
        let planned = match mark {
            Mark::Value => typing.value(left)?,
            Mark::Cast(name) => match Type::named(name) {
                Some(target) => typing.cast(typing.typed(left)?, target)?,
                None if left.as_literal().is_some_and(ScalarValue::is_null) => {
                    return Ok(PlannerResult::Planned(Expr::Literal(
                        ScalarValue::Utf8(None),
                        None,
                    )));
                }
                None => return Ok(PlannerResult::Planned(left)),
            },
            Mark::Call(name) => match left {
                Expr::ScalarFunction(call) => typing.call(name, typing.all_typed(call.args)?)?,
                other => return internal_err!("{other} has no arguments"),
            },
            Mark::Planned(name) => typing.planned(name, left.unalias())?,
            Mark::Operator(name) => {
                typing.operator(name, typing.typed(left)?, typing.typed(right)?)?
            }
            Mark::Any(name) => {
                typing.quantified(name, true, typing.typed(left)?, typing.typed(right)?)?
            }
            Mark::All(name) => {
                typing.quantified(name, false, typing.typed(left)?, typing.typed(right)?)?
            }
        };
        // As plain constants, these two would take their type from their place again.
        Ok(PlannerResult::Planned(match planned {
            text @ Expr::Literal(ScalarValue::Utf8(_), _) => cast(text, DataType::Utf8),
            whole @ Expr::Literal(ScalarValue::Int64(_), _) => cast(whole, DataType::Int64),
            other => other,
        }))
    }
}

impl Typing<'_> {
    /// A second use of an expression. Nested, those would double at each level, so they are limited.
    fn copy(self, expr: &Expr) -> Result<Expr> {
        let nodes = expansion::nodes_of(expr)?;
        expansion::limited(
            nodes
                + self
                    .planner
                    .copied_nodes
                    .fetch_add(nodes, Ordering::Relaxed),
        )?;
        Ok(expr.clone())
    }
}

/// The function [`ARGUMENTS`].
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Arguments(Signature);

impl Default for Arguments {
    fn default() -> Self {
        Self(Signature::variadic_any(Volatility::Immutable))
    }
}

impl ScalarUDFImpl for Arguments {
    fn name(&self) -> &'static str {
        ARGUMENTS
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        datafusion::common::plan_err!("no function {ARGUMENTS}")
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        internal_err!("{ARGUMENTS} is never planned")
    }
}
