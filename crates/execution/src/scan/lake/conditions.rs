//! Orders the conditions of a scan so that skipping data never decides whether a query fails.
//!
//! Bounds, Bloom filters and word indexes describe the rows of all tenants. If `CAST(url AS INT) = 1 AND actor_id
//! = 'x'` failed only in files that are not skipped, it would reveal whether any tenant has this
//! actor. So only comparisons and searches for words, which cannot fail, skip data, and they are
//! applied to the rows first.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType, FieldRef, Schema};
use datafusion::common::tree_node::TreeNode as _;
use datafusion::common::{DataFusionError, Result};
use datafusion::logical_expr::{ColumnarValue, Operator};
use datafusion::physical_expr::expressions::{
    BinaryExpr, CastExpr, Column, DynamicFilterPhysicalExpr, InListExpr, IsNotNullExpr, IsNullExpr,
    LikeExpr, Literal, NotExpr,
};
use datafusion::physical_expr::{PhysicalExpr, conjunction, split_conjunction};
use watershed_schema::Kind;

use super::words;
use crate::messages::InScan;

/// A longer pattern may be too large for a regular expression.
pub(super) const PATTERN_BYTES_MAX: usize = 256;

type Expr = Arc<dyn PhysicalExpr>;

/// The same predicate with the comparisons first, then the searches for words, then the conditions
/// that may fail. All but the comparisons are hidden from DataFusion's pruning.
pub(super) fn ordered(predicate: &Expr) -> Expr {
    let conditions = split_conjunction(predicate).into_iter().cloned();
    let (comparisons, mut others): (Vec<_>, Vec<_>) = conditions.partition(is_comparison);
    others.sort_by_cached_key(|other| !cannot_fail(other));
    let others = others
        .into_iter()
        .map(|other| Arc::new(Fallible(other)) as Expr);
    conjunction(comparisons.into_iter().chain(others))
}

/// True only for comparisons, valid searches for words, and their combinations.
pub fn cannot_fail(condition: &Expr) -> bool {
    words::required(condition).is_some()
}

/// True only for comparisons and their combinations.
pub(crate) fn is_comparison(condition: &Expr) -> bool {
    use Operator::{And, Eq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom, Lt, LtEq, NotEq, Or};
    let is_safe = |part: &Expr| {
        if let Some(binary) = part.downcast_ref::<BinaryExpr>() {
            return matches!(
                binary.op(),
                And | Or | Eq | NotEq | Lt | LtEq | Gt | GtEq | IsDistinctFrom | IsNotDistinctFrom
            );
        }
        if let Some(like) = part.downcast_ref::<LikeExpr>() {
            let pattern = like.pattern().downcast_ref::<Literal>();
            let pattern = pattern.and_then(|pattern| pattern.value().try_as_str()?);
            return pattern.is_some_and(|pattern| pattern.len() <= PATTERN_BYTES_MAX);
        }
        if let Some(constant) = part.downcast_ref::<Literal>() {
            return !constant.value().data_type().is_nested();
        }
        part.is::<Column>()
            || part.is::<InListExpr>()
            || part.is::<IsNullExpr>()
            || part.is::<IsNotNullExpr>()
            || part.is::<NotExpr>()
            || part.is::<DynamicFilterPhysicalExpr>()
            || part.downcast_ref().is_some_and(widens_an_integer)
    };
    matches!(condition.exists(|part| Ok(!is_safe(part))), Ok(false))
}

fn widens_an_integer(cast: &CastExpr) -> bool {
    let column = cast.expr().downcast_ref::<Column>();
    let column = column.and_then(|column| watershed_schema::Column::from_name(column.name()));
    column.is_some_and(|column| matches!(column.kind(), Kind::Int | Kind::Int32))
        && matches!(cast.cast_type(), DataType::Int64 | DataType::Float64)
}

/// A condition that is evaluated for each row that the earlier ones have left.
#[derive(Debug, Eq)]
struct Fallible(Expr);

impl PhysicalExpr for Fallible {
    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let result = self.0.evaluate(batch);
        result.map_err(|error| DataFusionError::External(Box::new(InScan::of(&error))))
    }

    fn return_field(&self, schema: &Schema) -> Result<FieldRef> {
        self.0.return_field(schema)
    }

    /// Otherwise it would become a constant, and skip the file, where its column has one value.
    fn is_volatile_node(&self) -> bool {
        true
    }

    fn children(&self) -> Vec<&Expr> {
        vec![&self.0]
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Expr>) -> Result<Expr> {
        Ok(Arc::new(Self(children.swap_remove(0))))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt_sql(f)
    }
}

impl fmt::Display for Fallible {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "fallible({})", self.0)
    }
}

impl PartialEq for Fallible {
    fn eq(&self, other: &Self) -> bool {
        self.0.eq(&other.0)
    }
}

impl Hash for Fallible {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.hash(state);
    }
}
