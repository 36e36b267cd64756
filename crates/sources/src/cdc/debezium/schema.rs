//! Kafka Connect schemas, reduced to the fields whose values need converting.
//!
//! Every record repeats its schema, so each distinct one is parsed once per request.

use std::collections::HashMap;
use std::rc::Rc;
use std::sync::LazyLock;

use memchr::memmem::Finder;
use serde_json::value::RawValue;
use watershed_schema::limits::{NESTING_MAX, RECORD_BYTES_MAX};
use xxhash_rust::xxh3::xxh3_128;

use super::logical::Logical;
use crate::json::{self, Loose as _, Members, Object};

/// A schema with a convertible field contains one of these.
static HINTS: LazyLock<[Finder<'static>; 5]> = LazyLock::new(|| {
    [
        "io.debezium.time.",
        "io.debezium.data.geo",
        "connect.data.",
        "VariableScale",
        "data.Bits",
    ]
    .map(Finder::new)
});

/// The schemas of one request, by the hash of their text.
#[derive(Default)]
pub(crate) struct Schemas(HashMap<u128, Option<Rc<Shape>>>);

impl Schemas {
    /// Returns `None` if values of this schema are stored as they are.
    pub(super) fn shape(&mut self, schema: &RawValue) -> Option<Rc<Shape>> {
        let text = schema.get().as_bytes();
        let parse = || {
            HINTS.iter().find_map(|hint| hint.find(text))?;
            Shape::of(&Object::of(schema)?, 0).map(Rc::new)
        };
        self.0.entry(xxh3_128(text)).or_insert_with(parse).clone()
    }
}

pub(super) enum Shape {
    Value(Logical),
    Array(Box<Shape>),
    Struct(HashMap<String, Shape>),
}

impl Shape {
    fn of(schema: &Object<'_>, depth: usize) -> Option<Self> {
        if depth > NESTING_MAX {
            return None;
        }
        if let Some(logical) = Logical::of(schema) {
            return Some(Self::Value(logical));
        }
        if let Some(items) = schema.object("items").or_absent() {
            return Some(Self::Array(Box::new(Self::of(&items, depth + 1)?)));
        }
        let field = |raw: &RawValue| {
            HINTS
                .iter()
                .find_map(|hint| hint.find(raw.get().as_bytes()))?;
            let field = Object::of(raw)?;
            Some((
                field.text("field").or_absent()?.into_owned(),
                Self::of(&field, depth + 1)?,
            ))
        };
        let fields: HashMap<_, _> = schema
            .list("fields")
            .or_absent()?
            .into_iter()
            .filter_map(field)
            .collect();
        (!fields.is_empty()).then_some(Self::Struct(fields))
    }

    pub(super) fn field(&self, name: &str) -> Option<&Self> {
        match self {
            Self::Struct(fields) => fields.get(name),
            _ => None,
        }
    }

    /// Converts JSON text. A value that does not match its schema, or that would grow beyond
    /// the size of a record, gives `None` and is stored as sent.
    pub(super) fn convert(&self, json: &str) -> Option<String> {
        let mut bytes_left = RECORD_BYTES_MAX;
        match self {
            Self::Value(logical) => logical.convert(json),
            Self::Array(shape) => {
                let mut items = Vec::new();
                for item in json::array(json)? {
                    let item = shape
                        .convert(item.get())
                        .unwrap_or_else(|| item.get().to_owned());
                    bytes_left = bytes_left.checked_sub(item.len())?;
                    items.push(item);
                }
                Some(format!("[{}]", items.join(",")))
            }
            Self::Struct(fields) => {
                let mut members = Members::default();
                for (name, value) in Object::parse(json)?.members() {
                    let converted = fields
                        .get(name)
                        .and_then(|shape| shape.convert(value.get()));
                    let value = converted.as_deref().unwrap_or(value.get());
                    bytes_left = bytes_left.checked_sub(value.len())?;
                    members.raw(name, value);
                }
                members.finish()
            }
        }
    }
}
