//! The time range of a scan, as bounds and as conditions.

use std::sync::Arc;

use arrow::datatypes::Schema;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{BinaryExpr, Column as ColumnExpr, Literal, col, lit};
use watershed_schema::Column;
use watershed_schema::arrow::UTC;

type Expr = Arc<dyn PhysicalExpr>;

/// Inclusive bounds of `timestamp`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Times {
    pub(super) from_us: Option<i64>,
    pub(super) to_us: Option<i64>,
}

impl Times {
    /// Narrows the range by a condition, if that is exactly a bound. Returns whether it was one.
    pub(super) fn take(&mut self, condition: &Expr) -> bool {
        let bound = || {
            let binary = condition.downcast_ref::<BinaryExpr>()?;
            let column = binary.left().downcast_ref::<ColumnExpr>()?;
            let value = binary.right().downcast_ref::<Literal>()?.value();
            let (ScalarValue::TimestampMicrosecond(Some(at), _), true) =
                (value, column.name() == Column::Timestamp.name())
            else {
                return None;
            };
            match binary.op() {
                Operator::GtEq => Some((Some(*at), None)),
                Operator::Gt => Some((Some(at.checked_add(1)?), None)),
                Operator::LtEq => Some((None, Some(*at))),
                Operator::Lt => Some((None, Some(at.checked_sub(1)?))),
                _ => None,
            }
        };
        let Some((from_us, to_us)) = bound() else {
            return false;
        };
        self.from_us = self.from_us.max(from_us);
        self.to_us = self.to_us.into_iter().chain(to_us).min();
        true
    }

    /// The bounds that cut rows with this first and last time; `None` if none of them is in the range.
    pub(super) fn cutting(self, rows_us: Option<(i64, i64)>) -> Option<Self> {
        let Some((first, last)) = rows_us else {
            return Some(self);
        };
        let meets =
            self.from_us.is_none_or(|from| from <= last) && self.to_us.is_none_or(|to| first <= to);
        meets.then_some(Self {
            from_us: self.from_us.filter(|from| first < *from),
            to_us: self.to_us.filter(|to| *to < last),
        })
    }

    pub(super) fn is_unbounded(self) -> bool {
        self == Self::default()
    }

    pub(super) fn conditions(self, scanned: &Schema) -> Result<Vec<Expr>> {
        let mut conditions = Vec::<Expr>::new();
        for (operator, at) in [(Operator::GtEq, self.from_us), (Operator::LtEq, self.to_us)] {
            if at.is_some() {
                let time = lit(ScalarValue::TimestampMicrosecond(at, Some(UTC.into())));
                let column = col(Column::Timestamp.name(), scanned)?;
                conditions.push(Arc::new(BinaryExpr::new(column, operator, time)));
            }
        }
        Ok(conditions)
    }
}
