//! Requests of remote write, field by field.

use watershed_schema::wire::{self, Raw};

pub(crate) const TIME_MS: u64 = 1_790_000_000_123;

fn field(number: u32, raw: Raw<'_>) -> Vec<u8> {
    let mut out = Vec::new();
    wire::put_raw(&mut out, number, raw);
    out
}

pub(crate) fn message(number: u32, parts: &[Vec<u8>]) -> Vec<u8> {
    field(number, Raw::Bytes(&parts.concat()))
}

pub(crate) fn text(number: u32, text: &str) -> Vec<u8> {
    field(number, Raw::Bytes(text.as_bytes()))
}

pub(crate) fn uint(number: u32, value: u64) -> Vec<u8> {
    field(number, Raw::Varint(value))
}

pub(crate) fn sint(number: u32, value: i64) -> Vec<u8> {
    uint(number, (value << 1 ^ value >> 63).cast_unsigned())
}

pub(crate) fn double(number: u32, value: f64) -> Vec<u8> {
    field(number, Raw::Fixed64(value.to_bits()))
}

pub(crate) fn sample(value: f64, time_ms: u64) -> Vec<u8> {
    message(2, &[double(1, value), uint(2, time_ms)])
}

pub(crate) fn labels(pairs: &[(&str, &str)]) -> Vec<u8> {
    let label = |(name, value): &(&str, &str)| message(1, &[text(1, name), text(2, value)]);
    pairs.iter().flat_map(label).collect()
}

/// A request of version 1.0 with one series.
pub(crate) fn first(pairs: &[(&str, &str)], parts: &[Vec<u8>]) -> Vec<u8> {
    message(1, &[labels(pairs), parts.concat()])
}

/// The same of version 2.0. The symbols are the empty one, then the names and values.
pub(crate) fn second(pairs: &[(&str, &str)], parts: &[Vec<u8>]) -> Vec<u8> {
    let texts = pairs.iter().flat_map(|(name, value)| [*name, *value]);
    let symbols = [""]
        .into_iter()
        .chain(texts)
        .flat_map(|symbol| text(4, symbol));
    let mut references = Vec::new();
    (1..=2 * pairs.len() as u64).for_each(|number| wire::put_varint(&mut references, number));
    symbols
        .chain(message(5, &[message(1, &[references]), parts.concat()]))
        .collect()
}

pub(crate) fn span(number: u32, offset: i64, length: u64) -> Vec<u8> {
    message(number, &[sint(1, offset), uint(2, length)])
}

/// A request of each version with every kind of message.
pub(crate) fn examples() -> [Vec<u8>; 2] {
    let pairs = [("__name__", "up"), ("job", "node")];
    let histogram = [
        uint(1, 3),
        span(11, -1, 2),
        sint(12, 1),
        sint(12, 1),
        uint(15, TIME_MS),
    ];
    let exemplar = |labels| [labels, double(2, 0.5), uint(3, TIME_MS)];
    let of_first = [
        sample(1.0, TIME_MS),
        message(3, &exemplar(labels(&pairs))),
        message(4, &histogram),
    ];
    let of_second = [
        sample(1.0, TIME_MS),
        message(3, &histogram),
        message(4, &exemplar([uint(1, 3), uint(1, 4)].concat())),
        message(5, &[uint(1, 1), uint(3, 2)]),
    ];
    let metadata = message(3, &[uint(1, 2), text(2, "up")]);
    [
        [first(&pairs, &of_first), metadata].concat(),
        second(&pairs, &of_second),
    ]
}
