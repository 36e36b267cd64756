//! The values that the spans below a sampled span have, also behind a queue.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::RangeInclusive;

use arrow::array::{Array as _, AsArray as _, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type, Int64Type};
use arrow::error::ArrowError;
use futures::TryStreamExt as _;
use watershed_memory::{Purpose, request};
use watershed_query::{QueryError, Subset, TracePart};
use watershed_schema::Column;

use super::rank::Present;
use crate::Reader;
use crate::draw::{NEAR_US, SKEW_US, rounded};
use crate::sample::{Sample, each_value, names};
use crate::selection::MICROS;

/// Beyond it, traces are left out by the end of their id, which is random.
const SPANS_MAX: usize = 20_000;
/// The nearest descendants of one span that count.
const DESCENDANTS_MAX: usize = 200;
const ATTRIBUTES_BYTES_MAX: usize = 32 << 10;
const COLUMNS: [Column; 6] = [
    Column::ServiceName,
    Column::ServiceVersion,
    Column::EventName,
    Column::Outcome,
    Column::ErrorType,
    Column::HttpHost,
];
/// The memory of a span and of a value, without their texts.
const SPAN_BYTES: usize = 256;
const VALUE_BYTES: usize = 96;

struct Span {
    trace: String,
    id: String,
    parent: String,
    start_us: i64,
    /// If it is in a sample, its entry in [`Tops`].
    top: Option<(usize, RangeInclusive<i64>)>,
    values: Vec<(String, String)>,
}

/// The sampled spans by their trace and id, each with its side and the times at which its descendants may start.
#[derive(Default)]
pub(super) struct Tops(BTreeMap<[String; 2], (usize, RangeInclusive<i64>)>);

impl Tops {
    pub(super) fn add(&mut self, batch: &RecordBatch, side: usize) -> Result<(), ArrowError> {
        let column =
            |column: Column, to| cast(batch.column(batch.schema().index_of(column.name())?), to);
        let [kinds, traces, ids] = [Column::EventType, Column::TraceId, Column::SpanId]
            .map(|one| column(one, &DataType::Utf8));
        let (texts, times) = (
            [kinds?, traces?, ids?],
            column(Column::Timestamp, &DataType::Int64)?,
        );
        let durations = column(Column::DurationMs, &DataType::Float64)?;
        let durations = Vec::from_iter(durations.as_primitive::<Float64Type>());
        for (row, start_us) in times
            .as_primitive::<Int64Type>()
            .values()
            .iter()
            .enumerate()
        {
            let texts = (texts.each_ref())
                .map(|all| all.is_valid(row).then(|| all.as_string::<i32>().value(row)));
            if let [Some("trace"), Some(trace), Some(id)] = texts {
                let took_us = rounded(durations[row].unwrap_or(0.0) * 1_000.0);
                let end_us = (start_us + NEAR_US).saturating_add_unsigned(took_us as u64);
                let times = start_us - SKEW_US..=end_us.min(i64::MAX / 4);
                self.0.insert([trace, id].map(str::to_owned), (side, times));
            }
        }
        Ok(())
    }

    fn traces(&self) -> Subset {
        let all = self.0.iter().map(|([trace, _], (_, times))| TracePart {
            id: trace.clone(),
            from_us: *times.start(),
            to_us: *times.end(),
        });
        Subset::Traces(all.collect())
    }
}

