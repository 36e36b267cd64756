//! The attribute list of a record, resource or scope.

use std::borrow::Cow;

use watershed_schema::{Column, EventWriter, KeyValueWriter, payload};

use super::walk::{AnyValue, Attribute};
use crate::Fault;

/// Enough capacity for most records.
const ATTRIBUTES_USUAL: usize = 24;

/// The attributes of one record (or resource, or scope).
#[derive(Default)]
pub(super) struct Attributes<'a> {
    kept: Vec<Attribute<'a>>,
    pub(super) dropped: u64,
}

impl<'a> Attributes<'a> {
    /// Takes one more encoded `KeyValue`; above the limit it is only counted.
    #[inline]
    pub(super) fn add(&mut self, raw: &'a [u8], limit: usize) -> Result<(), Fault> {
        if self.kept.is_empty() {
            self.kept.reserve(ATTRIBUTES_USUAL);
        }
        if self.kept.len() >= limit {
            self.dropped += 1;
        } else if let Some(attribute) = Attribute::of_short_text(raw) {
            self.kept.push(attribute);
        } else {
            self.kept.push(Attribute::of(raw)?);
        }
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.kept.is_empty()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Attribute<'a>> {
        self.kept.iter()
    }

    pub(super) fn text(&self, key: &str) -> Option<&'a str> {
        self.kept
            .iter()
            .rfind(|attribute| attribute.key == key)?
            .value
            .text()
    }

    /// Copies every attribute, byte for byte, into a payload column. None at all: no payload.
    pub(super) fn write_payload(&self, column: Column, row: &mut EventWriter<'_>) {
        if !self.is_empty() {
            row.otlp(column, |list| copy(self, list));
        }
    }
}

pub(super) fn copy(attributes: &Attributes<'_>, list: &mut KeyValueWriter<'_>) {
    attributes
        .iter()
        .for_each(|attribute| list.raw(attribute.raw));
}

/// Writes a number unless it is 0.
pub(super) fn count(list: &mut KeyValueWriter<'_>, key: &str, number: u64) {
    if number != 0 {
        list.int(key, number.cast_signed());
    }
}

/// A scalar as text, anything else as JSON.
pub(super) fn as_text(value: AnyValue<'_>) -> Cow<'_, str> {
    Cow::Owned(match value {
        AnyValue::Text(text) => return Cow::Borrowed(text),
        AnyValue::Bool(truth) => truth.to_string(),
        AnyValue::Int(number) => number.to_string(),
        AnyValue::Double(number) => number.to_string(),
        AnyValue::Empty => String::new(),
        AnyValue::Other(raw) => {
            let mut json = String::new();
            payload::any_value_to_json(raw, &mut json)
                .expect("invariant: values are validated when they are added");
            json
        }
    })
}
