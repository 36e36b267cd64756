//! The aggregate `_final_vitals`, which keeps the last report of each web vital of each page view.
//!
//! A later file can replace a report, so the state of a file has each of its own, and no percentiles.

use std::sync::Arc;

use arrow::array::{
    ArrayRef, AsArray as _, DictionaryArray, Float64Array, Int64Array, StringArray, StructArray,
    UInt32Array,
};
use arrow::datatypes::DataType::{self, Binary, Float64, Int64, Struct, UInt32, Utf8};
use arrow::datatypes::{Field, Fields, Float64Type, Int64Type};
use datafusion::common::utils::SingleRowListArrayBuilder;
use datafusion::common::{Result, ScalarValue, resources_err};
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{Accumulator, AggregateUDF, Volatility, create_udaf};
use serde::{Deserialize, Serialize};

use super::error_reports::{ABSENT, PACKED_BYTES_MAX, Texts, hash, text};

const LABELS: [&str; 4] = ["name", "http_route", "device_type", "resource_ns"];

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Report {
    view: u64,
    at_us: i64,
    value: f64,
    /// The positions of the texts of [`LABELS`].
    labels: [u32; LABELS.len()],
}

/// Takes the fields of a [`Report`]. Returns a list of [`fields`].
pub(super) fn function() -> AggregateUDF {
    let start = |_: AccumulatorArgs<'_>| Ok(Box::<Reports>::default() as Box<dyn Accumulator>);
    create_udaf(
        "_final_vitals",
        vec![Utf8, Int64, Float64, Utf8, Utf8, Utf8, Utf8],
        Arc::new(DataType::new_list(Struct(fields()), true)),
        Volatility::Immutable,
        Arc::new(start),
        Arc::new(vec![Binary]),
    )
}

fn fields() -> Fields {
    let numbers = [
        Field::new("at_us", Int64, true),
        Field::new("final", Float64, true),
    ];
    let labels = LABELS.map(|name| Field::new_dictionary(name, UInt32, Utf8, true));
    numbers.into_iter().chain(labels).collect()
}

#[derive(Debug, Default)]
struct Reports {
    texts: Texts,
    all: Vec<Report>,
}

impl Reports {
    fn keep_last(&mut self) -> Result<()> {
        if self.size() > PACKED_BYTES_MAX {
            return resources_err!("the web vitals exceed {PACKED_BYTES_MAX} bytes");
        }
        let key = |one: &Report| (one.view, one.labels[0]);
        self.all.sort_unstable_by(|a, b| {
            (key(a), b.at_us)
                .cmp(&(key(b), a.at_us))
                .then_with(|| b.value.total_cmp(&a.value))
        });
        self.all.dedup_by_key(|one| key(one));
        Ok(())
    }
}

impl Accumulator for Reports {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        let [views, labels @ ..] = [0, 3, 4, 5, 6].map(|at| columns[at].as_string::<i32>());
        let times = columns[1].as_primitive::<Int64Type>().iter();
        for (row, numbers) in times
            .zip(columns[2].as_primitive::<Float64Type>())
            .enumerate()
        {
            if let (Some(at_us), Some(value)) = numbers {
                let labels =
                    labels.map(|all| text(all, row).map_or(ABSENT, |one| self.texts.position(one)));
                self.all.push(Report {
                    view: hash(text(views, row)),
                    at_us,
                    value,
                    labels,
                });
            }
        }
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        for state in states[0].as_binary::<i32>().iter().flatten() {
            let (texts, all): (Vec<&str>, Vec<Report>) =
                bincode::deserialize(state).map_err(std::io::Error::other)?;
            let moved = self.texts.merge(texts);
            self.all.extend(all.into_iter().map(|one| Report {
                labels: one.labels.map(&moved),
                ..one
            }));
        }
        Ok(())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.keep_last()?;
        let packed = bincode::serialize(&(self.texts.in_order(), &self.all));
        Ok(vec![ScalarValue::Binary(Some(
            packed.map_err(std::io::Error::other)?,
        ))])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        self.keep_last()?;
        let texts: ArrayRef = Arc::new(StringArray::from(self.texts.in_order()));
        let mut columns: Vec<ArrayRef> = vec![
            Arc::new(Int64Array::from_iter_values(
                self.all.iter().map(|one| one.at_us),
            )),
            Arc::new(Float64Array::from_iter_values(
                self.all.iter().map(|one| one.value),
            )),
        ];
        for at in 0..LABELS.len() {
            let keys = self
                .all
                .iter()
                .map(|one| Some(one.labels[at]).filter(|key| *key != ABSENT));
            columns.push(Arc::new(DictionaryArray::try_new(
                keys.collect::<UInt32Array>(),
                Arc::clone(&texts),
            )?));
        }
        let rows = Arc::new(StructArray::try_new(fields(), columns, None)?);
        Ok(SingleRowListArrayBuilder::new(rows).build_list_scalar())
    }

    fn size(&self) -> usize {
        // The result exists beside them.
        size_of::<Self>() + 2 * (self.texts.bytes + size_of_val(&self.all[..]))
    }
}
