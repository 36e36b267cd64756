//! Values for `$1`, `$2`, … in a statement: what comes from a form or a variable need not be written into SQL.

use std::collections::BTreeMap;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::common::{ParamValues, ScalarValue};
use datafusion::logical_expr::LogicalPlan;
use datafusion::logical_expr::expr::Placeholder;
use datafusion::prelude::{DataFrame, Expr};

use super::syntax;
use crate::QueryError;

const BOUND_BYTES_MAX: usize = 8 << 20;

/// A value; it takes the type that the statement wants in its place, if it can.
#[derive(Clone, Debug, PartialEq)]
pub enum Param {
    /// No value.
    Null,
    /// True or false.
    Bool(bool),
    /// A whole number.
    Int(i64),
    /// A number.
    Float(f64),
    /// A text, also where a time is wanted.
    Text(String),
}

impl From<&Param> for ScalarValue {
    fn from(param: &Param) -> Self {
        match param {
            Param::Null => Self::Null,
            Param::Bool(value) => Self::Boolean(Some(*value)),
            Param::Int(value) => Self::Int64(Some(*value)),
            Param::Float(value) => Self::Float64(Some(*value)),
            Param::Text(value) => Self::Utf8(Some(value.clone())),
        }
    }
}

/// The memory that values take.
pub(super) fn bytes(params: &[Param]) -> usize {
    let text_bytes = |param: &Param| match param {
        Param::Text(text) => text.len(),
        _ => 0,
    };
    size_of_val(params) + params.iter().map(text_bytes).sum::<usize>()
}

/// Puts the values in; there must be one for each place, and none left over.
pub(super) fn bind(planned: DataFrame, params: &[Param]) -> Result<DataFrame, QueryError> {
    let of = |error| QueryError::of(error, 0);
    let request = planned.logical_plan().get_parameter_names().map_err(of)?;
    let given = |name: &String| {
        name.strip_prefix('$')?
            .parse()
            .ok()
            .filter(|number| (1..=params.len()).contains(number))
    };
    if let Some(missing) = request.iter().filter(|name| given(name).is_none()).min() {
        return Err(QueryError::invalid(
            "params",
            format!("{missing} has no value; {} were given", params.len()),
        ));
    }
    if let Some(surplus) =
        (1..=params.len()).find(|number| !request.contains(&format!("${number}")))
    {
        return Err(QueryError::invalid(
            "params",
            format!("{} were given, but the SQL has no ${surplus}", params.len()),
        ));
    }
    if params.is_empty() {
        return Ok(planned);
    }
    let mut bound_bytes = 0;
    for_each_use(planned.logical_plan(), |place| {
        if let Some(number) = given(&place.id) {
            bound_bytes += bytes(&params[number - 1..number]);
        }
    })
    .map_err(of)?;
    syntax::within(
        bound_bytes,
        BOUND_BYTES_MAX,
        "bytes of parameters, counting each use",
    )?;
    planned
        .with_param_values(ParamValues::from(
            params.iter().map(ScalarValue::from).collect::<Vec<_>>(),
        ))
        .map_err(of)
}

/// The types of `$1`, `$2`, …, each from the first use that determines one.
pub(super) fn types(plan: &LogicalPlan) -> Result<Vec<Option<DataType>>, QueryError> {
    let mut types = BTreeMap::<String, Option<DataType>>::new();
    for_each_use(plan, |place| {
        let known = types.entry(place.id.clone()).or_default();
        if known.is_none() {
            *known = place.field.as_ref().map(|field| field.data_type().clone());
        }
    })
    .map_err(|error| QueryError::of(error, 0))?;
    let numbers = 1..=types.len();
    let in_order = numbers.map(|number| {
        types.remove(&format!("${number}")).ok_or_else(|| {
            let message =
                format!("must be numbered from $1 without gaps, but the SQL has no ${number}");
            QueryError::invalid("params", message)
        })
    });
    in_order.collect()
}

/// The NULL of the kind of [`Param`] that a client sends for this type.
pub(super) fn null_for(wanted: &DataType) -> ScalarValue {
    match wanted {
        DataType::Boolean => ScalarValue::Boolean(None),
        DataType::List(item) => ScalarValue::new_null_list(item.data_type().clone(), true, 1),
        _ if wanted.is_integer() => ScalarValue::Int64(None),
        _ if wanted.is_numeric() => ScalarValue::Float64(None),
        _ => ScalarValue::Utf8(None),
    }
}

pub(super) fn for_each_use(
    plan: &LogicalPlan,
    mut visit: impl FnMut(&Placeholder),
) -> datafusion::error::Result<()> {
    let mut visit = |expr: &Expr| {
        if let Expr::Placeholder(place) = expr {
            visit(place);
        }
        Ok(TreeNodeRecursion::Continue)
    };
    plan.apply_with_subqueries(|node| node.apply_expressions(|expr| expr.apply(&mut visit)))
        .map(drop)
}
