//! A data point of any kind of metric. The kinds use different numbers for the same fields.

use std::fmt::Write as _;

use watershed_schema::wire::{Fields, Malformed, Raw};
use watershed_schema::{Column, EventWriter, GeneratedId, KeyValueWriter, PointTime};

use super::distribution::{Buckets, doubles, integers, push_fixed, quantile_of, zigzag};
use super::exemplar::{Exemplar, Number};
use super::{Kind, Metric};
use crate::json::double;
use crate::otlp::attributes::{Attributes, as_text, count};
use crate::otlp::columns::Columns;
use crate::otlp::walk;
use crate::series::Members;
use crate::system::EventTime;
use crate::{Fault, time_unit};

#[derive(Default)]
pub(super) struct Point<'a> {
    pub(super) time_ns: u64,
    start_ns: u64,
    pub(super) attributes: Attributes<'a>,
    attributes_max: usize,
    pub(super) unknown: Option<u32>,
    value: Option<Number>,
    count: Option<u64>,
    sum: Option<f64>,
    min: Option<f64>,
    max: Option<f64>,
    bounds: Vec<f64>,
    counts: Vec<u64>,
    quantiles: Vec<(f64, f64)>,
    scale: i64,
    zero_count: u64,
    zero_threshold: f64,
    positive: Option<Buckets>,
    negative: Option<Buckets>,
    exemplars: Vec<Exemplar<'a>>,
    pub(super) flags: u64,
}

impl<'a> Point<'a> {
    /// Outer error: not protobuf. Inner error: a point that breaks a rule.
    pub(super) fn of(
        kind: Kind,
        message: &'a [u8],
        attributes_max: usize,
    ) -> Result<Result<Self, Fault>, Malformed> {
        let mut point = Self {
            attributes_max,
            ..Self::default()
        };
        let mut fields = Fields::new(message);
        while let Some((field, raw)) = fields.next_field()? {
            let taken = match kind {
                Kind::Gauge | Kind::Sum => point.take_number(field, raw),
                Kind::Histogram => point.take_histogram(field, raw)?,
                Kind::ExponentialHistogram => point.take_exponential(field, raw)?,
                Kind::Summary => point.take_summary(field, raw)?,
            };
            if let Err(fault) = taken {
                return Ok(Err(fault));
            }
        }
        point.fill_zeros(kind);
        point.start_ns =
            time_unit::nanos("start_time_unix_nano", point.start_ns).unwrap_or(point.start_ns);
        Ok(time_unit::nanos("time_unix_nano", point.time_ns)
            .map(|time_ns| Self { time_ns, ..point }))
    }

    /// On the wire a zero is absent in fields that every point of a kind has.
    fn fill_zeros(&mut self, kind: Kind) {
        if matches!(
            kind,
            Kind::Histogram | Kind::ExponentialHistogram | Kind::Summary
        ) {
            self.count.get_or_insert(0);
        }
        if kind == Kind::Summary {
            self.sum.get_or_insert(0.0);
        }
    }

    /// Its time, if it has one.
    pub(super) fn time(&self) -> Option<PointTime> {
        const SECOND_NS: u64 = 1_000_000_000;
        (self.time_ns != 0).then_some(PointTime {
            seconds: (self.time_ns / SECOND_NS).cast_signed(),
            nanos: (self.time_ns % SECOND_NS) as u32,
        })
    }

    /// The hash of what `labels` holds.
    pub(super) fn hash_labels(&self, seed: u64, members: &mut Members) -> u64 {
        for attribute in self.attributes.iter() {
            members.add(
                attribute.key.as_bytes(),
                as_text(attribute.value).as_bytes(),
            );
        }
        members.finish(seed)
    }

    /// Attributes above the limit, of the point and of its exemplars.
    pub(super) fn all_dropped(&self) -> u64 {
        self.attributes.dropped
            + self
                .exemplars
                .iter()
                .map(|exemplar| exemplar.attributes.dropped)
                .sum::<u64>()
    }

    fn take_times(&mut self, field: u32, raw: Raw<'a>) {
        match (field, raw) {
            (2, Raw::Fixed64(ns)) => self.start_ns = ns,
            (3, Raw::Fixed64(ns)) => self.time_ns = ns,
            (4, Raw::Fixed64(number)) => self.count = Some(number),
            (5, Raw::Fixed64(bits)) => self.sum = Some(f64::from_bits(bits)),
            _ => self.unknown = Some(field),
        }
    }

