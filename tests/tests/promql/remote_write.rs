//! Generated points as a request of remote write, translated by Prometheus's rules for OTLP.

use watershed_tests::protobuf::{double, message, pair, sint, snappy, uint};

use crate::promql::data::{BOUNDS, Buckets, Kind, Point, QUANTILES};

const STALE: f64 = f64::from_bits(0x7ff0_0000_0000_0002);
/// The threshold that Prometheus gives to a histogram of OTLP.
const ZERO_THRESHOLD: f64 = 1e-128;

fn series(point: &Point, suffix: &str, label: (&str, String), sample: Vec<u8>) -> Vec<u8> {
    let resource = point.resource;
    let job = format!("{}/{}", resource.namespace, resource.service);
    let code = point.code.map(|code| code.to_string());
    let labels = [
        ("__name__", format!("{}{suffix}", point.metric.family)),
        ("code", code.unwrap_or_default()),
        ("http_route", point.route.to_owned()),
        ("instance", resource.instance.to_owned()),
        ("job", job.trim_start_matches('/').to_owned()),
        label,
    ];
    let labels = labels.iter().filter(|(_, value)| !value.is_empty());
    let labels = labels.flat_map(|(name, value)| message(1, &[pair(name, value)]));
    message(1, &[labels.collect(), sample])
}

/// A span, and the differences of its counts in the next field. Indexes are one above those of OTLP.
fn buckets(number: u32, buckets: &Buckets) -> Vec<u8> {
    if buckets.counts.is_empty() {
        return Vec::new();
    }
    let length = buckets.counts.len() as u64;
    let mut out = message(number, &[sint(1, buckets.offset + 1), uint(2, length)]);
    let mut before = 0;
    for count in buckets.counts.iter().map(|count| count.cast_signed()) {
        out.extend(sint(number + 1, count - before));
        before = count;
    }
    out
}

fn translate(point: &Point) -> Vec<u8> {
    let (reading, time_ms) = (&point.reading, point.time_ns / 1_000_000);
    let marked = |value| if point.is_stale { STALE } else { value };
    let float = |suffix, label, value| {
        let sample = message(2, &[double(1, marked(value)), uint(2, time_ms)]);
        series(point, suffix, label, sample)
    };
    let none = || ("", String::new());
    let mut out = match point.metric.kind {
        Kind::Counter | Kind::Level | Kind::Ratio => return float("", none(), reading.value),
        Kind::Exponential => {
            let histogram = [
                uint(1, reading.count()),
                double(3, marked(reading.value)),
                sint(4, reading.scale),
                double(5, ZERO_THRESHOLD),
                uint(6, reading.zeros),
                buckets(8, &reading.negative),
                buckets(11, &reading.positive),
                uint(15, time_ms),
            ];
            return series(point, "", none(), message(4, &histogram));
        }
        Kind::Explicit | Kind::Summary => float("_sum", none(), reading.value),
    };
    out.extend(float("_count", none(), reading.count() as f64));
    if point.metric.kind == Kind::Summary {
        for (quantile, value) in QUANTILES.iter().zip(reading.quantiles) {
            out.extend(float("", ("quantile", quantile.to_string()), value));
        }
    } else {
        let bounds = BOUNDS.iter().map(f64::to_string).chain(["+Inf".to_owned()]);
        let mut below = 0;
        for (bound, count) in bounds.zip(&reading.positive.counts) {
            below += count;
            out.extend(float("_bucket", ("le", bound), below as f64));
        }
    }
    out
}

pub(crate) fn request(points: &[Point]) -> Vec<u8> {
    snappy(&Vec::from_iter(points.iter().flat_map(translate)))
}
