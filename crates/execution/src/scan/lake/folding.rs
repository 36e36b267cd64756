//! Removes the branches of an expression that the constants of a file rule out, so that their columns
//! are not read. DataFusion folds only what has no column at all.
//!
//! **Invariant:** what is removed would not have been evaluated, or cannot fail.

use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::datatypes::Schema;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::PhysicalExpr as _;
use datafusion::physical_expr::expressions::{BinaryExpr, CaseExpr, Literal, lit};

use super::adapter::Expr;
use super::conditions::is_comparison;
use crate::{Optimization, plans, runtime};

pub(super) fn fold(expr: Expr, file: &Schema) -> Result<Expr> {
    if !runtime::is_on(Optimization::FileConstants) {
        return Ok(expr);
    }
    let folded = expr.transform_up(|part| {
        let shorter = of_logic(&part).or_else(|| of_case(part.downcast_ref()?, file));
        let shorter = shorter.or_else(|| of_constants(&part));
        Ok(shorter.map_or(Transformed::no(part), Transformed::yes))
    });
    Ok(folded?.data)
}

fn is(expr: &Expr, value: bool) -> bool {
    (expr.downcast_ref::<Literal>())
        .is_some_and(|constant| *constant.value() == ScalarValue::from(value))
}

fn of_constants(expr: &Expr) -> Option<Expr> {
    let parts = expr.children();
    let is_constant = !parts.is_empty() && parts.iter().all(|part| part.is::<Literal>());
    if !is_constant || !is_comparison(expr) || plans::is_dynamic(expr) {
        return None;
    }
    let one = RecordBatchOptions::new().with_row_count(Some(1));
    let row =
        RecordBatch::try_new_with_options(Arc::new(Schema::empty()), Vec::new(), &one).ok()?;
    let value = expr.evaluate(&row).ok()?.into_array(1).ok()?;
    ScalarValue::try_from_array(&value, 0).ok().map(lit)
}

fn of_logic(expr: &Expr) -> Option<Expr> {
    let both = expr.downcast_ref::<BinaryExpr>()?;
    let decisive = match both.op() {
        Operator::And => false,
        Operator::Or => true,
        _ => return None,
    };
    let (left, right) = (both.left(), both.right());
    if is(left, decisive) || is(right, !decisive) {
        return Some(Arc::clone(left));
    }
    (is(left, !decisive) || is(right, decisive) && is_comparison(left)).then(|| Arc::clone(right))
}

fn of_case(case: &CaseExpr, file: &Schema) -> Option<Expr> {
    let all = case.when_then_expr();
    if case.expr().is_some() || !all.iter().any(|(when, _)| when.is::<Literal>()) {
        return None;
    }
    let (mut open, mut otherwise) = (Vec::new(), case.else_expr().cloned());
    for (when, then) in all.iter().cloned() {
        if is(&when, true) {
            otherwise = Some(then);
            break;
        }
        if !when.is::<Literal>() {
            open.push((when, then));
        }
    }
    let kind = case.data_type(file).ok()?;
    let shorter: Expr = match open.is_empty() {
        true => otherwise.or_else(|| ScalarValue::try_new_null(&kind).ok().map(lit))?,
        false => Arc::new(CaseExpr::try_new(None, open, otherwise).ok()?),
    };
    (shorter.data_type(file).ok()? == kind).then_some(shorter)
}
