//! Evaluates expressions once per distinct value of a dictionary-encoded Parquet column.
//!
//! The lake marks such columns in each file's footer. Within a scan, any expression of one such
//! column, `event_name ILIKE '%x%'` for example, is computed for the dictionary and looked up per row.
//! A column with only one value in a file becomes a constant.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::array::{
    Array as _, ArrayRef, AsArray as _, BooleanArray, Int32Array, RecordBatch, new_null_array,
};
use arrow::buffer::BooleanBuffer;
use arrow::compute::{cast, concat, take};
use arrow::datatypes::{DataType, FieldRef, Int32Type, Schema, SchemaRef};
use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{ColumnarValue, Operator};
use datafusion::physical_expr::expressions::{
    BinaryExpr, CastExpr, Column, IsNotNullExpr, IsNullExpr, Literal, lit,
};
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_expr_adapter::{
    DefaultPhysicalExprAdapter, PhysicalExprAdapter, PhysicalExprAdapterFactory,
};
use datafusion::physical_expr_common::physical_expr::is_volatile;
use datafusion::physical_plan::PhysicalExpr;
use parking_lot::Mutex;
use watershed_lake::ONLY_VALUE_KEY;

use super::used_values::UsedValues;
use super::{buckets, derived, folding, repeated};
use crate::runtime::{self, width};
use crate::{Optimization, plans};

const RESULT_BYTES_MAX: usize = 256;
/// Files of points are sorted by these, so the bounds of their pages exclude most values.
const SORTED: [watershed_schema::Column; 2] = [
    watershed_schema::Column::MetricName,
    watershed_schema::Column::MetricSeries,
];

pub(super) type Expr = Arc<dyn PhysicalExpr>;

/// Adapts expressions to each file.
#[derive(Debug)]
pub(crate) struct Dictionaries;

impl PhysicalExprAdapterFactory for Dictionaries {
    fn create(&self, table: SchemaRef, file: SchemaRef) -> Result<Arc<dyn PhysicalExprAdapter>> {
        let casts = DefaultPhysicalExprAdapter::new(table, Arc::clone(&file));
        Ok(Arc::new(Adapter { casts, file }))
    }
}

/// The same for a file with rows of other tenants, whose values are removed from the dictionaries.
#[derive(Debug)]
pub(crate) struct SharedDictionaries;

impl PhysicalExprAdapterFactory for SharedDictionaries {
    fn create(&self, table: SchemaRef, file: SchemaRef) -> Result<Arc<dyn PhysicalExprAdapter>> {
        let adapter = Dictionaries.create(table, Arc::clone(&file))?;
        Ok(Arc::new(SharedAdapter { adapter, file }))
    }
}

#[derive(Debug)]
struct SharedAdapter {
    adapter: Arc<dyn PhysicalExprAdapter>,
    file: SchemaRef,
}

impl PhysicalExprAdapter for SharedAdapter {
    fn rewrite(&self, expr: Expr) -> Result<Expr> {
        let is_dictionary = |column: &Column| {
            let stored = self.file.field(column.index()).data_type();
            matches!(stored, DataType::Dictionary(keys, _) if **keys == DataType::Int32)
        };
        let expr = self.adapter.rewrite(expr)?.transform_down(|part| {
            Ok(match part.downcast_ref() {
                Some(column) if is_dictionary(column) => {
                    Transformed::new(UsedValues::of(part), true, TreeNodeRecursion::Jump)
                }
                // It cannot fail, and its result holds no value of the dictionary.
                _ if prunable(&part, &self.file).is_some() => {
                    Transformed::new(part, false, TreeNodeRecursion::Jump)
                }
                _ => Transformed::no(part),
            })
        });
        Ok(expr?.data)
    }
}

#[derive(Debug)]
struct Adapter {
    /// Casts each dictionary to strings.
    casts: DefaultPhysicalExprAdapter,
    file: SchemaRef,
}

