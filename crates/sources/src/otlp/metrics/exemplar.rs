//! Exemplars of a data point.

use watershed_schema::KeyValueWriter;
use watershed_schema::wire::{Fields, Raw};

use crate::otlp::attributes::{Attributes, copy, count};
use crate::{Fault, time_unit};

/// The value of a data point or an exemplar.
#[derive(Clone, Copy)]
pub(super) enum Number {
    Int(i64),
    Double(f64),
}

#[derive(Default)]
pub(super) struct Exemplar<'a> {
    time_ns: u64,
    value: Option<Number>,
    span_id: &'a [u8],
    trace_id: &'a [u8],
    pub(super) attributes: Attributes<'a>,
}

impl<'a> Exemplar<'a> {
    pub(super) fn of(message: &'a [u8], attributes_max: usize) -> Result<Self, Fault> {
        let mut exemplar = Self::default();
        let mut fields = Fields::new(message);
        while let Some((field, raw)) = fields
            .next_field()
            .map_err(|error| ("exemplars", error.to_string()))?
        {
            match (field, raw) {
                (2, Raw::Fixed64(ns)) => {
                    exemplar.time_ns = time_unit::nanos("exemplars", ns).unwrap_or(ns);
                }
                (3, Raw::Fixed64(bits)) => {
                    exemplar.value = Some(Number::Double(f64::from_bits(bits)));
                }
                (4, Raw::Bytes(id)) => exemplar.span_id = id,
                (5, Raw::Bytes(id)) => exemplar.trace_id = id,
                (6, Raw::Fixed64(bits)) => exemplar.value = Some(Number::Int(bits.cast_signed())),
                (7, Raw::Bytes(attribute)) => exemplar.attributes.add(attribute, attributes_max)?,
                _ => {}
            }
        }
        Ok(exemplar)
    }

    pub(super) fn write(&self, list: &mut KeyValueWriter<'_>) {
        count(list, "time_unix_nano", self.time_ns);
        match self.value {
            Some(Number::Double(number)) => list.float("double_value", number),
            Some(Number::Int(number)) => list.int("int_value", number),
            None => {}
        }
        for (key, id) in [("span_id", self.span_id), ("trace_id", self.trace_id)] {
            if !id.is_empty() {
                list.str(key, &hex::encode(id));
            }
        }
        if !self.attributes.is_empty() {
            list.object("filtered_attributes", |inner| copy(&self.attributes, inner));
        }
    }
}
