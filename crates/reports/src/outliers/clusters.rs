//! The number of independent events that a sample is worth.

use std::collections::BTreeMap;

use arrow::array::{AsArray as _, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type};
use arrow::error::ArrowError;
use watershed_schema::{Column, key_hash};

/// The time of each event of a sample, and the hash of its trace.
#[derive(Default)]
pub(super) struct Clusters(Vec<(i64, Option<u64>)>);

impl Clusters {
    pub(super) fn add(&mut self, batch: &RecordBatch) -> Result<(), ArrowError> {
        let column =
            |column: Column, to| cast(batch.column(batch.schema().index_of(column.name())?), to);
        let times = column(Column::Timestamp, &DataType::Int64)?;
        let traces = column(Column::TraceId, &DataType::Utf8)?;
        let times = times.as_primitive::<Int64Type>().values().iter().copied();
        let traces = traces.as_string::<i32>().iter().map(|id| id.map(key_hash));
        self.0.extend(times.zip(traces));
        Ok(())
    }

    /// The worth of one event, from 0 to 1, if the events of a trace were all alike, and so were
    /// those of one run of adjacent rows. Equal parts of the time replace the runs.
    pub(super) fn worth(&self, runs: Option<usize>) -> f64 {
        let traces = self.0.iter().zip(0..);
        let of_traces = kish(traces.map(|((_, trace), row)| trace.unwrap_or(row)));
        let times = || self.0.iter().map(|(at_us, _)| *at_us);
        let (Some(runs), Some(first_us), Some(last_us)) = (runs, times().min(), times().max())
        else {
            return of_traces;
        };
        let part_us = last_us.abs_diff(first_us) / runs as u64 + 1;
        of_traces.min(kish(
            times().map(|at_us| at_us.abs_diff(first_us) / part_us),
        ))
    }
}

/// Kish's effective size of a sample with the events of these clusters, for each event.
fn kish(clusters: impl Iterator<Item = u64>) -> f64 {
    let mut sizes = BTreeMap::<u64, usize>::new();
    clusters.for_each(|cluster| *sizes.entry(cluster).or_default() += 1);
    let squares: usize = sizes.values().map(|size| size * size).sum();
    sizes.values().sum::<usize>() as f64 / squares.max(1) as f64
}
