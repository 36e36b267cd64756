//! The exemplars in `data`, by the series that Prometheus would attach them to.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use serde::Deserialize;
use serde_json::{Map, Value};
use watershed_promql::{Labels, Matcher};

use crate::buckets::{Number, Shape};
use crate::{Stored, names};

/// A measurement that leads to a trace.
#[derive(Clone, Debug, PartialEq)]
pub struct Exemplar {
    /// Among them `trace_id` and `span_id`.
    pub labels: Labels,
    /// The measurement.
    pub value: f64,
}

/// For each series, its exemplars by their time in milliseconds.
pub type Exemplars = BTreeMap<Labels, BTreeMap<i64, Exemplar>>;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Data {
    exemplars: Vec<Written>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Written {
    time_unix_nano: Option<i64>,
    #[serde(alias = "int_value")]
    double_value: Number,
    trace_id: String,
    span_id: String,
    filtered_attributes: Map<String, Value>,
}

impl Stored {
    /// Adds the exemplars of a row that are in the range, and returns the memory that they take.
    /// The matchers must pass [`Stored::may_match`].
    pub fn add_exemplars(
        &self,
        (point_ms, data): (i64, &str),
        matchers: &[Matcher],
        range_ms: &RangeInclusive<i64>,
        found: &mut Exemplars,
    ) -> usize {
        if !data.contains("\"exemplars\"") {
            return 0;
        }
        let mut bytes = 0;
        for written in serde_json::from_str::<Data>(data)
            .unwrap_or_default()
            .exemplars
        {
            let time_ms = written.time_unix_nano.map_or(point_ms, |ns| ns / 1_000_000);
            let value = written.double_value.0;
            let (suffix, bound) = match self.part() {
                Some((_, suffix)) if self.shape == Shape::Classic => {
                    let bound = self.layout.iter().find(|bound| value <= **bound);
                    (suffix, Some(bound.copied().unwrap_or(f64::INFINITY)))
                }
                _ => ("", None),
            };
            let series = self.select(suffix, bound, matchers);
            let Some(series) = series.filter(|_| range_ms.contains(&time_ms)) else {
                continue;
            };
            let attributes = written.filtered_attributes.iter().map(|(name, value)| {
                let value = value
                    .as_str()
                    .map_or_else(|| value.to_string(), str::to_owned);
                (names::label(name).into_owned(), value)
            });
            let ids = [("trace_id", written.trace_id), ("span_id", written.span_id)];
            let ids = ids.into_iter().filter(|(_, id)| !id.is_empty());
            let labels: Labels = attributes
                .chain(ids.map(|(name, id)| (name.to_owned(), id)))
                .collect();
            let size = labels
                .iter()
                .map(|(name, value)| 96 + name.len() + value.len());
            let size = 128 + size.sum::<usize>();
            let of_series = found.entry(series).or_default();
            if of_series
                .insert(time_ms, Exemplar { labels, value })
                .is_none()
            {
                bytes += size;
            }
        }
        bytes
    }
}
