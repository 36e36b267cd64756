//! Generated points as a request of OTLP.

use watershed_tests::protobuf::{double, fixed, message, sint, uint, with_length};

use crate::promql::data::{BOUNDS, Buckets, Kind, Point, QUANTILES, Reading};

const CUMULATIVE: u64 = 2;
const NO_RECORDED_VALUE: u64 = 1;

fn text(number: u32, value: &str) -> Vec<u8> {
    message(number, &[value.into()])
}

fn attribute(number: u32, key: &str, value: Vec<u8>) -> Vec<u8> {
    message(number, &[text(1, key), message(2, &[value])])
}

fn buckets(number: u32, buckets: &Buckets) -> Vec<u8> {
    let varint = |count: &u64| with_length(usize::try_from(*count).unwrap(), &[]);
    let counts = Vec::from_iter(buckets.counts.iter().map(varint));
    message(number, &[sint(1, buckets.offset), message(2, &counts)])
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "counts are whole and not negative"
)]
fn values(kind: Kind, reading: &Reading) -> Vec<u8> {
    let totals = [fixed(4, reading.count()), double(5, reading.value)].concat();
    match kind {
        Kind::Counter => fixed(6, reading.value as u64),
        Kind::Level | Kind::Ratio => double(4, reading.value),
        Kind::Explicit => {
            let counts = reading.positive.counts.iter();
            let counts = Vec::from_iter(counts.map(|count| count.to_le_bytes().to_vec()));
            let bounds = BOUNDS.map(|bound| bound.to_le_bytes().to_vec());
            [totals, message(6, &counts), message(7, &bounds)].concat()
        }
        Kind::Exponential => [
            totals,
            sint(6, reading.scale),
            fixed(7, reading.zeros),
            buckets(8, &reading.positive),
            buckets(9, &reading.negative),
        ]
        .concat(),
        Kind::Summary => {
            let quantile = |(at, value)| message(6, &[double(1, at), double(2, value)]);
            let quantiles = QUANTILES.into_iter().zip(reading.quantiles);
            [totals, quantiles.flat_map(quantile).collect()].concat()
        }
    }
}

fn metric(point: &Point) -> Vec<u8> {
    let cumulative = uint(2, CUMULATIVE);
    // The field numbers of the metric's data, and of a point's attributes and flags.
    let (data, attributes, flags, rest) = match point.metric.kind {
        Kind::Counter => (7, 7, 8, [cumulative, uint(3, 1)].concat()),
        Kind::Level | Kind::Ratio => (5, 7, 8, Vec::new()),
        Kind::Explicit => (9, 9, 10, cumulative),
        Kind::Exponential => (10, 1, 10, cumulative),
        Kind::Summary => (11, 7, 8, Vec::new()),
    };
    let code = |code| attribute(attributes, "code", uint(3, code));
    let mut fields = vec![
        attribute(attributes, "http.route", text(1, point.route)),
        point.code.map(code).unwrap_or_default(),
        fixed(3, point.time_ns),
        values(point.metric.kind, &point.reading),
    ];
    fields.extend(point.is_stale.then(|| uint(flags, NO_RECORDED_VALUE)));
    // The order of attributes does not make another series.
    fields.swap(0, usize::from(point.time_ns.is_multiple_of(7)));
    let data = message(data, &[message(1, &fields), rest]);
    let (name, unit) = (text(1, point.metric.name), text(3, point.metric.unit));
    message(2, &[name, unit, data])
}

pub(crate) fn request(points: &[Point]) -> Vec<u8> {
    let of_resource = |points: &[Point]| {
        let resource = points[0].resource;
        let attributes = [
            ("service.namespace", resource.namespace),
            ("service.name", resource.service),
            ("service.instance.id", resource.instance),
        ];
        let attributes = attributes.iter().filter(|(_, value)| !value.is_empty());
        let attributes = attributes.map(|(key, value)| attribute(1, key, text(1, value)));
        let metrics = Vec::from_iter(points.iter().map(metric));
        let resource = message(1, &Vec::from_iter(attributes));
        message(1, &[resource, message(2, &metrics)])
    };
    let resources = points.chunk_by(|a, b| a.resource.instance == b.resource.instance);
    resources.flat_map(of_resource).collect()
}
