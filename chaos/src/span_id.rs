//! The id of an event, which travels as the id of a span.

/// The span id of an event. OTLP does not allow zero.
pub(crate) fn of(id: u64) -> Vec<u8> {
    (id + 1).to_be_bytes().to_vec()
}

/// The id of a stored span.
pub(crate) fn id_of(span_id: &str) -> Option<u64> {
    u64::from_str_radix(span_id, 16).ok()?.checked_sub(1)
}
