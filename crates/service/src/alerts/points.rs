//! The points that rules store, as requests of remote write. A repetition is recognised by its content.

use watershed_panels::Labels;
use watershed_schema::wire;

pub(crate) const WRITE_PATH: &str = "/api/v1/write";

/// The labels as the fields of a series.
pub(crate) fn encoded_labels(labels: &Labels) -> Vec<u8> {
    let mut series = Vec::new();
    for (name, value) in labels {
        let mut label = Vec::new();
        wire::put_bytes(&mut label, 1, name.as_bytes());
        wire::put_bytes(&mut label, 2, value.as_bytes());
        wire::put_bytes(&mut series, 1, &label);
    }
    series
}

/// Adds a series with one point to a request. `bits` are those of its value.
pub(crate) fn put_point(request: &mut Vec<u8>, labels: &[u8], bits: u64, at_ms: i64) {
    let (mut series, mut point) = (labels.to_vec(), Vec::new());
    wire::put_tag(&mut point, 1, 1);
    point.extend(bits.to_le_bytes());
    wire::put_tag(&mut point, 2, 0);
    wire::put_varint(&mut point, at_ms.cast_unsigned());
    wire::put_bytes(&mut series, 2, &point);
    wire::put_bytes(request, 1, &series);
}
