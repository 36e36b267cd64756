//! `LIKE` and `~` with patterns that may be slow, in slices between which a query can be cancelled.
//!
//! The regular expression engine usually takes one step per byte of text. In the worst case it takes
//! as many as the pattern has positions, and it cannot be interrupted.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, RecordBatch};
use arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue, exec_err};
use datafusion::logical_expr::{ColumnarValue, Expr, Operator, ScalarFunctionArgs};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, Literal};
use watershed_pgtypes::{QUICK_POSITIONS_MAX, ROW_STEPS_MAX};

use crate::plans::is_regex;
use crate::runtime::{check_cancelled, threads, width};

/// The steps between two checks for cancellation.
const SLICE_STEPS: usize = 1 << 24;
/// Each regular expression of a slice is compiled, which takes up to 10 MiB.
const COMPILE_STEPS: usize = SLICE_STEPS / 8;

/// The operator and the operands, if `expr` matches a pattern that may be slow.
pub(crate) fn take_if_slow(expr: &mut Expr) -> Option<(Operator, Vec<Expr>)> {
    let (operator, text, pattern) = match expr {
        Expr::BinaryExpr(binary) if is_regex(binary.op) || is_like(binary.op) => {
            (binary.op, &mut binary.left, &mut binary.right)
        }
        Expr::Like(like) if like.escape_char.is_none_or(|escape| escape == '\\') => {
            let operator = match (like.negated, like.case_insensitive) {
                (false, false) => Operator::LikeMatch,
                (false, true) => Operator::ILikeMatch,
                (true, false) => Operator::NotLikeMatch,
                (true, true) => Operator::NotILikeMatch,
            };
            (operator, &mut like.expr, &mut like.pattern)
        }
        _ => return None,
    };
    let is_quick = pattern
        .as_literal()
        .is_some_and(|pattern| positions(operator, pattern) <= QUICK_POSITIONS_MAX);
    (!is_quick).then(|| {
        (
            operator,
            vec![std::mem::take(&mut **text), std::mem::take(&mut **pattern)],
        )
    })
}

fn is_like(operator: Operator) -> bool {
    use Operator::{ILikeMatch, LikeMatch, NotILikeMatch, NotLikeMatch};
    matches!(
        operator,
        LikeMatch | ILikeMatch | NotLikeMatch | NotILikeMatch
    )
}

/// The wildcards and character classes on the longest path through a pattern; 0 if it is invalid.
pub(super) fn positions(operator: Operator, pattern: &ScalarValue) -> usize {
    let text = pattern.try_as_str().flatten().unwrap_or_default();
    if is_like(operator) {
        text.matches(['_', '%']).count()
    } else {
        regex_syntax::parse(text).map_or(0, |regex| watershed_pgtypes::positions(&regex))
    }
}

pub(crate) fn invoke(operator: Operator, call: &ScalarFunctionArgs) -> Result<ColumnarValue> {
    let texts = call.args[0].to_array(call.number_rows)?;
    Ok(evaluate(operator, &texts, &call.args[1])?.into())
}

pub(super) fn evaluate(
    operator: Operator,
    texts: &ArrayRef,
    patterns: &ColumnarValue,
) -> Result<ArrayRef> {
    let constant = match patterns {
        ColumnarValue::Scalar(pattern) => positions(operator, pattern),
        ColumnarValue::Array(_) => 0,
    };
    let mut parts = vec![arrow::array::new_empty_array(&DataType::Boolean)];
    let (mut start, mut steps) = (0, 0);
    for row in 0..texts.len() {
        let mut count = constant;
        if let ColumnarValue::Array(patterns) = patterns {
            count = positions(operator, &ScalarValue::try_from_array(patterns, row)?);
            steps += if is_regex(operator) {
                COMPILE_STEPS
            } else {
                count << 10
            };
        }
        let bytes = width::of_rows(texts, row..row + 1);
        if count > QUICK_POSITIONS_MAX && bytes.saturating_mul(count) > ROW_STEPS_MAX {
            return exec_err!(
                "a LIKE pattern or regular expression with {count} wildcards is too slow for a text of {bytes} bytes: the limit for their product is {ROW_STEPS_MAX}"
            );
        }
        steps += bytes * count;
        if steps >= SLICE_STEPS || row + 1 == texts.len() {
            check_cancelled()?;
            let slice = texts.slice(start, row + 1 - start);
            let work = || matches(operator, slice, patterns, start);
            parts.push(threads::compute(steps > 2 * SLICE_STEPS, work)?);
            (start, steps) = (row + 1, 0);
        }
    }
    let parts: Vec<&dyn Array> = parts.iter().map(AsRef::as_ref).collect();
    Ok(arrow::compute::concat(&parts)?)
}

/// Matches `texts` against the patterns from row `start` on.
fn matches(
    operator: Operator,
    texts: ArrayRef,
    patterns: &ColumnarValue,
    start: usize,
) -> Result<ArrayRef> {
    let rows = texts.len();
    let mut columns = vec![("text", texts)];
    let pattern: Arc<dyn PhysicalExpr> = match patterns {
        ColumnarValue::Scalar(pattern) => Arc::new(Literal::new(pattern.clone())),
        ColumnarValue::Array(patterns) => {
            columns.push(("pattern", patterns.slice(start, rows)));
            Arc::new(Column::new("pattern", 1))
        }
    };
    BinaryExpr::new(Arc::new(Column::new("text", 0)), operator, pattern)
        .evaluate(&RecordBatch::try_from_iter(columns)?)?
        .into_array(rows)
}
