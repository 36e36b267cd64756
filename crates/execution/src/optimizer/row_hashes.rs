//! Identifies rows by 128-bit hashes with a random seed.
//!
//! Among a billion different rows, the chance that any two have the same hash is below 10⁻²⁰.

mod table;

use std::hash::{BuildHasher as _, RandomState};

use arrow::array::{Array, AsArray as _, RecordBatch};
use arrow::datatypes::{DataType, Schema};
use datafusion::common::{Result, internal_err};
use xxhash_rust::xxh3::xxh3_128_with_seed;

pub(crate) use table::Table;

/// Whether rows can be hashed and have a string. Numbers alone are smaller than their hashes.
pub(crate) fn suits(schema: &Schema) -> bool {
    let is_text = |kind: &DataType| matches!(kind, DataType::Utf8 | DataType::Utf8View);
    let types = || schema.fields().iter().map(|field| field.data_type());
    types().any(is_text) && types().all(|kind| is_text(kind) || kind.primitive_width().is_some())
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct RowHasher {
    seed: u64,
}

impl RowHasher {
    pub(crate) fn random() -> Self {
        Self {
            seed: RandomState::new().hash_one(0),
        }
    }

    /// For each row, the sum of the hashes of its values. Each column has a seed of its own.
    pub(crate) fn of(self, rows: &RecordBatch) -> Result<Vec<u128>> {
        let mut sums = vec![0; rows.num_rows()];
        for (index, column) in rows.columns().iter().enumerate() {
            let seed = xxh3_128_with_seed(&index.to_le_bytes(), self.seed);
            if let Some(texts) = column.as_string_opt::<i32>() {
                add(&mut sums, seed, column, |row| texts.value(row).as_bytes());
            } else if let Some(texts) = column.as_string_view_opt() {
                add(&mut sums, seed, column, |row| texts.value(row).as_bytes());
            } else if let Some(width) = column.data_type().primitive_width() {
                let data = column.to_data();
                let bytes = &data.buffers()[0][data.offset() * width..];
                add(&mut sums, seed, column, |row| {
                    &bytes[row * width..][..width]
                });
            } else {
                return internal_err!("cannot hash {}", column.data_type());
            }
        }
        Ok(sums)
    }
}

/// The hash of NULL is the column's seed.
fn add<'a>(sums: &mut [u128], seed: u128, column: &dyn Array, value: impl Fn(usize) -> &'a [u8]) {
    let (nulls, half) = (column.nulls(), (seed >> 64) as u64);
    for (row, sum) in sums.iter_mut().enumerate() {
        *sum = sum.wrapping_add(match nulls {
            Some(nulls) if nulls.is_null(row) => seed,
            _ => xxh3_128_with_seed(value(row), half),
        });
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::Arc;

    use arrow::array::{ArrayRef, Int64Array, StringArray, StringViewArray};

    use super::*;

    #[test]
    fn hashes_are_equal_exactly_for_equal_rows() {
        let texts = [None, Some(""), Some("a"), Some("aa"), Some("\0")];
        let mut random = fastrand::Rng::with_seed(1);
        let rows = Vec::from_iter((0..3_000).map(|_| {
            let [first, second] = [(); 2].map(|()| random.choice(texts).unwrap());
            let number = random.choice([None, Some(0), Some(97)]).unwrap();
            (first, second, number)
        }));
        let columns: [ArrayRef; 3] = [
            Arc::new(StringArray::from_iter(rows.iter().map(|row| row.0))),
            Arc::new(StringViewArray::from_iter(rows.iter().map(|row| row.1))),
            Arc::new(Int64Array::from_iter(rows.iter().map(|row| row.2))),
        ];
        let batch = RecordBatch::try_from_iter(["a", "b", "c"].into_iter().zip(columns)).unwrap();
        let hasher = RowHasher { seed: 7 };
        let slices = [batch.slice(0, 1_001), batch.slice(1_001, 1_999)];
        let hashes = slices.map(|slice| hasher.of(&slice).unwrap()).concat();
        assert_eq!(HashSet::<_>::from_iter(&hashes).len(), 75);
        assert_eq!(HashSet::<_>::from_iter(hashes.iter().zip(&rows)).len(), 75);
    }
}
