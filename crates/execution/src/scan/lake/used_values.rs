//! A dictionary column with only the values of the rows that were read.
//!
//! The dictionary of a shared file has the values of all tenants. Functions are computed for a
//! whole dictionary, and Arrow results contain it.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::array::{
    Array as _, ArrayRef, AsArray as _, DictionaryArray, Int32Array, RecordBatch, new_empty_array,
};
use arrow::compute::take;
use arrow::datatypes::{DataType, FieldRef, Int32Type, Schema};
use datafusion::common::{Result, internal_err};
use datafusion::logical_expr::ColumnarValue;
use datafusion::physical_plan::PhysicalExpr;
use parking_lot::Mutex;

use super::adapter::Expr;

const UNUSED: i32 = -1;

#[derive(Debug)]
pub(super) struct UsedValues {
    column: Expr,
    seen: Mutex<Option<Seen>>,
}

/// The used part of one dictionary. It stays the same array until a row has a new value.
#[derive(Debug)]
struct Seen {
    stored: ArrayRef,
    /// The new key for each stored one.
    keys: Vec<i32>,
    /// The stored key for each new one.
    used: Vec<i32>,
    values: ArrayRef,
}

impl UsedValues {
    pub(super) fn of(column: Expr) -> Expr {
        let seen = Mutex::default();
        Arc::new(Self { column, seen })
    }
}

impl Seen {
    fn new(stored: &ArrayRef) -> Self {
        Self {
            stored: Arc::clone(stored),
            keys: vec![UNUSED; stored.len()],
            used: Vec::new(),
            values: new_empty_array(stored.data_type()),
        }
    }

    fn translate(&mut self, stored: &Int32Array) -> Result<ArrayRef> {
        let index = |key: i32| key.cast_unsigned() as usize;
        let lookup = |keys: &[i32]| -> Int32Array {
            stored.unary(|key| keys.get(index(key)).copied().unwrap_or(UNUSED))
        };
        let mut keys = lookup(&self.keys);
        if arrow::compute::min(&keys) == Some(UNUSED) {
            for key in stored.iter().flatten() {
                if let Some(new) = self.keys.get_mut(index(key)).filter(|new| **new == UNUSED) {
                    *new = i32::try_from(self.used.len()).unwrap_or(UNUSED);
                    self.used.push(key);
                }
            }
            self.values = take(&self.stored, &Int32Array::from(self.used.clone()), None)?;
            keys = lookup(&self.keys);
        }
        if keys.null_count() > 0 {
            // Some kernels use the keys of null rows too.
            keys = keys.unary(|key| key.max(0));
        }
        let values = Arc::clone(&self.values);
        Ok(Arc::new(DictionaryArray::try_new(keys, values)?))
    }
}

impl PhysicalExpr for UsedValues {
    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let column = self.column.evaluate(batch)?.into_array(batch.num_rows())?;
        let Some(dictionary) = column.as_dictionary_opt::<Int32Type>() else {
            return internal_err!("{} is not a dictionary", self.column);
        };
        if dictionary.null_count() == dictionary.len() {
            let nulls = arrow::array::new_null_array(column.data_type(), column.len());
            return Ok(nulls.into());
        }
        let (stored, mut seen) = (dictionary.values(), self.seen.lock());
        seen.take_if(|seen| !seen.stored.to_data().ptr_eq(&stored.to_data()));
        let seen = seen.get_or_insert_with(|| Seen::new(stored));
        Ok(seen.translate(dictionary.keys())?.into())
    }

    fn data_type(&self, schema: &Schema) -> Result<DataType> {
        self.column.data_type(schema)
    }

    fn return_field(&self, schema: &Schema) -> Result<FieldRef> {
        self.column.return_field(schema)
    }

    fn children(&self) -> Vec<&Expr> {
        vec![&self.column]
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Expr>) -> Result<Expr> {
        Ok(Self::of(children.swap_remove(0)))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Display for UsedValues {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "used_values({})", self.column)
    }
}

impl PartialEq for UsedValues {
    fn eq(&self, other: &Self) -> bool {
        self.column.eq(&other.column)
    }
}

impl Eq for UsedValues {}

impl Hash for UsedValues {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.column.hash(state);
    }
}
