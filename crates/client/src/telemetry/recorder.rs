//! A `metrics` recorder that aggregates in memory and stores one event per series and interval.

use std::collections::BTreeMap;
use std::sync::Arc;

use metrics::{Counter, CounterFn, Gauge, GaugeFn, Histogram, HistogramFn};
use metrics::{Key, KeyName, Metadata, Recorder, SharedString, Unit};
use parking_lot::Mutex;
use serde_json::{Value, json};
use watershed_schema::{Column, EventType};

use crate::Client;
use crate::context::{self, SpanContext};
use crate::credentials::Credentials;
use crate::row::Row;
use crate::sender::{Collector, Queue, Running};

/// Stores a `metric` event for each series every ten seconds and at each flush.
///
/// Counters and histograms are deltas, so `sum(metric_value)` is a counter's total. Bucket bounds
/// are powers of two. Each point has the trace of its last update that happened in a span.
#[derive(Debug)]
pub struct MetricsRecorder {
    registry: Arc<Registry>,
    _sender: Arc<Running>,
}

impl Client {
    /// Returns a recorder for the `metrics` crate.
    #[must_use]
    pub fn metrics_recorder(&self, service_name: &str) -> MetricsRecorder {
        let registry = Arc::new(Registry {
            credentials: self.credentials.clone(),
            service_name: service_name.to_owned(),
            series: Mutex::default(),
            units: Mutex::default(),
        });
        self.sender.queue().add_collector(registry.clone());
        MetricsRecorder {
            registry,
            _sender: Arc::clone(self.sender.running()),
        }
    }
}

#[derive(Debug)]
struct Registry {
    credentials: Credentials,
    service_name: String,
    series: Mutex<BTreeMap<(Kind, Key), Arc<Series>>>,
    units: Mutex<BTreeMap<String, Unit>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Counter,
    Gauge,
    Histogram,
}

#[derive(Debug, Default)]
struct Series(Mutex<Point>);

#[derive(Debug, Default)]
struct Point {
    updates: i64,
    /// A counter's increase, a gauge's value, or a histogram's sum.
    value: f64,
    /// A counter's value since the start.
    total: u64,
    min: Option<f64>,
    max: Option<f64>,
    /// Counts by the bits of the upper bound, which is never negative and so sorts like its bits.
    buckets: BTreeMap<u64, u64>,
    span: Option<SpanContext>,
}

impl Series {
    fn update(&self, change: impl FnOnce(&mut Point)) {
        let mut point = self.0.lock();
        change(&mut point);
        point.updates += 1;
        point.span = context::current().or(point.span);
    }
}

impl CounterFn for Series {
    fn increment(&self, value: u64) {
        self.update(|point| {
            point.value += value as f64;
            point.total = point.total.saturating_add(value);
        });
    }

    fn absolute(&self, value: u64) {
        self.update(|point| {
            point.value += value.saturating_sub(point.total) as f64;
            point.total = point.total.max(value);
        });
    }
}

impl GaugeFn for Series {
    fn increment(&self, value: f64) {
        self.update(|point| point.value += value);
    }

    fn decrement(&self, value: f64) {
        self.update(|point| point.value -= value);
    }

    fn set(&self, value: f64) {
        self.update(|point| point.value = value);
    }
}

impl HistogramFn for Series {
    fn record(&self, value: f64) {
        let bound = if value > 0.0 {
            value.log2().ceil().exp2().min(f64::MAX)
        } else {
            0.0
        };
        self.update(|point| {
            point.value += value;
            point.min = Some(point.min.map_or(value, |min| min.min(value)));
            point.max = Some(point.max.map_or(value, |max| max.max(value)));
            *point.buckets.entry(bound.to_bits()).or_default() += 1;
            // An empty bucket below keeps the lower bound exact.
            point.buckets.entry((bound / 2.0).to_bits()).or_default();
        });
    }
}

impl Point {
    fn write(&self, kind: Kind, row: &mut Row) {
        let (name, column) = match kind {
            Kind::Counter => ("counter", Column::MetricValue),
            Kind::Gauge => ("gauge", Column::MetricValue),
            Kind::Histogram => ("histogram", Column::MetricSum),
        };
        row.text(Column::MetricType, name);
        row.float(column, self.value);
        if kind != Kind::Gauge {
            // OTLP's number for deltas.
            row.payload_text(Column::Data, r#"{"aggregation_temporality":1}"#);
        }
        if let Some((min, max)) = self.min.zip(self.max) {
            let bounds: Vec<f64> = self.buckets.keys().copied().map(f64::from_bits).collect();
            let counts: Vec<u64> = self.buckets.values().copied().chain([0]).collect();
            row.text(
                Column::MetricBuckets,
                &json!({ "bounds": bounds, "counts": counts }).to_string(),
            );
            row.int(Column::MetricCount, self.updates);
            row.float(Column::MetricMin, min);
            row.float(Column::MetricMax, max);
        }
        if let Some(span) = self.span {
            span.write(row);
        }
    }
}

impl Collector for Registry {
    fn collect(&self, queue: &Queue) {
        for ((kind, key), series) in &*self.series.lock() {
            let mut point = series.0.lock();
            if point.updates == 0 {
                continue;
            }
            let mut row = Row::new(EventType::Metric, key.name());
            row.text(Column::MetricName, key.name());
            row.text(Column::ServiceName, &self.service_name);
            if let Some(unit) = self.units.lock().get(key.name()) {
                row.text(Column::MetricUnit, unit.as_canonical_label());
            }
            let labels: Value = key
                .labels()
                .map(|label| (label.key(), label.value()))
                .collect();
            let labels = labels.to_string();
            row.payload_text(Column::Labels, &labels);
            row.payload_text(Column::Attributes, &labels);
            point.write(*kind, &mut row);
            queue.enqueue_or_report(&self.credentials, row.as_bytes());
            match kind {
                Kind::Gauge => point.span = None,
                _ => {
                    *point = Point {
                        total: point.total,
                        ..Point::default()
                    }
                }
            }
        }
    }
}

impl MetricsRecorder {
    fn series(&self, kind: Kind, key: &Key) -> Arc<Series> {
        Arc::clone(
            self.registry
                .series
                .lock()
                .entry((kind, key.clone()))
                .or_default(),
        )
    }

    fn describe(&self, name: &KeyName, unit: Option<Unit>) {
        self.registry
            .units
            .lock()
            .extend(unit.map(|unit| (name.as_str().to_owned(), unit)));
    }
}

impl Recorder for MetricsRecorder {
    fn describe_counter(&self, name: KeyName, unit: Option<Unit>, _: SharedString) {
        self.describe(&name, unit);
    }

    fn describe_gauge(&self, name: KeyName, unit: Option<Unit>, _: SharedString) {
        self.describe(&name, unit);
    }

    fn describe_histogram(&self, name: KeyName, unit: Option<Unit>, _: SharedString) {
        self.describe(&name, unit);
    }

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        Counter::from_arc(self.series(Kind::Counter, key))
    }

    fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::from_arc(self.series(Kind::Gauge, key))
    }

    fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::from_arc(self.series(Kind::Histogram, key))
    }
}
