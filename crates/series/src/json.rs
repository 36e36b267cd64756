//! Results in the JSON of Prometheus's HTTP API. Times are seconds, and values are texts.

use serde::ser::{SerializeMap as _, SerializeSeq as _};
use serde::{Serialize, Serializer};
use watershed_promql::{Histogram, Labels, Samples, Series, Value, format_float};

use crate::Exemplars;

/// A value that serializes as Prometheus writes it.
#[derive(Clone, Copy, Debug)]
pub struct Prom<T>(pub T);

/// The result of a query, and the time of a scalar or a string in milliseconds.
#[derive(Clone, Copy, Debug)]
pub struct QueryResult<'a>(pub &'a Value, pub i64);

struct Time(i64);

/// The samples of a series: all of them, or the only one.
struct Entry<'a> {
    series: &'a Series,
    is_instant: bool,
}

impl Serialize for Time {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        match self.0 % 1000 {
            0 => out.serialize_i64(self.0 / 1000),
            _ => out.serialize_f64(self.0 as f64 / 1000.0),
        }
    }
}

impl Serialize for Prom<&f64> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.serialize_str(&format_float(*self.0))
    }
}

impl Serialize for Prom<&Labels> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.collect_map(self.0.iter().map(|(name, value)| (&**name, &**value)))
    }
}

impl Serialize for Prom<&Histogram> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let (mut map, buckets) = (out.serialize_map(None)?, self.0.buckets());
        map.serialize_entry("count", &Prom(&self.0.count))?;
        map.serialize_entry("sum", &Prom(&self.0.sum))?;
        if !buckets.is_empty() {
            let buckets = (buckets.iter()).map(|one| {
                (
                    one.boundaries,
                    Prom(&one.lower),
                    Prom(&one.upper),
                    Prom(&one.count),
                )
            });
            map.serialize_entry("buckets", &Vec::from_iter(buckets))?;
        }
        map.end()
    }
}

impl<'a, T> Serialize for Prom<&'a Samples<T>>
where
    Prom<&'a T>: Serialize,
{
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let samples = self.0.times.iter().zip(&self.0.values);
        out.collect_seq(samples.map(|(time, value)| (Time(*time), Prom(value))))
    }
}

impl Serialize for Entry<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let Series {
            labels,
            floats,
            histograms,
            ..
        } = self.series;
        let mut map = out.serialize_map(None)?;
        map.serialize_entry("metric", &Prom(labels))?;
        match floats.times.first().zip(floats.values.first()) {
            Some((time, value)) if self.is_instant => {
                map.serialize_entry("value", &(Time(*time), Prom(value)))?;
            }
            Some(_) => map.serialize_entry("values", &Prom(floats))?,
            None => {}
        }
        match histograms.times.first().zip(histograms.values.first()) {
            Some((time, value)) if self.is_instant => {
                map.serialize_entry("histogram", &(Time(*time), Prom(value)))?;
            }
            Some(_) => map.serialize_entry("histograms", &Prom(histograms))?,
            None => {}
        }
        map.end()
    }
}

impl Serialize for QueryResult<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let (mut map, time) = (out.serialize_map(None)?, Time(self.1));
        let kind = match self.0 {
            Value::Scalar(_) => "scalar",
            Value::String(_) => "string",
            Value::Vector(_) => "vector",
            Value::Matrix(_) => "matrix",
        };
        map.serialize_entry("resultType", kind)?;
        match self.0 {
            Value::Scalar(value) => map.serialize_entry("result", &(time, Prom(value)))?,
            Value::String(text) => map.serialize_entry("result", &(time, text))?,
            Value::Vector(all) | Value::Matrix(all) => {
                let is_instant = kind == "vector";
                map.serialize_entry(
                    "result",
                    &Vec::from_iter(all.iter().map(|series| Entry { series, is_instant })),
                )?;
            }
        }
        map.end()
    }
}

impl Serialize for Prom<&Exemplars> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct One<'a> {
            labels: Prom<&'a Labels>,
            value: Prom<&'a f64>,
            timestamp: Time,
        }
        #[derive(Serialize)]
        struct OfSeries<'a> {
            #[serde(rename = "seriesLabels")]
            labels: Prom<&'a Labels>,
            exemplars: Vec<One<'a>>,
        }
        let mut list = out.serialize_seq(None)?;
        for (labels, exemplars) in self.0 {
            let exemplars = exemplars.iter().map(|(time, one)| One {
                labels: Prom(&one.labels),
                value: Prom(&one.value),
                timestamp: Time(*time),
            });
            list.serialize_element(&OfSeries {
                labels: Prom(labels),
                exemplars: exemplars.collect(),
            })?;
        }
        list.end()
    }
}

/// Labels as a JSON object.
#[must_use]
pub fn labels_text(labels: &Labels) -> String {
    serde_json::to_string(&Prom(labels)).unwrap_or_default()
}

/// A histogram as a JSON object.
#[must_use]
pub fn histogram_text(histogram: &Histogram) -> String {
    serde_json::to_string(&Prom(histogram)).unwrap_or_default()
}
