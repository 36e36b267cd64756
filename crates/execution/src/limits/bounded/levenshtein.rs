//! `levenshtein` for long texts, where a single pair takes seconds and must be cancellable.

use arrow::array::{AsArray as _, UInt32Array};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs};

use crate::runtime::{Scope, check_cancelled};

pub(super) fn invoke(call: &ScalarFunctionArgs, rows: usize) -> Result<ColumnarValue> {
    let texts = |index: usize| {
        call.args[index]
            .cast_to(&DataType::Utf8View, None)?
            .into_array(rows)
    };
    let (left, right) = (texts(0)?, texts(1)?);
    let pairs = left.as_string_view().iter().zip(right.as_string_view());
    let distances = pairs.map(|(left, right)| {
        left.zip(right)
            .map(|(left, right)| distance(left, right))
            .transpose()
    });
    Ok(cast(
        &distances.collect::<Result<UInt32Array>>()?,
        call.return_type(),
    )?
    .into())
}

fn distance(left: &str, right: &str) -> Result<u32> {
    let (short, long) = if left.len() < right.len() {
        (left, right)
    } else {
        (right, left)
    };
    let _memory = Scope::current().reserve(8 * short.len())?;
    let mut costs: Vec<(char, u32)> = short.chars().zip(1..).collect();
    let mut last = 0;
    for (character, mut diagonal) in long.chars().zip(0..) {
        check_cancelled()?;
        last = diagonal + 1;
        for (other, above) in &mut costs {
            last = (diagonal + u32::from(character != *other)).min(last.min(*above) + 1);
            diagonal = std::mem::replace(above, last);
        }
    }
    Ok(last)
}

#[cfg(test)]
mod tests {
    #[test]
    fn distance_equals_that_of_strsim() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut text = || -> String {
            (0..random.usize(..9))
                .filter_map(|_| random.choice(['a', 'b', 'ü']))
                .collect()
        };
        for _ in 0..500 {
            let (left, right) = (text(), text());
            assert_eq!(
                super::distance(&left, &right).unwrap() as usize,
                strsim::levenshtein(&left, &right)
            );
        }
    }
}
