//! Runs a query. A range whose samples do not fit into memory is evaluated in pieces.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use arrow::array::RecordBatch;
use datafusion::execution::memory_pool::MemoryReservation;
use watershed_promql::{
    Answer, Error, Histogram, Labels, Query, Samples, Series, Steps, Value, Watch,
};
use watershed_schema::Column;
use watershed_series::Exemplars;

use super::columns::{Texts, times};
use super::index::WIDE_BATCH_ROWS;
use super::reader::{Reader, Wanted};
use super::{Charged, Pending, PromQuery, load};
use crate::QueryError;
use crate::runtime::{Scope, check_cancelled, threads};

const LOOKBACK_MS: i64 = 5 * 60_000;

struct Limits<'a>(&'a MemoryReservation);

impl Watch for Limits<'_> {
    fn is_cancelled(&self) -> bool {
        check_cancelled().is_err()
    }

    fn resize(&self, bytes: usize) -> bool {
        self.0.try_resize(bytes).is_ok()
    }
}

pub(super) fn invalid(error: &Error) -> QueryError {
    QueryError::invalid("query", error.to_string())
}

fn parse(query: &PromQuery) -> Result<Query, QueryError> {
    let lookback_ms = query.lookback_ms.unwrap_or(LOOKBACK_MS);
    Query::parse(&query.text, query.steps, lookback_ms).map_err(|error| invalid(&error))
}

pub fn run(reader: Arc<Reader>, request: PromQuery) -> Pending<Answer> {
    Box::pin(async move {
        let (query, whole) = (parse(&request)?, request.steps);
        let memory = reader.hold("the samples of the result");
        let (mut pieces, mut from_ms) = (Vec::new(), whole.start_ms);
        // The steps of a piece after its first.
        let mut length = (whole.end_ms - whole.start_ms) / whole.step_ms.max(1);
        while from_ms <= whole.end_ms {
            let end_ms = whole.end_ms.min(from_ms + length * whole.step_ms);
            match piece(
                &reader,
                &query,
                Steps {
                    start_ms: from_ms,
                    end_ms,
                    ..whole
                },
            )
            .await
            {
                Err(QueryError::Memory { .. }) if length > 0 && !Scope::current().is_ending() => {
                    length /= 2;
                }
                Err(error) => return Err(error),
                Ok(answer) => {
                    reader.resize(&memory, memory.size() + bytes_of(&answer.value))?;
                    pieces.push(answer);
                    from_ms = end_ms + whole.step_ms.max(1);
                }
            }
        }
        Ok(Charged {
            value: join(pieces),
            _memory: memory,
        })
    })
}

async fn piece(reader: &Arc<Reader>, query: &Query, steps: Steps) -> Result<Answer, QueryError> {
    let input_memory = reader.hold("the samples of the selected series");
    let (mut input, mut warnings) = (Vec::new(), BTreeSet::new());
    for mut selector in query.selectors(steps) {
        if let Some(frame) = &reader.backend.frame {
            let matchers = selector.matchers.into_iter();
            selector.matchers =
                Vec::from_iter(matchers.filter_map(|one| one.bound(&frame.variables)));
        }
        let (series, of_selector) =
            load::series(reader, &selector, steps.step_ms, &input_memory).await?;
        input.push(series);
        warnings.extend(of_selector);
    }
    let memory = reader.hold("the intermediate results");
    let answer = threads::compute(true, || query.evaluate(steps, input, &Limits(&memory)));
    let mut answer = answer.map_err(|error| match error {
        Error::Invalid(_) => invalid(&error),
        Error::Memory => reader.out_of_memory(&memory),
        Error::Execution(_) | Error::Cancelled => QueryError::Evaluation(error.to_string()),
    })?;
    answer.warnings.extend(warnings);
    Ok(answer)
}

fn bytes_of(value: &Value) -> usize {
    let (Value::Vector(series) | Value::Matrix(series)) = value else {
        return 0;
    };
    series.iter().map(load::bytes_of).sum()
}

/// Joins the results of consecutive ranges.
fn join(mut pieces: Vec<Answer>) -> Answer {
    if pieces.len() == 1 {
        return pieces.remove(0);
    }
    type Growing<T> = (Vec<i64>, Vec<T>);
    fn append<T>(all: &mut Growing<T>, more: Samples<T>) {
        all.0.extend_from_slice(&more.times);
        all.1.extend(more.values);
    }
    fn finish<T>((times, values): Growing<T>) -> Samples<T> {
        Samples {
            times: times.into(),
            values,
        }
    }
    let mut all = BTreeMap::<Labels, (Growing<f64>, Growing<Histogram>)>::new();
    let (mut warnings, mut infos) = (BTreeSet::new(), BTreeSet::new());
    for piece in pieces {
        warnings.extend(piece.warnings);
        infos.extend(piece.infos);
        if let Value::Matrix(series) = piece.value {
            for series in series {
                let (floats, histograms) = all.entry(series.labels).or_default();
                append(floats, series.floats);
                append(histograms, series.histograms);
            }
        }
    }
    let series = all
        .into_iter()
        .map(|(labels, (floats, histograms))| Series {
            labels,
            floats: finish(floats),
            histograms: finish(histograms),
            is_delta: false,
            started_ms: None,
            writers: Vec::new(),
        });
    Answer {
        value: Value::Matrix(series.collect()),
        warnings: warnings.into_iter().collect(),
        infos: infos.into_iter().collect(),
    }
}

pub fn exemplars(reader: Arc<Reader>, request: PromQuery) -> Pending<Exemplars> {
    Box::pin(async move {
        let Steps {
            start_ms, end_ms, ..
        } = request.steps;
        let steps = Steps::instant(end_ms);
        let (memory, mut found) = (reader.hold("the exemplars"), Exemplars::new());
        for mut selector in parse(&PromQuery { steps, ..request })?.selectors(steps) {
            // A point has the exemplars of the interval before it.
            (selector.from_ms, selector.to_ms) = (start_ms, end_ms.saturating_add(LOOKBACK_MS));
            let mut take = |batch: &RecordBatch, pieces: &[(&Wanted, Range<usize>)]| {
                let (times, data, mut bytes) = (
                    times(batch)?,
                    Texts::of(batch, Column::Data)?,
                    memory.size(),
                );
                for (wanted, rows) in pieces {
                    let stored = wanted.stored();
                    for row in rows.clone() {
                        let point = (times.value(row).div_euclid(1000), data.text(row));
                        bytes += stored.add_exemplars(
                            point,
                            &selector.matchers,
                            &(start_ms..=end_ms),
                            &mut found,
                        );
                    }
                }
                reader.resize(&memory, bytes)
            };
            let columns =
                |_: &[Wanted], _: &_| (vec![Column::Timestamp, Column::Data], WIDE_BATCH_ROWS);
            reader.scan(&selector, columns, &mut take).await?;
        }
        Ok(Charged {
            value: found,
            _memory: memory,
        })
    })
}
