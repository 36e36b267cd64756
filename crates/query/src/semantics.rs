//! Our rules for numbers, times and ids, where DataFusion has others. `docs/reference/sql.md` lists them.

pub(crate) mod ids;
pub(crate) mod instants;
pub(crate) mod numbers;
pub(crate) mod released;
pub(crate) mod text_numbers;
pub(crate) mod time_units;
pub(crate) mod times;
pub(crate) mod zones;
