//! The time range of a scan, as bounds and as conditions.

use std::sync::Arc;

use arrow::datatypes::Schema;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, Column as ColumnExpr, Literal, col, lit};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use watershed_schema::Column;
use watershed_schema::arrow::UTC;

use crate::functions::seen::{COLUMNS, IS_SEEN, Window};

type Expr = Arc<dyn PhysicalExpr>;

fn window_of(condition: &Expr) -> Option<Window> {
    let call = condition.downcast_ref::<ScalarFunctionExpr>()?;
    Window::of(
        call.name(),
        call.args(),
        |argument| Some(argument.downcast_ref::<ColumnExpr>()?.name()),
        |argument| Some(argument.downcast_ref::<Literal>()?.value()),
    )
}

/// Inclusive bounds of `timestamp`, or of the time at which rules see an event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Times {
    pub(super) from_us: Option<i64>,
    pub(super) to_us: Option<i64>,
    /// That of the [`Window`], if they are the latter.
    pub(super) offset_us: Option<i64>,
}

impl Times {
    /// Narrows the range by a condition, if that is exactly a bound. Returns whether it was one.
    pub(super) fn take(&mut self, condition: &Expr) -> bool {
        if let Some(window) = window_of(condition).filter(|_| self.is_unbounded()) {
            (self.from_us, self.to_us) = (Some(window.from_us), Some(window.to_us));
            self.offset_us = Some(window.offset_us);
            return true;
        }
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
        let Some((from_us, to_us)) = bound().filter(|_| self.offset_us.is_none()) else {
            return false;
        };
        self.from_us = self.from_us.max(from_us);
        self.to_us = self.to_us.into_iter().chain(to_us).min();
        true
    }

    /// The same for rows that rules see no later than `max_seen_us`.
    pub(super) fn cutting_rows(
        self,
        rows_us: Option<(i64, i64)>,
        max_seen_us: i64,
    ) -> Option<Self> {
        let last_us = |own_us| self.offset_us.map_or(own_us, |_| max_seen_us);
        self.cutting(rows_us.map(|(first, last)| (first, last_us(last))))
    }

    /// The bounds that cut rows with this first and last time; `None` if none of them is in the range.
    pub(super) fn cutting(self, rows_us: Option<(i64, i64)>) -> Option<Self> {
        let Some((first, last)) = rows_us else {
            return Some(self);
        };
        let meets =
            self.from_us.is_none_or(|from| from <= last) && self.to_us.is_none_or(|to| first <= to);
        let from_us = self.from_us.filter(|from| first < *from);
        let to_us = self.to_us.filter(|to| *to < last);
        meets.then_some(Self {
            from_us,
            to_us,
            offset_us: self.offset_us.filter(|_| from_us.or(to_us).is_some()),
        })
    }

    pub(super) fn is_unbounded(self) -> bool {
        self == Self::default()
    }

    pub(super) fn conditions(self, scanned: &Schema) -> Result<Vec<Expr>> {
        if let Some(offset_us) = self.offset_us {
            let window = Window {
                offset_us,
                from_us: self.from_us.unwrap_or(i64::MIN),
                to_us: self.to_us.unwrap_or(i64::MAX),
            };
            let columns = COLUMNS.iter().map(|column| col(column.name(), scanned));
            let arguments = columns.chain(window.constants().map(|number| Ok(lit(number))));
            let (function, arguments) = (Arc::clone(&IS_SEEN), arguments.collect::<Result<_>>()?);
            let call = ScalarFunctionExpr::try_new(function, arguments, scanned, Arc::default())?;
            return Ok(vec![Arc::new(call)]);
        }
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
