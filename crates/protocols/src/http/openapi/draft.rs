//! An operation of the document, to which each part of a handler's signature adds itself.

use axum::extract::State;
use http::HeaderMap;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Value, json};

use super::schemas::Schemas;
use crate::http::answer::Json;
use crate::http::{Authenticated, Context, answer};

/// An argument or the result of a handler.
pub(in crate::http) trait Part {
    fn describe(_: &mut Draft<'_>) {}
}

impl Part for State<Context> {}
impl Part for Authenticated {}
impl Part for HeaderMap {}

impl<T: JsonSchema> Part for Json<T> {
    fn describe(draft: &mut Draft<'_>) {
        let schema = draft.written::<T>();
        draft.response(answer::JSON, schema);
    }
}

/// The errors follow from the access rule.
impl<T: Part, E> Part for Result<T, E> {
    fn describe(draft: &mut Draft<'_>) {
        T::describe(draft);
    }
}

/// An Operation Object.
pub(in crate::http) struct Draft<'a> {
    pub(super) schemas: &'a mut Schemas,
    pub(super) json: Value,
}

impl<'a> Draft<'a> {
    pub(super) fn new(schemas: &'a mut Schemas) -> Self {
        Self {
            schemas,
            json: Value::Null,
        }
    }

    /// The schema of a type that is parsed.
    pub(in crate::http) fn parsed<T: JsonSchema>(&mut self) -> Value {
        self.schemas.requests.subschema_for::<T>().into()
    }

    /// The schema of a type that is written.
    pub(in crate::http) fn written<T: JsonSchema>(&mut self) -> Value {
        self.schemas.responses.subschema_for::<T>().into()
    }

    pub(super) fn parameter_list(&mut self) -> &mut Vec<Value> {
        let list = self.json["parameters"].as_array_mut();
        list.expect("invariant: an operation starts with the list")
    }

    /// Adds each field of a struct as a parameter in the `path`, the `query` or a `header`.
    pub(in crate::http) fn parameters(
        &mut self,
        place: &str,
        fields: fn(&mut SchemaGenerator) -> Schema,
    ) {
        for (name, mut schema) in self.schemas.fields(fields) {
            let mut parameter = json!({ "name": name, "in": place, "required": place == "path" });
            if let Some(text) = schema.remove("description") {
                parameter["description"] = text;
            }
            if let Some(mut examples) = schema.remove("examples") {
                parameter["example"] = examples[0].take();
            }
            parameter["schema"] = schema.into();
            self.parameter_list().push(parameter);
        }
    }

    pub(in crate::http) fn body(&mut self, media_type: &str, schema: Value, about: &str) {
        let body = &mut self.json["requestBody"];
        (body["required"], body["description"]) = (true.into(), about.into());
        body["content"][media_type]["schema"] = schema;
    }

    pub(in crate::http) fn status(&mut self, status: u16, about: &str) -> &mut Value {
        let response = &mut self.json["responses"][status.to_string()];
        response["description"] = about.into();
        response
    }

    fn success(&mut self) -> &mut Value {
        self.status(200, "Success.")
    }

    pub(in crate::http) fn response(&mut self, content_type: &str, schema: Value) {
        let media_type = content_type.split(';').next().unwrap_or_default();
        self.success()["content"][media_type]["schema"] = schema;
    }

    pub(in crate::http) fn text(&mut self, content_type: &str) {
        self.response(content_type, json!({ "type": "string" }));
    }

    pub(in crate::http) fn header(&mut self, name: &str, about: &str) {
        self.success()["headers"][name] =
            json!({ "description": about, "schema": { "type": "string" } });
    }

    /// Server-sent events with these names, each with the schema of the JSON in its `data`.
    pub(in crate::http) fn events(&mut self, kinds: &[(&[&str], Value)]) {
        let event = |(names, data): &(&[&str], Value)| {
            json!({ "type": "object", "required": ["event", "data"], "properties": {
                "event": { "type": "string", "enum": names },
                "data": { "type": "string", "contentMediaType": answer::JSON, "contentSchema": data },
            } })
        };
        let events = Value::from_iter(kinds.iter().map(event));
        self.response(answer::EVENTS, json!({ "oneOf": events }));
    }
}