impl PhysicalExprAdapter for Adapter {
    fn rewrite(&self, expr: Expr) -> Result<Expr> {
        let expr = derived::substitute(expr, &self.file)?.transform_down(|part| {
            let text = self.only_value(&part).map(ScalarValue::from);
            let value = text.or_else(|| buckets::only_bucket(&part, &self.file));
            Ok(match value {
                Some(value) => Transformed::yes(lit(value)),
                None if buckets::holds_for_all(&part, &self.file) => Transformed::yes(lit(true)),
                None => Transformed::no(part),
            })
        })?;
        let expr = folding::fold(self.casts.rewrite(expr.data)?, &self.file)?;
        let rewritten = expr.transform_down(|part| {
            Ok(match self.per_value(&part)? {
                Some(faster) => Transformed::new(faster, true, TreeNodeRecursion::Jump),
                None => Transformed::no(part),
            })
        });
        Ok(repeated::or_unchanged(rewritten?.data))
    }
}

impl Adapter {
    fn only_value(&self, expr: &Expr) -> Option<&str> {
        let name = expr.downcast_ref::<Column>()?.name();
        let (_, field) = self.file.fields().find(name)?;
        let value = field.metadata().get(ONLY_VALUE_KEY)?;
        runtime::applies(Optimization::FileConstants).then_some(value.as_str())
    }

    fn per_value(&self, expr: &Expr) -> Result<Option<Expr>> {
        let [column] = &Vec::from_iter(collect_columns(expr))[..] else {
            return Ok(None);
        };
        let stored = self.file.field(column.index()).data_type();
        let is_dictionary = matches!(stored, DataType::Dictionary(keys, values) if **keys == DataType::Int32 && **values == DataType::Utf8);
        let is_plain = |expr: &Expr| expr.is::<Column>() || cast_column(expr).is_some();
        if !is_dictionary
            || is_plain(expr)
            || is_volatile(expr)
            || plans::is_dynamic(expr)
            || !runtime::applies(Optimization::Dictionaries)
        {
            return Ok(None);
        }
        if let Some(comparison) = prunable(expr, &self.file) {
            return Ok(Some(comparison));
        }
        let column = Arc::new(column.clone());
        if let Some(cast) = expr.downcast_ref::<CastExpr>()
            && cast.cast_type() == stored
            && is_plain(cast.expr())
        {
            return Ok(Some(column));
        }
        if (expr.is::<IsNullExpr>() || expr.is::<IsNotNullExpr>())
            && cast_column(expr.children()[0]).is_some()
            && expr.children()[0].data_type(&self.file)? == DataType::Utf8
        {
            return Arc::clone(expr).with_new_children(vec![column]).map(Some);
        }
        let of_value = Arc::clone(expr).transform_down(|part| {
            Ok(match cast_column(&part) {
                Some(_) => Transformed::yes(Arc::new(Column::new("value", 0)) as Expr),
                None => Transformed::no(part),
            })
        })?;
        Ok(Some(Arc::new(PerValue {
            column,
            of_value: of_value.data,
            field: expr.return_field(&self.file)?,
            last: Mutex::default(),
        })))
    }
}

/// Equalities of a sorted column and constants, in the form that DataFusion checks against bounds.
fn prunable(expr: &Expr, file: &Schema) -> Option<Expr> {
    let binary = expr.downcast_ref::<BinaryExpr>()?;
    let (left, right) = (binary.left(), binary.right());
    let (left, right): (Expr, Expr) = match binary.op() {
        Operator::Or => (prunable(left, file)?, prunable(right, file)?),
        Operator::Eq => {
            let column = cast_column(left).or_else(|| left.downcast_ref())?;
            SORTED
                .iter()
                .find(|sorted| sorted.name() == column.name())?;
            let value = right.downcast_ref::<Literal>()?.value();
            let value = value.cast_to(file.field(column.index()).data_type()).ok()?;
            (Arc::new(column.clone()), lit(value))
        }
        _ => return None,
    };
    Some(Arc::new(BinaryExpr::new(left, *binary.op(), right)))
}

fn cast_column(expr: &Expr) -> Option<&Column> {
    expr.downcast_ref::<CastExpr>()?.expr().downcast_ref()
}

