//! The [`Key`] of an id, and the function `_id_key`, by which events are joined to the traits of their person.

use std::hash::{Hash, Hasher};
use std::sync::{Arc, LazyLock};

use arrow::array::{AsArray as _, BinaryArray};
use arrow::datatypes::DataType::{Binary, Utf8};
use datafusion::logical_expr::{ColumnarValue, ScalarUDF, Volatility, create_udf};
use xxhash_rust::xxh3::xxh3_128;

use super::map_values;

pub(crate) const KEY_BYTES: usize = 12;

/// An id as 96 bits of its hash. Among a billion ids, the chance that any two are equal is below 10⁻¹¹.
///
/// The hash is not secret. To collide with an id, a sender must know it, and could as well send it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Key(pub [u8; KEY_BYTES]);

impl Key {
    #[must_use]
    pub fn of(id: &str) -> Self {
        Self::of_bytes(id.as_bytes())
    }

    pub(crate) fn of_bytes(bytes: &[u8]) -> Self {
        let hash = xxh3_128(bytes).to_le_bytes();
        Self(std::array::from_fn(|at| hash[at]))
    }

    /// 64 of its bits.
    #[must_use]
    pub fn short(self) -> u64 {
        u64::from_le_bytes(std::array::from_fn(|at| self.0[at]))
    }

    /// The order in which timelines are shown.
    #[must_use]
    pub fn number(self) -> u128 {
        u128::from_le_bytes(std::array::from_fn(|at| {
            self.0.get(at).copied().unwrap_or(0)
        }))
    }

    /// One of 256 equal parts of all keys.
    #[must_use]
    pub fn part(self) -> usize {
        usize::from(self.0[KEY_BYTES - 1])
    }
}

impl Hash for Key {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.short());
        state.write_u32(u32::from_le_bytes(std::array::from_fn(|at| self.0[8 + at])));
    }
}

pub static ID_KEY: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
    let invoke = Arc::new(|arguments: &[ColumnarValue]| {
        map_values(&arguments[0], |ids| {
            let keys = ids.as_string::<i32>().iter().map(|id| Some(Key::of(id?).0));
            Ok(Arc::new(keys.collect::<BinaryArray>()))
        })
    });
    Arc::new(create_udf(
        "_id_key",
        vec![Utf8],
        Binary,
        Volatility::Immutable,
        invoke,
    ))
});
