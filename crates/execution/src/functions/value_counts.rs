//! `value_counts(x)`: the frequent values of an expression with their counts, as JSON, in bounded memory.
//!
//! Counts are exact up to [`VALUES_MAX`] distinct values. Beyond that the rarer half is evicted whenever the table is
//! full (lossy counting), and the result states by how much a count can be too low. Unlike `GROUP BY`, any number of
//! these aggregates share one scan without multiplying each other's groups. A second argument is the number of events
//! in a row of a summary.

use std::sync::Arc;

use arrow::array::{Array as _, ArrayRef, AsArray as _, Int64Array, PrimitiveArray};
use arrow::compute::{cast, max, min};
use arrow::datatypes::{
    ArrowNativeType as _, ArrowPrimitiveType, DataType, Field, FieldRef, Int32Type, Int64Type,
    UInt64Type,
};
use datafusion::common::{HashMap, ScalarValue};
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Signature, TypeSignature, Volatility,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Distinct values that are counted exactly.
pub const VALUES_MAX: usize = 4096;
/// The same for `_bucket_counts`, which counts the steps of a histogram.
pub const BUCKET_VALUES_MAX: usize = 1 << 15;
/// Longer values count in the total but are not listed.
const VALUE_BYTES_MAX: usize = 1024;
/// Counters per value while a batch is counted.
const LANES: usize = 4;

/// The frequent values of a field.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ValueCounts {
    /// The most frequent value first. Those longer than 1 024 bytes are not listed.
    pub values: Vec<ValueCount>,
    /// Rows that have a value, listed or not.
    pub(crate) total: u64,
    /// A count is too low by at most this much; 0 means exact.
    pub(crate) max_error: u64,
}

/// A value as text and the number of rows that have it.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ValueCount {
    /// The value.
    pub value: String,
    /// Its rows.
    pub count: u64,
}

pub(super) fn functions() -> [AggregateUDF; 2] {
    [
        ("value_counts", VALUES_MAX),
        ("_bucket_counts", BUCKET_VALUES_MAX),
    ]
    .map(|(name, values_max)| {
        let arities = vec![TypeSignature::Any(1), TypeSignature::Any(2)];
        let signature = Signature::one_of(arities, Volatility::Immutable);
        AggregateUDF::from(Function {
            name,
            values_max,
            signature,
        })
    })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Function {
    name: &'static str,
    values_max: usize,
    signature: Signature,
}

impl AggregateUDFImpl for Function {
    fn name(&self) -> &'static str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Utf8)
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        let name = format!("{}[counts]", args.name);
        Ok(vec![Arc::new(Field::new(name, DataType::Utf8, true))])
    }

    fn accumulator(&self, _: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(Counter {
            values_max: self.values_max,
            ..Counter::default()
        }))
    }
}

#[derive(Debug, Default)]
struct Counter {
    values_max: usize,
    counts: HashMap<String, u64>,
    value_bytes: usize,
    total: u64,
    max_error: u64,
}

impl Counter {
    fn add(&mut self, value: &str, count: u64) {
        if let Some(known) = self.counts.get_mut(value) {
            *known = known.saturating_add(count);
        } else if value.len() <= VALUE_BYTES_MAX {
            if self.counts.len() == self.values_max {
                self.evict();
            }
            self.value_bytes += value.len();
            self.counts.insert(value.to_owned(), count);
        }
    }

    /// Formats each distinct number once instead of once per row.
    fn add_numbers(&mut self, numbers: &Int64Array) {
        let (low, high) = min(numbers).zip(max(numbers)).unwrap_or_default();
        if high.abs_diff(low) < VALUES_MAX as u64 {
            let index = |number: i64| (number - low).as_usize();
            let counts = (low..=high).zip(tally(numbers, index(high) + 1, index));
            for (number, count) in counts.filter(|(_, count)| *count > 0) {
                self.add(&number.to_string(), count);
            }
            return;
        }
        let mut numbers: Vec<i64> = numbers.iter().flatten().collect();
        numbers.sort_unstable();
        for run in numbers.chunk_by(PartialEq::eq) {
            self.add(&run[0].to_string(), run.len() as u64);
        }
    }

