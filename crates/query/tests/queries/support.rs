//! Helpers of these tests.

pub(crate) mod cluster;
pub(crate) mod cold;
pub(crate) mod counting;
pub(crate) mod hot;

use arrow::util::display::{ArrayFormatter, FormatOptions};
use futures::TryStreamExt as _;
use watershed_query::{Engine, Optimization, QueryError, Rows, SpillSettings};

/// Spill files in the temporary folder, without a limit.
pub(crate) fn spill_settings() -> SpillSettings {
    SpillSettings {
        folder: std::env::temp_dir(),
        bytes_max: u64::MAX,
        free_bytes_min: 0,
    }
}

/// The engine in the modes that `QUERY_TESTS_FORCE` names: `distribution`, `spilling` or both.
#[expect(clippy::disallowed_methods, reason = "a setting of the test")]
pub(crate) fn forced(mut engine: Engine) -> Engine {
    let modes = std::env::var("QUERY_TESTS_FORCE").unwrap_or_default();
    if modes.contains("spilling") {
        engine = engine
            .with_spilling(spill_settings())
            .without(&[Optimization::InMemory]);
    }
    if modes.contains("distribution") {
        engine = cluster::cluster(&engine).remove(0);
    }
    engine
}

/// The values of each row of a result, as text.
pub(crate) async fn texts(rows: Result<Rows, QueryError>) -> Result<Vec<Vec<String>>, QueryError> {
    let (mut batches, mut texts) = (rows?.batches, Vec::new());
    let options = FormatOptions::new().with_null("NULL");
    while let Some(batch) = batches.try_next().await? {
        let format = |values| ArrayFormatter::try_new(values, &options).expect("a known type");
        let columns = Vec::from_iter(batch.columns().iter().map(|values| format(values.as_ref())));
        for row in 0..batch.num_rows() {
            texts.push(Vec::from_iter(
                columns.iter().map(|values| values.value(row).to_string()),
            ));
        }
    }
    Ok(texts)
}
