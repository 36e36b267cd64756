//! Metrics: one event for each data point of all five kinds.

mod distribution;
mod exemplar;
mod point;

use std::borrow::Cow;

use watershed_schema::Column;
use watershed_schema::wire::{Fields, Malformed, Raw};

use super::columns::Owner;
use super::descriptor::{self, Descriptor};
use super::resource::{SOURCE, Scope};
use super::work::Work;
use super::{truncate, walk};
use crate::series::{DELTA, Family, Series};
use crate::{Fault, InvalidRequest};
use point::Point;

/// The fields that all points of a metric share.
#[derive(Default)]
pub(super) struct Metric<'a> {
    name: &'a str,
    description: &'a str,
    unit: &'a str,
    kind: Kind,
    temporality: u64,
    monotonic: bool,
    /// The encoded `Gauge`, `Sum`, … Protobuf allows a message to come in several pieces.
    data: Vec<&'a [u8]>,
    points: usize,
    unknown: Option<u32>,
    /// Encoded `KeyValue`s.
    metadata: Vec<Cow<'a, [u8]>>,
}

/// The metric's oneof; the number is its field.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Kind {
    #[default]
    Gauge = 5,
    Sum = 7,
    Histogram = 9,
    ExponentialHistogram = 10,
    Summary = 11,
}

const KINDS: [Kind; 5] = [
    Kind::Gauge,
    Kind::Sum,
    Kind::Histogram,
    Kind::ExponentialHistogram,
    Kind::Summary,
];

impl Kind {
    fn point(self) -> &'static Descriptor {
        match self {
            Self::Gauge | Self::Sum => &descriptor::NUMBER_POINT,
            Self::Histogram => &descriptor::HISTOGRAM_POINT,
            Self::ExponentialHistogram => &descriptor::EXPONENTIAL_POINT,
            Self::Summary => &descriptor::SUMMARY_POINT,
        }
    }
}

/// Stores or rejects the points of one `Metric`.
pub(super) fn metric(
    message: &[u8],
    scope: &mut Scope<'_>,
    work: &mut Work<'_>,
) -> Result<(), InvalidRequest> {
    let mut metric = Metric::default();
    let fault = metric.parse(message, work)?;
    work.unknown_field("Metric", metric.unknown);
    work.batches.check_rows(metric.points)?;
    if let Some(fault) = fault.as_ref().filter(|_| metric.points == 0) {
        work.rejects.add(work.records, fault.clone());
    }
    // As in `http.server.request.duration`.
    let owner = match metric.name.split('.').nth(1) {
        Some("server") => Owner::Server,
        Some("client") => Owner::Client,
        _ => Owner::Other,
    };
    let hashes = (work.context.has_series && metric.points > 0).then(|| metric.hashes(scope));
    // Rows are written while `work` is lent out.
    let mut points = std::mem::take(&mut work.points);
    points.salt = Some(work.digest.salt());
    for message in metric.data.iter().flat_map(|data| walk::repeated(data, 1)) {
        let Some(index) = work.next_record() else {
            continue;
        };
        let message = fault
            .clone()
            .map_or_else(|| truncate::record(message, metric.kind.point(), work), Err);
        let point = match &message {
            Ok(message) => Point::of(metric.kind, message, work.context.limits.attributes_max)?,
            Err(fault) => Err(fault.clone()),
        };
        match &point {
            Ok(point) => {
                work.dropped_attributes(point.all_dropped());
                work.unknown_field("a data point", point.unknown);
                let time = work.time(index, point.time_ns);
                let series = hashes.map(|(resource, family)| {
                    Series::new(resource, point.hash_labels(family, &mut points.labels))
                });
                // A point that gets the time of its arrival is a retry only as part of its request.
                let id = match series.zip(point.time()) {
                    Some((series, sent)) if time.original_ns.is_none() => {
                        points.id(series, sent, metric.temporality == DELTA)
                    }
                    _ => work.digest.id(index, point.time_ns != 0),
                };
                let columns = scope.columns(&point.attributes, owner);
                scope.row(work, |row| {
                    point.write(&metric, &id, time, &columns, row);
                    if let Some(series) = series {
                        points.write_series(metric.name, series, row);
                        if point.flags != 0 {
                            row.int(Column::MetricFlags, point.flags.cast_signed());
                        }
                    }
                })?;
            }
            Err(fault) => work.rejects.add(index, fault.clone()),
        }
    }
    work.points = points;
    Ok(())
}

