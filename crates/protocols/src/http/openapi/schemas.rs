//! The schemas of the document, adapted from the form in which they are derived.

use schemars::generate::SchemaSettings;
use schemars::transform::{RecursiveTransform, Transform as _};
use schemars::{Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

type Object = Map<String, Value>;

/// The fields that every request with `since` has.
#[rustfmt::skip]
const TIME_RANGE: [(&str, &str); 4] = [
    ("since", "A duration that ends now, such as `90s`, `1h 30m` or `7days`. Not together with `from` or `to`."),
    ("from", "The start, inclusive: an RFC 3339 time, or a date in `timezone`."),
    ("to", "The end, inclusive: an RFC 3339 time, or a date, which includes that day."),
    ("timezone", "An IANA name such as `Europe/Berlin`, or an offset such as `+05:30`. The default is UTC."),
];
/// `analytics.proto` explains these once for all of its requests.
#[rustfmt::skip]
const SHARED: [(&str, &str); 3] = [
    ("filters", "Up to 32 SQL conditions, as after `WHERE`, that must all hold."),
    ("actor", "`person` (the default), `unlinked`, `session`, `trace`, or a field."),
    ("within", "A duration such as `1h 30m` or `7days`."),
];

/// A default makes a field optional when it is parsed, but not when it is written.
pub(super) struct Schemas {
    pub(super) requests: SchemaGenerator,
    pub(super) responses: SchemaGenerator,
    /// Those that are not derived.
    pub(super) records: Object,
}

impl Schemas {
    pub(super) fn new() -> Self {
        let mut settings = SchemaSettings::draft2020_12();
        settings.definitions_path = "/components/schemas".into();
        Self {
            requests: (settings.clone().with_transform(RecursiveTransform(request)))
                .into_generator(),
            responses: (settings.for_serialize())
                .with_transform(RecursiveTransform(response))
                .into_generator(),
            records: Object::new(),
        }
    }

    /// The fields of a struct, as parameters: a URL has no null.
    pub(super) fn fields(
        &mut self,
        of: fn(&mut SchemaGenerator) -> Schema,
    ) -> Vec<(String, Object)> {
        let mut schema = of(&mut self.requests);
        RecursiveTransform(request).transform(&mut schema);
        let fields = object(schema.remove("properties").unwrap_or_default());
        let without_null = |(name, field): (String, Value)| {
            let mut field = object(field);
            if let Some(mut alternatives) = field.remove("anyOf") {
                field.extend(object(alternatives[0].take()));
            }
            if let Some(kind) = field.get_mut("type").filter(|kind| kind.is_array()) {
                *kind = kind[0].take();
            }
            (name, field)
        };
        fields.into_iter().map(without_null).collect()
    }

    /// A type that is both parsed and written has one schema: the wider one, with which it is parsed.
    pub(super) fn finish(mut self) -> Object {
        let mut all = self.responses.take_definitions(true);
        all.extend(self.requests.take_definitions(true));
        all.extend(self.records);
        all
    }
}

fn object(value: Value) -> Object {
    match value {
        Value::Object(members) => members,
        _ => Object::new(),
    }
}

fn request(schema: &mut Schema) {
    common(schema);
    let Some(fields) = schema.get_mut("properties") else {
        return;
    };
    let has_range = fields.get("since").is_some();
    for (name, text) in TIME_RANGE.into_iter().filter(|_| has_range) {
        if let Some(field) = fields.get_mut(name) {
            field["description"] = text.into();
        }
    }
    for (name, text) in SHARED {
        if let Some(field) = fields.get_mut(name) {
            let own = field["description"].as_str().unwrap_or_default();
            field["description"] = format!("{own} {text}").trim().into();
        }
    }
}

/// An absent field of a protobuf message is null in JSON.
fn response(schema: &mut Schema) {
    common(schema);
    reword(schema, |text| {
        text.replace("Absent", "Null").replace("absent", "null")
    });
}

fn common(schema: &mut Schema) {
    // Most are the empty value that means "not set", and generators take a field with a default
    // for one that is always present.
    schema.remove("default");
    if schema.get("format").is_some_and(|format| format == "uint") {
        schema.insert("format".into(), "uint64".into());
    }
    reword(schema, |text| text.replace('\n', " "));
    plain_enum(schema);
}

fn reword(schema: &mut Schema, change: fn(&str) -> String) {
    if let Some(Value::String(text)) = schema.get_mut("description") {
        *text = change(text);
    }
}

/// Variants with comments are derived as alternatives, of which generators make no enum.
fn plain_enum(schema: &mut Schema) -> Option<()> {
    let (mut names, mut text) = (Vec::new(), schema.get("description")?.as_str()?.to_owned());
    for variant in schema.get("oneOf")?.as_array()? {
        if let Some(undocumented) = variant["enum"].as_array() {
            names.extend(undocumented.iter().cloned());
        } else {
            let (name, about) = (variant["const"].as_str()?, variant["description"].as_str()?);
            text += &format!(" `{name}`: {about}");
            names.push(name.into());
        }
    }
    let plain = json!({ "type": "string", "enum": names, "description": text });
    *schema = plain.try_into().ok()?;
    Some(())
}
