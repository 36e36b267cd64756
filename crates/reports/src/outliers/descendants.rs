//! The values that the spans below a sampled span have, also behind a queue.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use arrow::array::{Array as _, AsArray as _, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use arrow::error::ArrowError;
use futures::TryStreamExt as _;
use watershed_memory::{Purpose, request};
use watershed_query::QueryError;
use watershed_schema::Column;

use super::rank::Present;
use crate::Reader;
use crate::sample::{Sample, each_value, names};

/// Beyond it, the traces with the highest ids are left out, which are a random part.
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
    /// The sample that it is in.
    side: Option<usize>,
    values: Vec<(String, String)>,
}

impl Reader {
    /// For the spans of each of two conditions, the number that has a descendant with each value.
    pub(super) async fn descendants(
        &self,
        [inside, outside]: &[String; 2],
        times: &str,
    ) -> Result<([Sample; 2], Present), QueryError> {
        // The left side of a join is held in memory, and with `IN` that would be all spans.
        let sql = format!(
            "SELECT trace_id AS _trace, span_id AS _span, parent_id AS _parent,
               CASE WHEN {inside} THEN '0' WHEN {outside} THEN '1' END AS _side, {},
               CASE WHEN octet_length(attributes) <= {ATTRIBUTES_BYTES_MAX} THEN attributes END AS attributes
             FROM (SELECT DISTINCT trace_id AS _sampled FROM events WHERE event_type = 'trace' AND ({inside} OR {outside})) AS sampled
               JOIN events ON trace_id = _sampled WHERE event_type = 'trace' AND {times}
             ORDER BY trace_id LIMIT {SPANS_MAX}",
            names(COLUMNS.into_iter())
        );
        let (mut batches, mut spans) = (self.batches(&sql).await?, Vec::new());
        let (mut memory, mut bytes) = (self.engine.memory().empty(Purpose::Query), 0);
        while let Some(batch) = batches.try_next().await? {
            let more = request::compute(|| read(&batch)).map_err(QueryError::internal)?;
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

fn read(batch: &RecordBatch) -> Result<Vec<Span>, ArrowError> {
    let ids = batch.columns()[..4]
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
        side: text(3, row).parse().ok(),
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
    for (top, side) in trace.iter().filter_map(|span| Some((span, span.side?))) {
        let (mut below, mut at) = (vec![top], 0);
        while at < below.len() {
            let space = DESCENDANTS_MAX + 1 - below.len();
            below.extend(
                children
                    .get(&below[at].id)
                    .into_iter()
                    .flatten()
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