impl<'a> Metric<'a> {
    /// The hashes of the resource, and of all else that the metric's series share.
    fn hashes(&self, scope: &Scope<'_>) -> (u64, u64) {
        let (resource, scope) = scope.hashes();
        let family = Family {
            source: SOURCE,
            scope,
            name: self.name,
            unit: self.unit,
            metric_type: self.type_name(),
            kind: self.kind_name().as_bytes(),
            temporality: self.temporality,
        };
        (resource, family.hash())
    }

    /// Returns the first fault, which rejects all points.
    fn parse(
        &mut self,
        message: &'a [u8],
        work: &mut Work<'_>,
    ) -> Result<Option<Fault>, Malformed> {
        let mut fault = None;
        let mut fields = Fields::new(message);
        while let Some((field, raw)) = fields.next_field()? {
            let kind = KINDS.into_iter().find(|kind| *kind as u32 == field);
            let result = match (field, raw, kind) {
                (_, Raw::Bytes(bytes), Some(kind)) => self.take_data(kind, bytes).map(Ok)?,
                (1, Raw::Bytes(bytes), _) => walk::text("name", bytes).map(|text| self.name = text),
                (2, Raw::Bytes(bytes), _) => {
                    walk::text("description", bytes).map(|text| self.description = text)
                }
                (3, Raw::Bytes(bytes), _) => walk::text("unit", bytes).map(|text| self.unit = text),
                (12, Raw::Bytes(bytes), _) => walk::Attribute::of(bytes)
                    .and_then(|_| truncate::record(bytes, &descriptor::KEY_VALUE, work))
                    .and_then(|entry| walk::push("metadata", &mut self.metadata, entry)),
                (1..=3 | 12, ..) | (_, _, Some(_)) => Err(walk::wrong_signal("Metric", field)),
                _ => {
                    self.unknown = Some(field);
                    Ok(())
                }
            };
            fault = fault.or(result.err());
        }
        Ok(fault)
    }

    fn take_data(&mut self, kind: Kind, message: &'a [u8]) -> Result<(), Malformed> {
        self.kind = kind;
        walk::push("data", &mut self.data, message)
            .map_err(|_full| Malformed("a metric repeats its data field"))?;
        let mut fields = Fields::new(message);
        while let Some((field, raw)) = fields.next_field()? {
            match (field, raw) {
                (1, Raw::Bytes(_)) => self.points += 1,
                (2, Raw::Varint(number)) => self.temporality = number,
                (3, Raw::Varint(number)) => self.monotonic = number != 0,
                _ => self.unknown = Some(field),
            }
        }
        Ok(())
    }

    /// The value of `metric_type`. A sum that is not monotonic is a gauge.
    fn type_name(&self) -> &'static str {
        match self.kind {
            Kind::Sum if self.monotonic => "counter",
            Kind::Gauge | Kind::Sum => "gauge",
            Kind::Histogram | Kind::ExponentialHistogram => "histogram",
            Kind::Summary => "summary",
        }
    }

    /// The OTLP name of the kind, which is more specific than `metric_type`.
    fn kind_name(&self) -> &'static str {
        match self.kind {
            Kind::Gauge => "gauge",
            Kind::Sum => "sum",
            Kind::Histogram => "histogram",
            Kind::ExponentialHistogram => "exponential_histogram",
            Kind::Summary => "summary",
        }
    }
}
