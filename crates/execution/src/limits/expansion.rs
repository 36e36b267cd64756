//! Refuses short statements that would become huge plans or allocations.
//!
//! The optimizer copies expressions: the operand of `BETWEEN`, the arguments of `coalesce`, the
//! definition of a column into each use of it. Nested, that grows exponentially.

use std::collections::HashMap;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::common::{DFSchema, Result, ScalarValue, plan_err};
use datafusion::logical_expr::{Expr, ExprSchemable as _, LogicalPlan};

use crate::plans::{literal, regex_of};

/// The most expression nodes of a plan after all copies.
const NODES_MAX: usize = 300_000;

/// A constant counts as one node for each so many bytes.
const NODE_BYTES: usize = 128;
/// The weight of an operator, in nodes.
const OPERATOR_NODES: usize = 16;
const FIXED_SIZE_MAX: usize = 1_024;
const CENTROIDS_MAX: i64 = 100_000;

/// The size of the definition of each computed column.
type Definitions<'a> = HashMap<&'a str, usize>;

/// The number of nodes that the plan may have after optimization. Fails if it is too large.
pub fn expanded_nodes(plan: &LogicalPlan) -> Result<usize> {
    plan_size(plan, &mut Definitions::new())
}

/// The same for an expression.
pub fn nodes_of(expr: &Expr) -> Result<usize> {
    size(expr, &Definitions::new())
}

pub fn limited(nodes: usize) -> Result<usize> {
    if nodes > NODES_MAX {
        return plan_err!(
            "too complex: more than {NODES_MAX} terms after nested expressions and subqueries are expanded"
        );
    }
    Ok(nodes)
}

/// Adds the columns that the plan computes to `outputs`.
fn plan_size<'a>(plan: &'a LogicalPlan, outputs: &mut Definitions<'a>) -> Result<usize> {
    let (mut nodes, mut columns) = (OPERATOR_NODES, Definitions::new());
    for input in plan.inputs() {
        nodes = limited(nodes + plan_size(input, &mut columns)?)?;
    }
    let mut sizes = Vec::new();
    plan.apply_expressions(|expr| {
        let size = size(expr, &columns)?;
        sizes.push(size);
        nodes = limited(nodes + size)?;
        Ok(TreeNodeRecursion::Continue)
    })?;
    let defines = matches!(plan, LogicalPlan::Projection(_) | LogicalPlan::Aggregate(_));
    for (index, field) in plan.schema().fields().iter().enumerate() {
        let size = if defines {
            sizes.get(index)
        } else {
            columns.get(field.name().as_str())
        };
        if let Some(&size @ 2..) = size {
            let known = outputs.entry(field.name()).or_default();
            *known = size.max(*known);
        }
    }
    Ok(nodes)
}

fn size(expr: &Expr, columns: &Definitions<'_>) -> Result<usize> {
    let subquery = |plan: &LogicalPlan| plan_size(plan, &mut Definitions::new());
    let mut nodes = match expr {
        Expr::Column(column) => columns.get(column.name.as_str()).copied().unwrap_or(1),
        Expr::Literal(value, _) => 1 + value.size() / NODE_BYTES,
        Expr::ScalarSubquery(query) => subquery(&query.subquery)?,
        Expr::Exists(test) => subquery(&test.subquery.subquery)?,
        Expr::InSubquery(test) => 3 * subquery(&test.subquery.subquery)?,
        Expr::SetComparison(test) => 3 * subquery(&test.subquery.subquery)?,
        _ => 1,
    };
    let mut index = 0;
    expr.apply_children(|child| {
        nodes = limited(nodes + copies(expr, index) * size(child, columns)?)?;
        index += 1;
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(nodes)
}

/// The number of copies that the optimizer may make of a child.
fn copies(parent: &Expr, child: usize) -> usize {
    match parent {
        Expr::ScalarFunction(call)
            if matches!(call.name(), "coalesce" | "nvl") && child + 1 < call.args.len() =>
        {
            2
        }
        Expr::Case(case)
            if case.expr.is_none()
                && child.is_multiple_of(2)
                && child / 2 < case.when_then_expr.len() =>
        {
            3
        }
        Expr::Between(_) | Expr::InSubquery(_) if child == 0 => 2,
        Expr::InList(list) if child == 0 => list.list.len().clamp(1, 3),
        Expr::ScalarFunction(call) if call.name() != "regexp_like" => 1,
        _ if child == 0 && regex_of(parent).is_some() => 4,
        _ => 1,
    }
}

/// Refuses constants from which DataFusion takes the size of an allocation.
pub fn check_sizes(expr: &Expr, schema: &DFSchema) -> Result<()> {
    let (function, args) = match expr {
        Expr::Cast(cast) => return check_type(cast.field.data_type()),
        Expr::TryCast(cast) => return check_type(cast.field.data_type()),
        Expr::ScalarFunction(call) if call.name().starts_with("arrow_") => {
            return check_type(&expr.get_type(schema)?);
        }
        Expr::AggregateFunction(call) => (call.func.name(), &call.params.args),
        Expr::WindowFunction(call) => (call.fun.name(), &call.params.args),
        _ => return Ok(()),
    };
    let centroids = match function {
        "approx_percentile_cont" => args.get(2),
        "approx_percentile_cont_with_weight" => args.get(3),
        _ => None,
    };
    match centroids.map(literal) {
        None | Some(Some(ScalarValue::Int64(Some(..=CENTROIDS_MAX)))) => Ok(()),
        Some(_) => plan_err!(
            "{function}: the number of centroids must be a constant of at most {CENTROIDS_MAX}"
        ),
    }
}

fn check_type(data_type: &DataType) -> Result<()> {
    if fixed_size(data_type) > FIXED_SIZE_MAX {
        return plan_err!("the type {data_type} has more than {FIXED_SIZE_MAX} elements");
    }
    Ok(())
}

fn fixed_size(data_type: &DataType) -> usize {
    use DataType::{
        Dictionary, FixedSizeBinary, FixedSizeList, LargeList, LargeListView, List, ListView, Map,
        RunEndEncoded, Struct, Union,
    };
    let count = |size: &i32| usize::try_from(*size).unwrap_or(usize::MAX);
    match data_type {
        FixedSizeBinary(size) => count(size),
        FixedSizeList(item, size) => count(size).saturating_mul(fixed_size(item.data_type())),
        List(item)
        | LargeList(item)
        | ListView(item)
        | LargeListView(item)
        | Map(item, _)
        | RunEndEncoded(_, item) => fixed_size(item.data_type()),
        Dictionary(_, values) => fixed_size(values),
        Struct(fields) => fields
            .iter()
            .map(|field| fixed_size(field.data_type()))
            .fold(0, usize::saturating_add),
        Union(fields, _) => fields
            .iter()
            .map(|(_, field)| fixed_size(field.data_type()))
            .fold(0, usize::saturating_add),
        _ => 1,
    }
}