#[derive(Debug)]
struct PerValue {
    column: Expr,
    /// The expression over a batch with one string column.
    of_value: Expr,
    field: FieldRef,
    /// The last dictionary, and the results for its values and for NULL. There are none if one
    /// fails: only the value of a selected row may fail the query.
    last: Mutex<Option<(ArrayRef, Option<ArrayRef>)>>,
}

impl PerValue {
    fn compute(&self, values: ArrayRef) -> Result<ArrayRef> {
        let batch = RecordBatch::try_from_iter_with_nullable([("value", values, true)])?;
        self.of_value.evaluate(&batch)?.into_array(batch.num_rows())
    }

    fn results(&self, values: &ArrayRef, rows: usize) -> Result<Option<ArrayRef>> {
        let mut last = self.last.lock();
        if let Some((known, results)) = &*last
            && known.to_data().ptr_eq(&values.to_data())
        {
            return Ok(results.clone());
        }
        // The batch size limits the memory of results, so it applies to the dictionary too.
        if values.len() >= rows {
            return Ok(None);
        }
        let results = self
            .compute(concat(&[values, &new_null_array(&DataType::Utf8, 1)])?)
            .ok();
        // Copies of a long result would not be counted against the query's memory.
        let results = results.filter(|results| width::of_widest(results) <= RESULT_BYTES_MAX);
        *last = Some((Arc::clone(values), results.clone()));
        Ok(results)
    }
}

/// A condition for some rows, if all values have one result. The last of `results` is that of NULL.
fn uniform(results: &BooleanArray, keys: &Int32Array) -> Option<BooleanArray> {
    let last = results.len() - 1;
    let (of_values, value) = (results.slice(0, last), results.value(0));
    if of_values.null_count() > 0 || of_values.true_count() != usize::from(value) * last {
        return None;
    }
    let bits = match keys.nulls().filter(|_| results.value(last) != value) {
        Some(valid) if value => valid.inner().clone(),
        Some(valid) => !valid.inner(),
        None if value => BooleanBuffer::new_set(keys.len()),
        None => BooleanBuffer::new_unset(keys.len()),
    };
    Some(BooleanArray::new(
        bits,
        keys.nulls().filter(|_| results.is_null(last)).cloned(),
    ))
}

impl PhysicalExpr for PerValue {
    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let column = self.column.evaluate(batch)?.into_array(batch.num_rows())?;
        if let Some(dictionary) = column.as_dictionary_opt::<Int32Type>()
            && let Ok(null_key) = i32::try_from(dictionary.values().len())
            && let Some(results) = self.results(dictionary.values(), column.len())?
        {
            let mut keys = dictionary.keys().clone();
            if let Some(same) = results.as_boolean_opt().and_then(|all| uniform(all, &keys)) {
                return Ok(ColumnarValue::Array(Arc::new(same)));
            }
            if keys.null_count() > 0 {
                keys = Int32Array::from_iter_values(keys.iter().map(|key| key.unwrap_or(null_key)));
                return Ok(take(&results, &keys, None)?.into());
            }
            return Ok(take(&results.slice(0, results.len() - 1), &keys, None)?.into());
        }
        Ok(self.compute(cast(&column, &DataType::Utf8)?)?.into())
    }

    fn return_field(&self, _: &Schema) -> Result<FieldRef> {
        Ok(Arc::clone(&self.field))
    }

    fn children(&self) -> Vec<&Expr> {
        vec![&self.column]
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Expr>) -> Result<Expr> {
        Ok(Arc::new(Self {
            column: children.swap_remove(0),
            of_value: Arc::clone(&self.of_value),
            field: Arc::clone(&self.field),
            last: Mutex::default(),
        }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Display for PerValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "per_value({}, {})", self.column, self.of_value)
    }
}

impl PartialEq for PerValue {
    fn eq(&self, other: &Self) -> bool {
        (&self.column, &self.of_value) == (&other.column, &other.of_value)
    }
}

impl Eq for PerValue {}

impl Hash for PerValue {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.column, &self.of_value).hash(state);
    }
}
