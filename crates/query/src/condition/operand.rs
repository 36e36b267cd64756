//! A column or a JSON path that a condition compares with constants, so that an index can find the condition.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use arrow::array::{ArrayRef, AsArray as _, RecordBatch, RecordBatchOptions};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Schema};
use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::common::{DFSchema, Result};
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, ExprSchemable as _};
use datafusion::physical_expr::PhysicalExpr;
use watershed_schema::arrow::schema_of;
use watershed_schema::batch::FILTERED;
use watershed_schema::{Column, Row, Seq, ShardId, key_hash};
use xxhash_rust::xxh3::xxh3_128;

use super::{coalesce_as_case, names, needs, next_batch};
use crate::computed;
use crate::functions::Internal;

/// The operands of one condition, and the terms of each.
const OPERANDS_MAX: usize = 4;
const TERMS_MAX: usize = 128;
/// The rows that become columns at a time. Each gets a copy of the part that it shares with others.
const STEP_ROWS: usize = 128;

/// The functions of paths and of computed columns. Their work is bounded by the size of an event.
static FUNCTIONS: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
    let paths = ["json_get", "json_number", "json_extract"];
    let mut all = BTreeSet::from(paths.map(str::to_owned));
    let value = |name| computed::row::value(name, &computed::Needs::default()).ok()?;
    for value in computed::NAMES.iter().copied().filter_map(value) {
        drop(value.apply(|part| {
            if let Expr::ScalarFunction(call) = part {
                all.insert(call.name().to_owned());
            }
            Ok(TreeNodeRecursion::Continue)
        }));
    }
    all
});

/// A value of each event, and those of its hashes that a condition allows.
#[derive(Clone, Debug)]
pub struct Operand {
    /// It is the same for equal operands of different conditions.
    pub id: u128,
    /// In order.
    pub allowed: Vec<u64>,
    columns: Vec<Column>,
    value: Arc<dyn PhysicalExpr>,
}

impl Operand {
    /// Those of an analyzed condition, except for the columns of filters.
    pub(super) fn all(
        condition: &Expr,
        schema: &DFSchema,
        state: &SessionState,
    ) -> Result<Vec<Self>> {
        let (mut operands, mut all) = (BTreeMap::new(), Vec::new());
        let needed = needs::of(condition, &mut |operand, values| {
            let kind = operand
                .get_type(schema)
                .ok()
                .filter(|_| is_indexed(operand))?;
            let mut allowed = BTreeSet::new();
            for value in values {
                let value =
                    constant(value, state).filter(|one| are_alike(one.data_type(), &kind))?;
                allowed.extend(hashes(&value)?.into_iter().filter(|hash| *hash != 0));
            }
            let id = xxh3_128(format!("{operand:?}").as_bytes());
            operands.entry(id).or_insert_with(|| operand.clone());
            Some((id, allowed))
        });
        for (id, allowed) in needed.into_iter().take(OPERANDS_MAX) {
            let operand = operands.remove(&id).unwrap_or_default();
            let columns = Column::ALL.iter().copied();
            let columns = Vec::from_iter(columns.filter(|column| names(&operand, *column)));
            let own = DFSchema::try_from(schema_of(&columns))?;
            let operand = operand.transform_up(coalesce_as_case)?.data;
            all.push(Self {
                id,
                allowed: allowed.into_iter().collect(),
                value: state.create_physical_expr(operand, &own)?,
                columns,
            });
        }
        Ok(all)
    }

    /// The hash of its value in each event, or 0 for null. `None` if that fails for one of them.
    pub fn values<'a>(
        &self,
        rows: impl Iterator<Item = (ShardId, Seq, Row<'a>)>,
    ) -> Option<Vec<u64>> {
        let (mut rows, mut all) = (rows.peekable(), Vec::new());
        while rows.peek().is_some() {
            let batch = next_batch(&self.columns, rows.by_ref().take(STEP_ROWS)).ok()?;
            let values = self
                .value
                .evaluate(&batch)
                .ok()?
                .into_array(batch.num_rows());
            all.extend(hashes(&values.ok()?)?);
        }
        Some(all)
    }
}

fn is_indexed(operand: &Expr) -> bool {
    let is_filtered = |name: &str| FILTERED.iter().any(|column| column.name() == name);
    let mut terms = 0;
    let is_costly = operand.exists(|part| {
        terms += 1;
        Ok(terms > TERMS_MAX
            || matches!(part, Expr::ScalarFunction(call) if match call.func.inner().downcast_ref() {
                Some(internal) => !matches!(internal, Internal::Number | Internal::Canonical),
                None => !FUNCTIONS.contains(call.name()),
            }))
    });
    operand.any_column_refs()
        && !is_costly.unwrap_or(true)
        && !operand
            .try_as_col()
            .is_some_and(|column| is_filtered(column.name()))
}

/// The value of a constant, which may have a cast.
fn constant(value: &Expr, state: &SessionState) -> Option<ArrayRef> {
    match value {
        Expr::Literal(value, _) => value.to_array().ok(),
        _ if value.any_column_refs() || value.is_volatile() => None,
        _ => {
            let one = RecordBatchOptions::new().with_row_count(Some(1));
            let row =
                RecordBatch::try_new_with_options(Arc::new(Schema::empty()), Vec::new(), &one);
            let value = state.create_physical_expr(value.clone(), &DFSchema::empty());
            value.ok()?.evaluate(&row.ok()?).ok()?.into_array(1).ok()
        }
    }
}

/// Whether equal values of these types have the same text.
fn are_alike(one: &DataType, other: &DataType) -> bool {
    let is_plain = one.is_numeric() || matches!(one, DataType::Boolean | DataType::Timestamp(..));
    one.is_string() && other.is_string() || one == other && is_plain
}

fn hashes(values: &ArrayRef) -> Option<Vec<u64>> {
    let texts = cast(values, &DataType::Utf8).ok()?;
    let hash = |text| key_hash(if text == "-0.0" { "0.0" } else { text }) | 1;
    let all = texts.as_string::<i32>().iter();
    Some(all.map(|text| text.map_or(0, hash)).collect())
}