impl Reader {
    /// For the spans of each side, the number that has a descendant with each value.
    pub(super) async fn descendants(
        &self,
        tops: &Tops,
        times: &str,
    ) -> Result<([Sample; 2], Present), QueryError> {
        let sql = format!(
            "SELECT trace_id AS _trace, span_id AS _span, parent_id AS _parent, {MICROS} AS _start, {},
               CASE WHEN octet_length(attributes) <= {ATTRIBUTES_BYTES_MAX} THEN attributes END AS attributes
             FROM events WHERE event_type = 'trace' AND {times} ORDER BY reverse(trace_id) LIMIT {SPANS_MAX}",
            names(COLUMNS.into_iter())
        );
        let traces = self.within(tops.traces());
        let (mut batches, mut spans) = (traces.batches(&sql).await?, Vec::new());
        let (mut memory, mut bytes) = (self.engine.memory().empty(Purpose::Query), 0);
        while let Some(batch) = batches.try_next().await? {
            let more = request::compute(|| read(&batch, tops)).map_err(QueryError::internal)?;
            let values = more.iter().flat_map(|span| &span.values);
            bytes += values
                .map(|(field, text)| VALUE_BYTES + field.len() + text.len())
                .sum::<usize>();
            spans.extend(more);
            memory.try_resize(bytes + spans.len() * SPAN_BYTES)?;
        }
        let mut traces = Vec::from_iter(spans.chunk_by(|one, other| one.trace == other.trace));
        if spans.len() == SPANS_MAX && traces.len() > 1 {
            traces.pop();
        }
        let (mut samples, mut present) =
            ([Sample::new(self), Sample::new(self)], Present::default());
        request::compute(|| {
            (traces.iter()).for_each(|trace| count(trace, &mut samples, &mut present));
        });
        samples.iter_mut().try_for_each(Sample::reserve)?;
        Ok((samples, present))
    }
}

fn read(batch: &RecordBatch, tops: &Tops) -> Result<Vec<Span>, ArrowError> {
    let ids = batch.columns()[..3]
        .iter()
        .map(|texts| cast(texts, &DataType::Utf8));
    let ids = ids.collect::<Result<Vec<_>, _>>()?;
    let text = |at: usize, row| {
        if ids[at].is_valid(row) {
            ids[at].as_string::<i32>().value(row)
        } else {
            ""
        }
    };
    let mut spans = Vec::from_iter((0..batch.num_rows()).map(|row| Span {
        trace: text(0, row).to_owned(),
        id: text(1, row).to_owned(),
        parent: text(2, row).to_owned(),
        start_us: batch.column(3).as_primitive::<Int64Type>().value(row),
        top: (tops.0.get(&[0, 1].map(|at| text(at, row).to_owned()))).cloned(),
        values: Vec::new(),
    }));
    each_value(batch, |row, field, value| {
        spans[row].values.push((field.to_owned(), value));
    })?;
    Ok(spans)
}

fn count(trace: &[Span], samples: &mut [Sample; 2], present: &mut Present) {
    let mut children = HashMap::<_, Vec<_>>::new();
    for span in trace.iter().filter(|span| !span.parent.is_empty()) {
        children.entry(&span.parent).or_default().push(span);
    }
    for top in trace {
        let Some((side, times)) = top.top.clone() else {
            continue;
        };
        let (mut below, mut at) = (vec![top], 0);
        while at < below.len() {
            let space = DESCENDANTS_MAX + 1 - below.len();
            below.extend(
                children
                    .get(&below[at].id)
                    .into_iter()
                    .flatten()
                    .filter(|span| times.contains(&span.start_us))
                    .take(space),
            );
            at += 1;
        }
        let mut fields = BTreeMap::<_, BTreeSet<_>>::new();
        for (field, value) in below[1..].iter().flat_map(|span| &span.values) {
            fields.entry(field).or_default().insert(value);
        }
        samples[side].events += 1;
        for (field, mut values) in fields {
            // Ranges need one number for each event: the largest.
            let numbers: Option<Vec<_>> = values
                .iter()
                .map(|text| Some((text.parse::<f64>().ok()?, *text)))
                .collect();
            if let Some((_, largest)) = numbers
                .into_iter()
                .flatten()
                .max_by(|a, b| a.0.total_cmp(&b.0))
            {
                values = [largest].into();
            }
            values
                .into_iter()
                .for_each(|value| samples[side].add(field, value.clone()));
            *present[side].entry(field.clone()).or_default() += 1;
        }
    }
}