    fn add_exemplar(&mut self, message: &'a [u8]) -> Result<(), Fault> {
        walk::push(
            "exemplars",
            &mut self.exemplars,
            Exemplar::of(message, self.attributes_max)?,
        )
    }

    fn take_number(&mut self, field: u32, raw: Raw<'a>) -> Result<(), Fault> {
        match (field, raw) {
            (2, Raw::Fixed64(ns)) => self.start_ns = ns,
            (3, Raw::Fixed64(ns)) => self.time_ns = ns,
            (4, Raw::Fixed64(bits)) => self.value = Some(Number::Double(f64::from_bits(bits))),
            (6, Raw::Fixed64(bits)) => self.value = Some(Number::Int(bits.cast_signed())),
            (5, Raw::Bytes(exemplar)) => self.add_exemplar(exemplar)?,
            (7, Raw::Bytes(attribute)) => self.attributes.add(attribute, self.attributes_max)?,
            (8, Raw::Varint(flags)) => self.flags = flags,
            _ => self.unknown = Some(field),
        }
        Ok(())
    }

    fn take_histogram(&mut self, field: u32, raw: Raw<'a>) -> Result<Result<(), Fault>, Malformed> {
        match (field, raw) {
            (6, raw) => push_fixed(raw, |bits| self.counts.push(bits))?,
            (7, raw) => push_fixed(raw, |bits| self.bounds.push(f64::from_bits(bits)))?,
            (8, Raw::Bytes(exemplar)) => return Ok(self.add_exemplar(exemplar)),
            (9, Raw::Bytes(attribute)) => {
                return Ok(self.attributes.add(attribute, self.attributes_max));
            }
            (10, Raw::Varint(flags)) => self.flags = flags,
            (11, Raw::Fixed64(bits)) => self.min = Some(f64::from_bits(bits)),
            (12, Raw::Fixed64(bits)) => self.max = Some(f64::from_bits(bits)),
            _ => self.take_times(field, raw),
        }
        Ok(Ok(()))
    }

    fn take_exponential(
        &mut self,
        field: u32,
        raw: Raw<'a>,
    ) -> Result<Result<(), Fault>, Malformed> {
        match (field, raw) {
            (1, Raw::Bytes(attribute)) => {
                return Ok(self.attributes.add(attribute, self.attributes_max));
            }
            (6, Raw::Varint(number)) => self.scale = zigzag(number),
            (7, Raw::Fixed64(number)) => self.zero_count = number,
            (8, Raw::Bytes(buckets)) => self.positive = Some(Buckets::of(buckets)?),
            (9, Raw::Bytes(buckets)) => self.negative = Some(Buckets::of(buckets)?),
            (10, Raw::Varint(flags)) => self.flags = flags,
            (11, Raw::Bytes(exemplar)) => return Ok(self.add_exemplar(exemplar)),
            (12, Raw::Fixed64(bits)) => self.min = Some(f64::from_bits(bits)),
            (13, Raw::Fixed64(bits)) => self.max = Some(f64::from_bits(bits)),
            (14, Raw::Fixed64(bits)) => self.zero_threshold = f64::from_bits(bits),
            _ => self.take_times(field, raw),
        }
        Ok(Ok(()))
    }

    fn take_summary(&mut self, field: u32, raw: Raw<'a>) -> Result<Result<(), Fault>, Malformed> {
        match (field, raw) {
            (6, Raw::Bytes(quantile)) => {
                return Ok(walk::push(
                    "quantile_values",
                    &mut self.quantiles,
                    quantile_of(quantile)?,
                ));
            }
            (7, Raw::Bytes(attribute)) => {
                return Ok(self.attributes.add(attribute, self.attributes_max));
            }
            (8, Raw::Varint(flags)) => self.flags = flags,
            _ => self.take_times(field, raw),
        }
        Ok(Ok(()))
    }

