//! The example of every source of the registry, and those of `examples.json`.
//!
//! A document is a list of lines. One in protobuf has the numbers of its fields as keys.

#![allow(
    dead_code,
    clippy::unwrap_used,
    reason = "tests of several crates; each takes what it needs"
)]

use std::sync::LazyLock;

use serde_json::{Value, json};
use watershed_schema::TenantId;
use watershed_schema::wire::{Raw, put_raw};
use watershed_sources::registry::{self, Protocol, Source};
use watershed_sources::{Context, InvalidRequest, Transformed, native};

pub(crate) const MARKER: &str = "qzmarker";
pub(crate) const MARKED_NUMBER: u32 = 86_753;

pub(crate) struct Example {
    pub(crate) path: &'static str,
    pub(crate) is_protobuf: bool,
    pub(crate) document: Value,
}

impl Example {
    /// The document with a marker in one of its values, in all ways, each with that value.
    pub(crate) fn marked(&self) -> Vec<(Value, String)> {
        marked(&self.document)
    }

    pub(crate) fn body(&self, document: &Value) -> Vec<u8> {
        let lines = document.as_array().unwrap().iter();
        // A list of lines is repeated as a whole.
        let lines = lines.flat_map(|one| {
            one.as_array()
                .map_or(std::slice::from_ref(one), Vec::as_slice)
        });
        match self.is_protobuf {
            true => lines.flat_map(protobuf).collect(),
            false => lines
                .flat_map(|line| format!("{line}\n").into_bytes())
                .collect(),
        }
    }

    pub(crate) fn transform(&self, body: &[u8]) -> Result<Transformed, InvalidRequest> {
        let context = Context {
            // Without it, some requests are read twice.
            idempotency_key: Some(b"key".to_vec()),
            keeps_variables: true,
            ..Context::new(
                TenantId::default(),
                1_790_000_002_000_000,
                "batch".to_owned(),
            )
        };
        match registry::by_path(self.path) {
            Some((_, endpoint)) => endpoint.transform(body, &context),
            None => native::transform(body, &context),
        }
    }
}

fn marked(value: &Value) -> Vec<(Value, String)> {
    let with = |at: &dyn serde_json::value::Index, inner| {
        let with = |(inner, sent)| {
            let mut outer = value.clone();
            outer[at] = inner;
            (outer, sent)
        };
        Vec::from_iter(marked(inner).into_iter().map(with))
    };
    let texts = match value {
        Value::Object(members) => {
            return members
                .iter()
                .flat_map(|(key, inner)| with(key, inner))
                .collect();
        }
        Value::Array(items) => {
            return (items.iter().enumerate())
                .flat_map(|(at, inner)| with(&at, inner))
                .collect();
        }
        Value::Number(_) => return vec![(json!(MARKED_NUMBER), MARKED_NUMBER.to_string())],
        Value::String(url) if url.contains("://") => [
            "@.test/a?b",
            "a.test/@?b",
            "a.test/a?@",
            "a.test/a?utm_source=@",
        ]
        .map(|url| format!("https://{url}"))
        .to_vec(),
        Value::String(_) => vec!["@".to_owned()],
        _ => Vec::new(),
    };
    let texts = texts.iter().map(|text| text.replace('@', MARKER));
    texts.map(|text| (json!(text), text)).collect()
}

fn protobuf(message: &Value) -> Vec<u8> {
    let mut out = Vec::new();
    for (key, values) in message.as_object().into_iter().flatten() {
        let field = key.parse().unwrap_or(999);
        for value in values
            .as_array()
            .map_or(std::slice::from_ref(values), Vec::as_slice)
        {
            let inner = protobuf(value);
            let raw = match (value.as_str(), value.as_u64(), value.as_f64()) {
                (Some(text), ..) => Raw::Bytes(text.as_bytes()),
                (_, Some(whole), _) => Raw::Varint(whole),
                (.., Some(double)) => Raw::Fixed64(double.to_bits()),
                _ => Raw::Bytes(&inner),
            };
            put_raw(&mut out, field, raw);
        }
    }
    out
}

/// Each item of an envelope is an example of its own, because the items share only its header.
fn of_registry(source: &'static Source) -> Vec<Example> {
    let lines = serde_json::Deserializer::from_str(source.example).into_iter();
    let documents = match (source.protocol, lines.collect::<Result<Vec<Value>, _>>()) {
        (Protocol::Sentry, Ok(lines)) => {
            Vec::from_iter(lines[1..].chunks(2).map(|item| json!([lines[0], item])))
        }
        (_, lines) => Vec::from_iter(lines.map(Value::from)),
    };
    let example = |document| Example {
        path: source.endpoints[0].path,
        is_protobuf: false,
        document,
    };
    documents.into_iter().map(example).collect()
}

pub(crate) fn examples() -> Vec<Example> {
    static MORE: LazyLock<Vec<Value>> =
        LazyLock::new(|| serde_json::from_str(include_str!("examples.json")).unwrap());
    let more = MORE.iter().map(|one| Example {
        path: one["path"].as_str().unwrap(),
        is_protobuf: one["protobuf"].is_array(),
        document: one.get("protobuf").unwrap_or(&one["lines"]).clone(),
    });
    registry::ALL
        .iter()
        .flat_map(of_registry)
        .chain(more)
        .collect()
}