    fn evict(&mut self) {
        let mut counts: Vec<u64> = self.counts.values().copied().collect();
        let median = *counts.select_nth_unstable(self.values_max / 2).1;
        self.counts.retain(|_, count| *count > median);
        self.value_bytes = self.counts.keys().map(String::len).sum();
        self.max_error = self.max_error.saturating_add(median);
    }
}

/// Counts the values by their `index`, which is below `size`.
fn tally<T: ArrowPrimitiveType>(
    values: &PrimitiveArray<T>,
    size: usize,
    index: impl Fn(T::Native) -> usize,
) -> Vec<u64> {
    if size == 1 {
        return vec![(values.len() - values.null_count()) as u64];
    }
    // Neighbours are often equal, and each addition to a counter waits for the one before.
    let mut lanes = vec![[0_u64; LANES]; size];
    if values.null_count() == 0 {
        let (chunks, rest) = values.values().as_chunks::<LANES>();
        for chunk in chunks {
            (0..LANES).for_each(|lane| lanes[index(chunk[lane])][lane] += 1);
        }
        rest.iter().for_each(|value| lanes[index(*value)][0] += 1);
    } else {
        for (row, value) in values.iter().flatten().enumerate() {
            lanes[index(value)][row % LANES] += 1;
        }
    }
    lanes.iter().map(|lanes| lanes.iter().sum()).collect()
}

impl Accumulator for Counter {
    fn update_batch(&mut self, arguments: &[ArrayRef]) -> Result<()> {
        let values = &arguments[0];
        if let Some(weights) = arguments.get(1) {
            let (texts, weights) = (
                cast(values, &DataType::Utf8)?,
                cast(weights, &DataType::UInt64)?,
            );
            let rows = texts
                .as_string::<i32>()
                .iter()
                .zip(weights.as_primitive::<UInt64Type>());
            for (text, count) in rows.filter_map(|(text, count)| text.zip(count)) {
                self.total = self.total.saturating_add(count);
                self.add(text, count);
            }
            return Ok(());
        }
        let nulls = match values.as_any_dictionary_opt() {
            // The general method looks up every key.
            Some(dictionary) if dictionary.values().logical_null_count() == 0 => {
                values.null_count()
            }
            _ => values.logical_null_count(),
        };
        let present = values.len() - nulls;
        if present == 0 {
            return Ok(());
        }
        self.total += present as u64;
        if let Some(numbers) = values.as_primitive_opt::<Int64Type>() {
            self.add_numbers(numbers);
        } else if let Some(dictionary) = values.as_dictionary_opt::<Int32Type>()
            && let Some(texts) = dictionary.values().as_string_opt::<i32>()
        {
            let counts = tally(dictionary.keys(), texts.len(), |key| key.as_usize());
            for (text, count) in texts.iter().zip(counts).filter(|(_, count)| *count > 0) {
                text.into_iter().for_each(|text| self.add(text, count));
            }
        } else {
            let texts = cast(values, &DataType::Utf8)?;
            // Neighbouring events often share a value, and comparing is cheaper than hashing.
            let mut texts = texts.as_string::<i32>().iter().flatten().peekable();
            while let Some(text) = texts.next() {
                let repeats = std::iter::from_fn(|| texts.next_if_eq(&text)).count();
                self.add(text, 1 + repeats as u64);
            }
        }
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        for state in states[0].as_string::<i32>().iter().flatten() {
            let other: ValueCounts = serde_json::from_str(state).map_err(external)?;
            self.total = self.total.saturating_add(other.total);
            self.max_error = self.max_error.saturating_add(other.max_error);
            for ValueCount { value, count } in other.values {
                self.add(&value, count);
            }
        }
        Ok(())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![self.evaluate()?])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let mut values: Vec<_> = self
            .counts
            .iter()
            .map(|(value, count)| ValueCount {
                value: value.clone(),
                count: *count,
            })
            .collect();
        values.sort_unstable_by(|a, b| b.count.cmp(&a.count).then_with(|| a.value.cmp(&b.value)));
        let result = ValueCounts {
            values,
            total: self.total,
            max_error: self.max_error,
        };
        Ok(serde_json::to_string(&result).map_err(external)?.into())
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.value_bytes + self.counts.capacity() * size_of::<(String, u64)>()
    }
}

fn external(error: serde_json::Error) -> DataFusionError {
    DataFusionError::External(Box::new(error))
}