    pub(super) fn write(
        &self,
        metric: &Metric<'_>,
        id: &GeneratedId,
        time: EventTime,
        columns: &Columns<'_>,
        row: &mut EventWriter<'_>,
    ) {
        row.str(Column::Id, id.as_str());
        row.str(Column::EventName, metric.name);
        time.write(row);
        if self.time_ns != 0 {
            row.int(
                Column::TimestampNs,
                i64::try_from(self.time_ns).unwrap_or(i64::MAX),
            );
        }
        if self.start_ns != 0 {
            row.int(
                Column::StartedAt,
                i64::try_from(self.start_ns / 1000).unwrap_or(i64::MAX),
            );
        }
        row.str(Column::MetricName, metric.name);
        row.str(Column::MetricUnit, metric.unit);
        row.str(Column::MetricType, metric.type_name());
        self.write_numbers(row);
        self.write_distribution(metric.kind, row);
        columns.write(row);
        self.attributes.write_payload(Column::Attributes, row);
        self.write_labels(row);
        row.otlp(Column::Data, |list| self.write_data(metric, time, list));
    }

    fn write_numbers(&self, row: &mut EventWriter<'_>) {
        let value = self.value.map(|number| match number {
            Number::Int(number) => number as f64,
            Number::Double(number) => number,
        });
        let doubles = [
            (Column::MetricValue, value),
            (Column::MetricSum, self.sum),
            (Column::MetricMin, self.min),
            (Column::MetricMax, self.max),
        ];
        doubles.into_iter().for_each(|(column, number)| {
            number
                .into_iter()
                .for_each(|number| row.float(column, number));
        });
        self.count.into_iter().for_each(|count| {
            row.int(
                Column::MetricCount,
                i64::try_from(count).unwrap_or(i64::MAX),
            );
        });
    }

    fn write_distribution(&self, kind: Kind, row: &mut EventWriter<'_>) {
        match kind {
            Kind::Histogram => {
                let text = format!(
                    "{{\"bounds\":{},\"counts\":{}}}",
                    doubles(&self.bounds),
                    integers(&self.counts)
                );
                row.str(Column::MetricBuckets, &text);
            }
            Kind::ExponentialHistogram => row.str(Column::MetricBuckets, &self.exponential()),
            Kind::Summary => row.str(Column::MetricQuantiles, &self.quantiles()),
            Kind::Gauge | Kind::Sum => {}
        }
    }

    fn exponential(&self) -> String {
        let mut text = format!(
            "{{\"scale\":{},\"zero_count\":{},\"zero_threshold\":{}",
            self.scale,
            self.zero_count,
            double(self.zero_threshold)
        );
        for (name, buckets) in [("positive", &self.positive), ("negative", &self.negative)] {
            if let Some(Buckets { offset, counts }) = buckets {
                write!(
                    text,
                    ",\"{name}\":{{\"offset\":{offset},\"counts\":{}}}",
                    integers(counts)
                )
                .expect("invariant: a string takes everything");
            }
        }
        text.push('}');
        text
    }

    fn quantiles(&self) -> String {
        let one = |(quantile, value): &(f64, f64)| {
            format!(
                "{{\"quantile\":{},\"value\":{}}}",
                double(*quantile),
                double(*value)
            )
        };
        format!(
            "[{}]",
            self.quantiles.iter().map(one).collect::<Vec<_>>().join(",")
        )
    }

    fn write_labels(&self, row: &mut EventWriter<'_>) {
        if !self.attributes.is_empty() {
            row.otlp(Column::Labels, |list| {
                self.attributes
                    .iter()
                    .for_each(|attribute| list.str(attribute.key, &as_text(attribute.value)));
            });
        }
    }

    fn write_data(&self, metric: &Metric<'_>, time: EventTime, list: &mut KeyValueWriter<'_>) {
        list.str("kind", metric.kind_name());
        if !metric.description.is_empty() {
            list.str("description", metric.description);
        }
        count(list, "aggregation_temporality", metric.temporality);
        if !metric.metadata.is_empty() {
            list.object("metadata", |inner| {
                metric.metadata.iter().for_each(|raw| inner.raw(raw));
            });
        }
        if metric.kind == Kind::Sum {
            list.bool("is_monotonic", metric.monotonic);
        }
        if let Some(Number::Int(number)) = self.value {
            list.int("int_value", number);
        }
        // The column ends at 2^63.
        self.count
            .filter(|number| i64::try_from(*number).is_err())
            .into_iter()
            .for_each(|number| count(list, "count", number));
        count(list, "start_time_unix_nano", self.start_ns);
        count(list, "flags", self.flags);
        if !self.exemplars.is_empty() {
            list.objects("exemplars", &self.exemplars, |inner, exemplar| {
                exemplar.write(inner);
            });
        }
        time.write_original(list);
    }
}
