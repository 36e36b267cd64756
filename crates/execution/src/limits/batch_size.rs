//! Chooses the number of rows in a batch, so that one batch takes little time and memory.
//!
//! This goes by the plan alone. Rows that turn out to be wide restart the query with less.

use datafusion::common::Result;
use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::logical_expr::{Expr, LogicalPlan};

use crate::plans::regex_of;
use crate::runtime::{BATCH_BYTES_MAX, BATCH_ROWS_MAX};

/// For scans of many columns, and for streams.
pub const WIDE_ROWS: usize = 1024;
const WIDE_COLUMNS: usize = 32;
/// For operators that may copy one large value into every row.
const JOIN_ROWS: usize = 2048;
/// For regular expressions that are compiled for each row, which takes up to 10 MiB.
const PATTERN_ROWS: usize = 8;

/// The batch size for a plan whose constants are folded.
pub fn of(plan: &LogicalPlan) -> Result<usize> {
    let mut rows = BATCH_ROWS_MAX;
    plan.apply_with_subqueries(|node| {
        match node {
            LogicalPlan::Values(_) => return Ok(TreeNodeRecursion::Continue),
            LogicalPlan::Join(_) | LogicalPlan::Unnest(_) => rows = rows.min(JOIN_ROWS),
            LogicalPlan::TableScan(_) if node.schema().fields().len() > WIDE_COLUMNS => {
                rows = rows.min(WIDE_ROWS);
            }
            _ => {}
        }
        let mut row_bytes = 1;
        node.apply_expressions(|expr| {
            row_bytes += bytes_per_row(expr)?;
            Ok(TreeNodeRecursion::Continue)
        })?;
        rows = rows.min(BATCH_BYTES_MAX / 4 / row_bytes);
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(rows.max(1))
}

/// The size of the intermediate results of an expression, without those of functions.
fn bytes_per_row(expr: &Expr) -> Result<usize> {
    let is_literal = |expr: &Expr| matches!(expr, Expr::Literal(..));
    let mut bytes = 0;
    expr.apply(|part| {
        bytes += 8;
        match part {
            // A list of constants becomes one hash set.
            Expr::InList(list) if list.list.iter().all(is_literal) => {
                bytes += bytes_per_row(&list.expr)?;
                return Ok(TreeNodeRecursion::Jump);
            }
            Expr::Literal(value, _) => bytes += value.size() - size_of_val(value),
            _ if regex_of(part).is_some_and(Expr::any_column_refs) => {
                bytes += BATCH_BYTES_MAX / 4 / PATTERN_ROWS;
            }
            _ => {}
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(bytes)
}
