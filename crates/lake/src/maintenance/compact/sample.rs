//! Reads a few rows from all over the inputs of a rewrite, to choose its derived columns.

use arrow::array::AsArray as _;
use arrow::datatypes::FieldRef;
use futures::future::try_join_all;
use watershed_schema::{Column, EventType};

use super::reader::Reader;
use super::source::{Batch, Chunks, Source};
use super::target::Target;
use crate::derived::choice::{self, Choice};
use crate::derived::{Derived, FINGERPRINT_PATHS, REPEATED};
use crate::storage::Files;
use crate::{LakeError, schema};

/// Each input costs a request for each column.
const INPUTS: usize = 4;
/// Runs of adjacent rows, each of which decodes a page.
const RUNS: usize = 16;
const RUN_ROWS: usize = 128;
const RUN_BYTES: usize = 256 << 10;
const TEXT_BYTES_MAX: usize = 16 << 10;

/// Metric points need none: their attributes have a dictionary.
pub(super) async fn derived(
    sources: &[Source],
    to: &Target,
    files: &Files,
) -> Result<Derived, LakeError> {
    let field = |column| (to.fields().iter()).find(|(id, _)| *id == schema::id(column));
    if to.has(Column::MetricName) {
        return Ok(Derived::default());
    }
    let spans = Some(EventType::Trace.as_str().as_bytes());
    let has_spans = |source: &Source| source.only_value(schema::id(Column::EventType)) == spans;
    let (inputs, mut choice) = (spread(sources), Choice::default());
    let has_calls = [Column::AnonymousId, Column::Context]
        .into_iter()
        .all(|one| to.has(one));
    for column in (REPEATED.into_iter().filter(|_| has_calls)).chain(choice::columns()) {
        match field(column) {
            Some(_) if column == Column::Data && sources.iter().all(has_spans) => {
                choice.add_spans();
            }
            Some(field) => {
                let ids = [field.0];
                let chunks = try_join_all(inputs.iter().map(|source| source.fetch(&ids))).await?;
                let _turn = files.turns().next().await;
                let sample = read(&inputs, &chunks, field)?;
                match REPEATED.contains(&column) {
                    true => choice.add_real(column, &sample),
                    false => choice.add(column, &sample),
                }
            }
            None => {}
        }
    }
    for (column, path) in FINGERPRINT_PATHS {
        if field(column).is_some() && (to.has(Column::ErrorType) || to.has(Column::ErrorStack)) {
            choice.add_path(column, path);
        }
    }
    Ok(choice.finish())
}

/// The inputs that have evenly spaced rows.
fn spread(sources: &[Source]) -> Vec<&Source> {
    let step = (sources.iter().map(Source::rows).sum::<usize>() / INPUTS).max(1);
    let mut rows = step / 2;
    let has_such_a_row = |source: &&Source| {
        let before = rows / step;
        rows += source.rows();
        rows / step > before
    };
    sources.iter().filter(has_such_a_row).collect()
}

fn read(
    inputs: &[&Source],
    chunks: &[Chunks],
    column: &(i32, FieldRef),
) -> Result<Vec<Option<String>>, LakeError> {
    let mut sample = Vec::new();
    for (source, chunks) in inputs.iter().zip(chunks) {
        let step = (source.rows() * inputs.len()).div_ceil(RUNS).max(RUN_ROWS);
        for from_row in (0..source.rows()).step_by(step) {
            let batch = Batch {
                from_row,
                bytes: RUN_BYTES,
                rows_max: RUN_ROWS,
            };
            let rows = Reader::new(source, chunks, std::slice::from_ref(column), batch).next()?;
            let texts = rows
                .iter()
                .flatten()
                .filter_map(|of| of.as_string_view_opt());
            let mut space = RUN_BYTES;
            sample.extend(texts.flatten().map(|text| {
                let text = text.filter(|text| text.len() <= TEXT_BYTES_MAX)?;
                space = space.checked_sub(text.len())?;
                Some(text.to_owned())
            }));
        }
    }
    Ok(sample)
}
