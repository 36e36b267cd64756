//! A constant as a dictionary column. DataFusion builds such an array key by key for every batch.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, new_null_array};
use arrow::datatypes::{DataType, Schema};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::ColumnarValue;
use datafusion::physical_expr::expressions::{CastExpr, Literal};
use datafusion::physical_plan::PhysicalExpr;
use parking_lot::Mutex;

use super::adapter::Expr;

/// Replaces `expr` if it casts a constant to a dictionary.
pub(super) fn or_unchanged(expr: Expr) -> Expr {
    let value = expr.downcast_ref::<CastExpr>().and_then(|cast| {
        let is_dictionary = matches!(cast.cast_type(), DataType::Dictionary(..));
        let literal = cast.expr().downcast_ref::<Literal>();
        let value = literal.filter(|_| is_dictionary)?.value();
        value.cast_to(cast.cast_type()).ok()
    });
    value.map_or(expr, |value| {
        let longest = Mutex::new(new_null_array(&value.data_type(), 0));
        Arc::new(Repeated { value, longest })
    })
}

#[derive(Debug)]
struct Repeated {
    value: ScalarValue,
    longest: Mutex<ArrayRef>,
}

impl PhysicalExpr for Repeated {
    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let (mut longest, rows) = (self.longest.lock(), batch.num_rows());
        if longest.len() < rows {
            *longest = if self.value.is_null() {
                new_null_array(longest.data_type(), rows)
            } else {
                self.value.to_array_of_size(rows)?
            };
        }
        Ok(longest.slice(0, rows).into())
    }

    fn data_type(&self, _: &Schema) -> Result<DataType> {
        Ok(self.value.data_type())
    }

    fn nullable(&self, _: &Schema) -> Result<bool> {
        Ok(self.value.is_null())
    }

    fn children(&self) -> Vec<&Expr> {
        Vec::new()
    }

    fn with_new_children(self: Arc<Self>, _: Vec<Expr>) -> Result<Expr> {
        Ok(self)
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Display for Repeated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "repeated({})", self.value)
    }
}

impl PartialEq for Repeated {
    fn eq(&self, other: &Self) -> bool {
        self.value == other.value
    }
}

impl Eq for Repeated {}

impl Hash for Repeated {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.value.hash(state);
    }
}
